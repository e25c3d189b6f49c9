//go:build !mutation

package plan

// mutated is constant false, except in mutation tests (docs/dev/mutations.md).
func mutated(string) bool { return false }
