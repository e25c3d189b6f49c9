// Package refusal has the error for a rejected request, which names the cause and the next command.
//
// Start with refusal.go. code.go has the codes for programs, and command.go quotes the commands
// that messages suggest.
package refusal

import (
	"fmt"
	"strconv"
	"strings"
)

// Error says that a request was refused and nothing was changed. Repeating it unchanged does not help.
type Error struct {
	What string // what is wrong
	Next string // what to do
	// Destroy lists what the operator has to name to override the refusal, because a cluster may still need these data.
	Destroy []string
}

func (e *Error) Error() string {
	if e.Next == "" {
		return e.What
	}
	return e.What + "; " + e.Next
}

// New returns an Error, with the next step first.
func New(next, format string, args ...any) error {
	return &Error{What: fmt.Sprintf(format, args...), Next: next}
}

// Names lists names that users typed, for a refusal.
func Names(names []string) string {
	out := make([]string, 0, len(names))
	for _, n := range names {
		out = append(out, strconv.Quote(n))
	}
	return strings.Join(out, ", ")
}

// EndUse is the next step for a disk that another process has open.
func EndUse(path string) string {
	return "stop the process that uses it (" + Shell("fuser", "-v", path) + " or " + Shell("lsblk", path) + " shows it)"
}
