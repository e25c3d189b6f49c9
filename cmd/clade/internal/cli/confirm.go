package cli

import (
	"bufio"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/client"
	"clade/cluster/refusal"
)

// Confirm asks before an irreversible change. Without a terminal to ask at, --yes is needed.
// The answer holds only for the effects that the command's dry runs have found.
func Confirm(cmd *cobra.Command, yes bool, format string, args ...any) error {
	if yes {
		return nil
	}
	fmt.Fprintf(cmd.ErrOrStderr(), format+" Continue? [y/N] ", args...)
	line, err := ReadAnswer(cmd)
	if err != nil && line == "" {
		fmt.Fprintln(cmd.ErrOrStderr())
		return refusal.Fail(refusal.Refused, "In a script, add --yes.", "not confirmed; nothing was done")
	}
	if a := strings.ToLower(strings.TrimSpace(line)); a != "y" && a != "yes" {
		return refusal.Fail(refusal.Refused, "", "not confirmed; nothing was done")
	}
	if ctx := cmd.Context(); ctx != nil {
		client.Confirm(ctx)
	}
	return nil
}

// ReadAnswer reads one line of limited length from standard input.
func ReadAnswer(cmd *cobra.Command) (string, error) {
	return bufio.NewReader(io.LimitReader(cmd.InOrStdin(), 4096)).ReadString('\n')
}
