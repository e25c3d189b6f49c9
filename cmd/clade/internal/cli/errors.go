// Package cli has what all commands share: errors with exit codes, how they print and ask, and the values that people type.
package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/refusal"
)

// Exit codes besides those of refusal.Failure. serve adds 10: its worker died.
const (
	OK       = 0
	NotFound = 3 // no such volume, or no answer in time
)

// Columns is how wide what commands print may be; scripts in tests are not wrapped, since their paths vary.
var Columns = 100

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
	return refusal.Refused
}

// ErrLinux is what a command returns that needs Linux. On other systems the program is a client: it talks to nodes and to volumes.
var ErrLinux = refusal.Fail(refusal.Failed,
	"Run it on a node. Commands that use the admin API work from here, with --api https://HOST:PORT.",
	"this command needs Linux")

// WrongUsage is an error that --help resolves.
func WrongUsage(cmd *cobra.Command, format string, args ...any) error {
	return refusal.Fail(refusal.Usage, "See: "+cmd.CommandPath()+" --help", format, args...)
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
