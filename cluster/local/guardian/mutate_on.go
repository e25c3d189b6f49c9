//go:build mutation

package guardian

var mutation string

func mutated(name string) bool { return mutation == name }
