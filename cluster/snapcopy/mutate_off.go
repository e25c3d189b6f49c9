//go:build !mutation

package snapcopy

// mutated reports whether a rule is switched off. Outside mutation builds none ever is.
func mutated(string) bool { return false }
