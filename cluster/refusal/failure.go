package refusal

import (
	"fmt"
	"regexp"
	"strings"

	"clade/membership"
)

// The kinds of Failure. They are also the exit codes of commands.
const (
	Failed      = 1
	Usage       = 2
	Unreachable = 3 // no answer from the node
	Refused     = 4
)

// Failure is an error with an exit code for scripts and the next step for people. Unlike Error, it
// does not promise that nothing was changed.
type Failure struct {
	Code int
	Err  error
	Next string
}

func (e *Failure) Error() string {
	if e.Next == "" {
		return e.Err.Error()
	}
	return e.Err.Error() + "\n" + e.Next
}

func (e *Failure) Unwrap() error { return e.Err }

// ExitCode is what the process should exit with.
func (e *Failure) ExitCode() int { return e.Code }

// Fail returns an error with an exit code and the next step, which may be empty.
func Fail(code int, next, format string, args ...any) error {
	return &Failure{code, fmt.Errorf(format, args...), next}
}

// Refuse returns a Failure of the kind Refused, with a code for programs.
func Refuse(code Code, next, format string, args ...any) error {
	return WithCode(code, Fail(Refused, next, format, args...))
}

// SeeHelp is a next step that stands for the help of the command that was called.
const SeeHelp = "See: --help"

// UsageError is an error that points to the help of the command that was called.
func UsageError(format string, args ...any) error {
	return Fail(Usage, SeeHelp, format, args...)
}

var (
	noFile       = regexp.MustCompile(`(?:stat|open) (\S+): no such file or directory`)
	packageNames = regexp.MustCompile(`(^|: )(store|membership|link|raftlog|cluster|initiator): `)
)

// ForPeople takes out of an error what only programmers need: the packages that it went through, and the class of a wrong value.
func ForPeople(text string) string {
	text = noFile.ReplaceAllString(text, "$1 does not exist")
	for packageNames.MatchString(text) {
		text = packageNames.ReplaceAllString(text, "$1")
	}
	return strings.TrimSuffix(text, ": "+membership.ErrInvalid.Error())
}
