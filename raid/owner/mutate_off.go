//go:build !mutation

package owner

// mutated reports whether a rule of the protocol is switched off. Outside mutation builds none ever is.
func mutated(string) bool { return false }

// disorder does nothing outside mutation builds.
func disorder(*Owner) {}
