//go:build mutation

package remote

var mutation string

func mutated(name string) bool { return mutation == name }
