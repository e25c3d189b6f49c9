//go:build mutation

package rule

import (
	"slices"
	"strings"
)

var off []string

// SwitchOff switches the named rules off, and all others on. Several names are joined by "+".
func SwitchOff(names string) { off = strings.Split(names, "+") }

// Off reports whether the named rule is switched off.
func Off(name string) bool { return slices.Contains(off, name) }
