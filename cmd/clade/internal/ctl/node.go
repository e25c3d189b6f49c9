package ctl

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cmd/clade/internal/cli"
)

// NewNodeCommand returns 'clade node'.
func NewNodeCommand() *cobra.Command {
	env := newCommandEnv()
	return env.group(&cobra.Command{
		Use:   "node",
		Short: "Manage the nodes of the cluster",
	}, nodeListCommand(env), readOnly(nodeShowCommand(env)), nodeSetCommand(env), nodeInviteCommand(env),
		nodeRetireCommand(env), nodeRemoveCommand(env), nodeRekeyCommand(env), nodeBlockCommand(env))
}

func nodeListCommand(env *commandEnv) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List nodes", Args: cli.Args(cobra.NoArgs),
		RunE: withStatus(env, func(cmd *cobra.Command, s *report.LocalStatus) error {
			return env.out.print(cmd, s.Nodes, func(w io.Writer) { printNodes(w, s, 0) })
		}),
	}
}

func nodeRemoveCommand(env *commandEnv) *cobra.Command {
	var f confirmation
	cmd := &cobra.Command{
		Use:   "remove NODE",
		Short: "Remove a node from the cluster permanently",
		Long: `Remove a node from the cluster permanently.

Its disks must not hold shards of any volume: see clade node retire. Stop the node
when this command is done.`,
		Args: cli.ExactArgs(1),
		RunE: about(env, findNode, func(cmd *cobra.Command, _ []string, s *report.LocalStatus,
			n *report.NodeStatus) error {
			question := fmt.Sprintf("Node %s and its disks leave cluster %s permanently.", n.Name, s.Name)
			err := f.request(cmd, env, question, func(c *client.Client, opt api.ActionOptions) (*api.Result, error) {
				return c.DeleteNode(cmd.Context(), n.Name, opt)
			})
			if err != nil || f.dryRun {
				return err
			}
			return env.out.print(cmd, map[string]any{"node": n.Name, "removed": true}, func(w io.Writer) {
				fmt.Fprintf(w, "node %s has left the cluster; stop it, and remove its data directory\n", n.Name)
			})
		}),
	}
	return f.add(cmd)
}
