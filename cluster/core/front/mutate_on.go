//go:build mutation

package front

var mutation string

// Mutate switches one rule of the protocol off, by its name in docs/dev/protocol.md, so that the suite can show that it notices.
func Mutate(name string) { mutation = name }

func mutated(name string) bool { return mutation == name }
