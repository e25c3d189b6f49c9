//go:build mutation

package transfers

var mutation string

func mutated(name string) bool { return mutation == name }
