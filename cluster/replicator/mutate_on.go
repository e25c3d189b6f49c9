//go:build mutation

package replicator

var mutation string

func mutated(name string) bool { return mutation == name }
