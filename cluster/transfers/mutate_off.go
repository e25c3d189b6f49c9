//go:build !mutation

package transfers

// mutated reports whether a rule is switched off. Outside mutation builds none ever is.
func mutated(string) bool { return false }
