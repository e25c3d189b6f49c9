//go:build mutation

package mesh

var mutation string

func mutated(name string) bool { return mutation == name }
