//go:build mutation

package replication

var mutation string

// Mutate switches one rule off, by its name in docs/dev/mutations.md.
func Mutate(name string) { mutation = name }

func mutated(name string) bool { return mutation == name }
