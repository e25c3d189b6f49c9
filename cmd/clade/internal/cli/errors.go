// Package cli has what all commands share: errors with exit codes, how they print and ask, and the values that people type.
package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/refusal"
)

// Exit codes of all commands but serve, which adds 10: its worker died.
const (
	OK          = 0
	Failed      = 1
	Usage       = 2
	Unreachable = 3 // no answer from the node
	NotFound    = 3 // no such volume, or no answer in time
	Refused     = 4
)

// Columns is how wide what commands print may be; scripts in tests are not wrapped, since their paths vary.
var Columns = 100

// Error is an error with the exit code that scripts see and the next step for people.
type Error struct {
	Code int
	Err  error
	Next string
}

func (e *Error) Error() string {
	if e.Next == "" {
		return e.Err.Error()
	}
	return e.Err.Error() + "\n" + e.Next
}

func (e *Error) Unwrap() error { return e.Err }

// ExitCode is what the process should exit with.
func (e *Error) ExitCode() int { return e.Code }

// Fail returns an error with an exit code and the next step, which may be empty.
func Fail(code int, next, format string, args ...any) error {
	return &Error{code, fmt.Errorf(format, args...), next}
}

// Refuse returns a refusal with a code for programs, and the next step for people.
func Refuse(code refusal.Code, next, format string, args ...any) error {
	return refusal.WithCode(code, Fail(Refused, next, format, args...))
}

// exitByCode has the exit codes that take the place of Refused in commands that ExitByCode has marked.
var exitByCode = map[refusal.Code]int{refusal.Exists: 5, refusal.NotFound: 6, refusal.NoRoom: 7,
	refusal.TooFewNodes: 7, refusal.InUse: 8}

const exitByCodeMark = "exit-by-code"

// ExitByCode gives each kind of refusal an exit code of its own, in a command and its subcommands. Only new commands may be marked: scripts rely on
// Refused from those that a release had without the mark.
func ExitByCode(cmd *cobra.Command) *cobra.Command {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[exitByCodeMark] = "yes"
	return cmd
}

// refusedWith returns the exit code of a command that was refused.
func refusedWith(cmd *cobra.Command, code refusal.Code) int {
	for exit, own := exitByCode[code]; own && cmd != nil; cmd = cmd.Parent() {
		if cmd.Annotations[exitByCodeMark] != "" {
			return exit
		}
	}
	return Refused
}

// ErrLinux is what a command returns that needs Linux. On other systems the program is a client: it talks to nodes and to volumes.
var ErrLinux = Fail(Failed,
	"Run it on a node. Commands that use the admin API work from here, with --api https://HOST:PORT.",
	"this command needs Linux")

// seeHelp, as the next step, stands for the help of the command that was called.
const seeHelp = "See: --help"

// UsageError is an error that points to the help of the command that was called.
func UsageError(format string, args ...any) error {
	return Fail(Usage, seeHelp, format, args...)
}

// WrongUsage is an error that --help resolves.
func WrongUsage(cmd *cobra.Command, format string, args ...any) error {
	return Fail(Usage, "See: "+cmd.CommandPath()+" --help", format, args...)
}

// ExactArgs is cobra.ExactArgs with the exit code of wrong usage.
func ExactArgs(n int) cobra.PositionalArgs { return Args(cobra.ExactArgs(n)) }

// Args is a check of cobra's with the exit code of wrong usage.
func Args(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if err := check(cmd, args); err != nil {
			if cmd.HasSubCommands() && len(args) > 0 {
				return unknownCommand(cmd, args[0])
			}
			return WrongUsage(cmd, "wrong number of arguments; write: %s", strings.TrimSuffix(cmd.UseLine(), " [flags]"))
		}
		return nil
	}
}
