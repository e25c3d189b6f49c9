package ctl

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cluster/timetext"
	"clade/cmd/clade/internal/cli"
)

// answeringNode returns the node that answers.
func answeringNode(ctx context.Context, t *Target) (*report.NodeStatus, error) {
	s, err := t.current(ctx)
	if err != nil {
		return nil, err
	}
	for i := range s.Nodes {
		if s.Nodes[i].ID == s.Self {
			return &s.Nodes[i], nil
		}
	}
	return nil, refusal.Fail(refusal.Unreachable, "See: clade status", "node %d does not know its cluster yet", s.Self)
}

func nodeInviteCommand(env *commandEnv) *cobra.Command {
	var secretFile string
	cmd := &cobra.Command{
		Use:   "invite",
		Short: "Print the command that lets another machine join",
		Long: `Print the command that lets another machine join.

The command contains a token that works once, within a day. The token authenticates
the machine and the cluster to each other, so keep it secret. The machine
joins through the node that prints the command; that node must be running.

With --secret-file, the command instead sets or replaces the cluster's join secret. That
admits any number of machines, through any node, until 'clade invitation revoke'.`,
		Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			self, err := answeringNode(cmd.Context(), env.node)
			if err != nil {
				return err
			}
			if cmd.Flags().Changed(secretFlag) {
				return setJoinSecret(cmd, env, secretFile, self.Addr)
			}
			x, err := ask(env.node, func(c *client.Client) (*api.Invitation, error) {
				return c.InviteNode(cmd.Context())
			})
			if err != nil {
				return err
			}
			out := map[string]any{"token": x.Token, "command": x.Command, "until_ms": x.ExpiresMs}
			note := "Run this on the new machine. It works once, until " + timetext.Local(x.ExpiresMs) + "."
			if self.Rack != "" {
				note += "\nThis cluster has racks, so add the machine's: --rack NAME"
			}
			return env.out.print(cmd, out, func(w io.Writer) {
				fmt.Fprintln(w, out["command"])
				fmt.Fprintln(cmd.ErrOrStderr(), note)
			})
		},
	}
	JoinSecretFlag(cmd, &secretFile)
	return cmd
}

func nodeRekeyCommand(env *commandEnv) *cobra.Command {
	return &cobra.Command{
		Use:   "rekey",
		Short: "Rotate the key of this node",
		Long: `Rotate the key of this node.

Do this if others may have read its data directory: with the old key, their machine can
impersonate this node. The node keeps serving. The other nodes reject the old key
immediately.`,
		Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			self, err := answeringNode(cmd.Context(), env.node)
			if err != nil {
				return err
			}
			if err := env.node.run(cmd.Context(), api.OpRekeyNode, nil, self.Name); err != nil {
				return err
			}
			return env.out.print(cmd, map[string]any{"node": self.Name, "rekeyed": true}, func(w io.Writer) {
				fmt.Fprintf(w, "node %s has a new key; the cluster refuses the old one\n", self.Name)
			})
		},
	}
}
