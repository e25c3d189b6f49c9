//go:build mutation

package rule

import (
	"slices"
	"strings"
)

var (
	off      []string
	mutating bool // some rule is switched off
)

// SwitchOff switches the named rules off, and all others on. Several names are joined by "+".
// Assertions are off meanwhile, because it is the tests that must notice the missing rule.
func SwitchOff(names string) {
	off = strings.Split(names, "+")
	mutating = names != ""
}

// Off reports whether the named rule is switched off.
func Off(name string) bool { return slices.Contains(off, name) }
