package ctl

import (
	"crypto/rand"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/report"
	"clade/cluster/runtime"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

func nodeBlockCommand(t *Target) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "block NODE",
		Short: "Lock out the machine of a node at once, for instance if it was stolen",
		Long: `Lock out the machine of a node at once, for instance if it was stolen or somebody
else controls it.

The cluster forgets the node's key. All other nodes end their connections to the
machine, and refuse it from then on. It can only return as a new node, with a token.
If the machine has several nodes, block each of them.

The node stays in the list, and its disks count as lost, until you have replaced them:
clade disk replace. Then: clade node remove NODE.`,
		Args: cli.ExactArgs(1),
		RunE: about(t, findNode, func(cmd *cobra.Command, _ []string, s *runtime.Status, n *report.NodeStatus) error {
			if n.ID == s.Self {
				return cli.Fail(cli.Refused, "Ask another node: --dir, --api.", "node %s is the one that answers", n.Name)
			}
			if err := cli.Confirm(cmd, yes, "The machine of node %s, and the disks in it, are locked out of cluster %s for good.", n.Name,
				s.Name); err != nil {
				return err
			}
			key := &membership.NodeKey{Node: n.ID}
			_, _ = rand.Read(key.Public[:]) // never fails; no private key belongs to it
			if _, err := t.propose(cmd.Context(), key); err != nil {
				return err
			}
			out, what := map[string]any{"node": n.Name, "blocked": true}, "the machine of node "
			if others := neighbours(s, n); len(others) > 0 {
				why := "its machine also has the keys of " + strings.Join(others, ", ") + ", and is locked out only when each of them is blocked"
				out["warning"], what = why, "node "
				fmt.Fprintln(cmd.ErrOrStderr(), cli.Wrap("warning: "+why, "  ", cli.Columns))
			}
			return t.Print(cmd, out, func(w io.Writer) {
				fmt.Fprintf(w, "all nodes refuse %s%s\n", what, n.Name)
				fmt.Fprintf(cmd.ErrOrStderr(), "next: clade disk replace for each of its disks, then clade node remove %s\n", n.Name)
			})
		}),
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	return cmd
}
