//go:build mutation

package peering

var mutation string

func mutated(name string) bool { return mutation == name }
