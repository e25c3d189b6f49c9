package ctl

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

func nodeBlockCommand(env *commandEnv) *cobra.Command {
	var f confirmation
	cmd := &cobra.Command{
		Use:   "block NODE",
		Short: "Lock out the machine of a node immediately, for example if it was stolen",
		Long: `Lock out the machine of a node immediately, for example if it was stolen or compromised.

The cluster revokes the node's key. All other nodes close their connections to the
machine and reject it from then on. It can return only as a new node, with a join token.
If the machine runs several nodes, block each of them.

The node stays in the list, and its disks count as failed, until you replace them with
'clade disk replace'. Then run 'clade node remove NODE'.`,
		Args: cli.ExactArgs(1),
		RunE: about(env, findNode, func(cmd *cobra.Command, _ []string, s *report.LocalStatus,
			n *report.NodeStatus) error {
			if err := f.send(cmd, env, api.OpBlockNode, n.Name); err != nil || f.dryRun {
				return err
			}
			out, what := map[string]any{"node": n.Name, "blocked": true}, "the machine of node "
			if others := neighbours(s, n); len(others) > 0 {
				why := "its machine also has the keys of " + strings.Join(others, ", ") + ", and is locked out only when each of them is blocked"
				out["warning"], what = why, "node "
				warn(cmd, why)
			}
			return env.out.print(cmd, out, func(w io.Writer) {
				fmt.Fprintf(w, "all nodes refuse %s%s\n", what, n.Name)
				fmt.Fprintf(cmd.ErrOrStderr(), "next: clade disk replace for each of its disks, then %s\n",
					refusal.Command("node", "remove", n.Name))
			})
		}),
	}
	return f.add(cmd)
}
