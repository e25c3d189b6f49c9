package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/local/datadir"
)

// ReadInvitation reads the token of an invitation from standard input. The token may follow the
// command that redeems it, because people copy the whole line.
func ReadInvitation(cmd *cobra.Command, command string) (string, error) {
	if IsTerminal(cmd.InOrStdin()) {
		fmt.Fprint(cmd.ErrOrStderr(), "token: ")
	}
	line, err := datadir.FirstLine(cmd.InOrStdin())
	if err != nil {
		return "", WrongUsage(cmd, "read the token from standard input: %w", err)
	}
	words := strings.Fields(strings.TrimPrefix(strings.Join(strings.Fields(line), " "), command+" "))
	if len(words) != 1 {
		return "", WrongUsage(cmd, "standard input has no token, or more than a token; write: %s - < FILE", command)
	}
	return strings.Trim(words[0], `'"`), nil // the line quotes a token with an IPv6 address
}
