//go:build !mutation

package owner

// disorder does nothing outside mutation builds.
func disorder(*Owner) {}
