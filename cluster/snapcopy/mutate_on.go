//go:build mutation

package snapcopy

var mutation string

func mutated(name string) bool { return mutation == name }
