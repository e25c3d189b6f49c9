//go:build mutation

package diskpolicy

var mutation string

// Mutate switches one rule off, by its name in docs/dev/testing.md, so that the suite can show that it notices.
func Mutate(name string) { mutation = name }

func mutated(name string) bool { return mutation == name }
