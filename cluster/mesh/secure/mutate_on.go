//go:build mutation

package secure

var mutation string

func mutated(name string) bool { return mutation == name }
