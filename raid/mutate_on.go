//go:build mutation

package raid

import (
	"slices"
	"strings"
)

var mutation []string

// Mutate switches rules of the protocol off, by their names in docs/dev/protocol.md joined by +, so that the suite can show that it
// notices.
func Mutate(names string) { mutation = strings.Split(names, "+") }

func mutated(name string) bool { return slices.Contains(mutation, name) }
