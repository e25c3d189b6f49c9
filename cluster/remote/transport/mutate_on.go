//go:build mutation

package transport

var mutation string

func mutated(name string) bool { return mutation == name }
