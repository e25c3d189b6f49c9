//go:build !mutation

package transport

// mutated reports whether a rule of trust is switched off. Outside mutation builds none ever is.
func mutated(string) bool { return false }
