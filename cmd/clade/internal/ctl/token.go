package ctl

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/local/config"
	"clade/cluster/timetext"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// NewTokenCommand returns 'clade token'.
func NewTokenCommand() *cobra.Command {
	env := newCommandEnv()
	return env.group(&cobra.Command{
		Use:   "token",
		Short: "Manage tokens for the admin API, which other machines need",
		Long: `Manage tokens for the admin API, which other machines need.

With a token, people and programs on other machines can use the web UI, the commands
and the metrics of every node, at the address in admin.https of its config.toml. The
role says what the token allows: metrics; read, which adds status and the web UI; or
admin, which allows everything. The role fence is for fence_clade: it reads the status,
and fences and unfences the hosts of given volumes. The cluster stores only a hash
of the token.`,
		Example: `  clade token create laptop --role admin > ~/.clade-token
  CLADE_TOKEN_FILE=~/.clade-token clade status --api https://10.0.0.1:7772`,
	}, tokenCreateCommand(env), tokenListCommand(env), tokenRevokeCommand(env))
}

// parseExpiry reads a lifetime, or the time of its end. Other texts yield the zero time.
func parseExpiry(text string, now time.Time) time.Time {
	var lifetime config.Duration
	if lifetime.UnmarshalText([]byte(text)) == nil {
		return now.Add(time.Duration(lifetime))
	}
	span, _ := timetext.Parse(text, now)
	return span.First
}

func tokenCreateCommand(env *commandEnv) *cobra.Command {
	var role, expires string
	var volumes []string
	cmd := &cobra.Command{
		Use: "create NAME --role ROLE", Short: "Create a token and print it once", Args: cli.ExactArgs(1),
		Example: "  clade token create grafana --role read --expires 90d\n" +
			"  clade token create pacemaker --role fence --volumes shared,logs",
		RunE: func(cmd *cobra.Command, args []string) error {
			now := time.Now()
			spec := api.TokenSpec{Name: args[0], Role: strings.ToLower(role)}
			if len(volumes) > 0 {
				spec.Scope = &api.TokenScope{Volumes: volumes}
			}
			if (spec.Role == string(membership.RoleFence)) != (spec.Scope != nil) {
				return cli.WrongUsage(cmd, "--role fence needs --volumes, and no other role takes that flag")
			}
			if expires != "" {
				end := parseExpiry(expires, now)
				if !end.After(now) {
					return cli.WrongUsage(cmd, "--expires %q: write a time, as in 90d, or a future date", expires)
				}
				if err := timetext.RefuseMonth(expires); err != nil {
					return cli.WrongUsage(cmd, "--expires %w", err)
				}
				spec.ExpiresMs = end.UnixMilli()
			}
			if err := repeatTokenCreate(cmd, env, spec, now); err != nil || env.repeat.found() {
				return err
			}
			out, err := ask(env.node, func(c *client.Client) (*api.NewToken, error) {
				return c.CreateToken(cmd.Context(), spec)
			})
			if err != nil {
				return err
			}
			return env.out.print(cmd, out, func(w io.Writer) {
				fmt.Fprintln(w, out.Secret)
				fmt.Fprintf(cmd.ErrOrStderr(), "Token %s is valid for %s, %s. It is not shown again. Store it in a file, and set CLADE_TOKEN_FILE to the file's name.\n",
					out.Name, map[membership.Role]string{membership.RoleMetrics: "metrics",
						membership.RoleRead:  "status and the web UI",
						membership.RoleFence: "fencing the hosts of " + scopeText(out.Scope),
						membership.RoleAdmin: "everything"}[membership.Role(out.Role)],
					expiryText(&out.Token, now))
			})
		},
	}
	cmd.Flags().StringVar(&role, "role", "", "what the token allows: metrics, read, fence or admin")
	cmd.Flags().StringSliceVar(&volumes, "volumes", nil, "with --role fence: the volumes whose hosts it may fence")
	cmd.Flags().StringVar(&expires, "expires", "",
		"how long the token is valid, as in 90d, or until when (default: until it is revoked)")
	_ = cmd.MarkFlagRequired("role") // fails only for a flag that does not exist
	return env.repeat.addFlag(cmd)
}

// scopeText lists the volumes of a fence token in a fixed order.
func scopeText(scope *api.TokenScope) string {
	if scope == nil {
		return ""
	}
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(scope.Volumes))), ",")
}

func expiryText(t *api.Token, now time.Time) string {
	switch end := time.UnixMilli(t.ExpiresMs); {
	case t.ExpiresMs == 0:
		return "until it is revoked"
	case !now.Before(end):
		return "expired " + timetext.Local(t.ExpiresMs)
	default:
		return "until " + timetext.Local(t.ExpiresMs)
	}
}

func tokenListCommand(env *commandEnv) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List tokens, without their secrets", Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var tokens []api.Token
			if err := env.node.request(func(c *client.Client) (err error) {
				tokens, err = c.Tokens(cmd.Context())
				return err
			}); err != nil {
				return err
			}
			return env.out.print(cmd, tokens, func(w io.Writer) {
				if len(tokens) == 0 {
					fmt.Fprintln(w, "no tokens: clade token create NAME --role metrics|read|admin")
					return
				}
				tw := cli.PlainTable(w, "TOKEN", "ROLE", "CREATED", "VALID")
				for i := range tokens {
					x := &tokens[i]
					role := x.Role
					if x.Scope != nil {
						role += " (" + scopeText(x.Scope) + ")"
					}
					tw.AppendRow(table.Row{x.Name, role, timetext.Local(x.CreatedMs),
						expiryText(x, time.Now())})
				}
				tw.Render()
			})
		},
	}
}

func tokenRevokeCommand(env *commandEnv) *cobra.Command {
	var dryRun bool
	return cli.WithDryRun(&dryRun, &cobra.Command{
		Use: "revoke TOKEN-NAME", Aliases: []string{"delete", "remove", "rm"},
		Short: "Revoke a token immediately, on all nodes", Args: cli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if dryRun {
				return env.preview(cmd, api.OpRevokeToken, args[0])
			}
			if err := env.node.run(cmd.Context(), api.OpRevokeToken, nil, args[0]); err != nil {
				return err
			}
			return env.out.print(cmd, map[string]any{"name": args[0], "revoked": true}, func(w io.Writer) {
				fmt.Fprintf(w, "token %s is revoked\n", args[0])
			})
		},
	})
}
