//go:build !mutation

package lease

// mutated is constant false, except in mutation tests (docs/dev/mutations.md).
func mutated(string) bool { return false }
