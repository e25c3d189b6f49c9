package ctl

import (
	"cmp"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/timetext"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// NewInvitationCommand returns 'clade invitation'.
func NewInvitationCommand() *cobra.Command {
	env := newCommandEnv()
	list := &cobra.Command{
		Use: "list", Short: "List the invitations that can still be redeemed", Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			open, err := ask(env.node, func(c *client.Client) ([]api.OpenInvitation, error) {
				return c.Invitations(cmd.Context())
			})
			if err != nil {
				return err
			}
			return env.out.print(cmd, open, func(w io.Writer) {
				tw := cli.PlainTable(w, "ID", "KIND", "NAME", "EXPIRES")
				for _, i := range open {
					expires := timetext.Local(i.ExpiresMs)
					if i.ExpiresMs == membership.NeverExpiresMs {
						expires = "never (join secret)"
					}
					tw.AppendRow([]any{i.ID, i.Kind, cmp.Or(i.Name, "-"), expires})
				}
				tw.Render()
			})
		},
	}
	var dryRun bool
	revoke := &cobra.Command{
		Use: "revoke ID", Short: "Revoke an invitation", Args: cli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if dryRun {
				return env.preview(cmd, api.OpRevokeInvite, args[0])
			}
			if err := env.node.run(cmd.Context(), api.OpRevokeInvite, nil, args[0]); err != nil {
				return err
			}
			return env.out.print(cmd, map[string]any{"id": args[0], "revoked": true}, func(w io.Writer) {
				fmt.Fprintf(w, "invitation %s is revoked\n", args[0])
			})
		},
	}
	return cli.ExitByCode(env.group(&cobra.Command{
		Use: "invitation", Short: "List and revoke the tokens of 'node invite' and 'peer invite'",
	}, list, cli.WithDryRun(&dryRun, revoke)))
}
