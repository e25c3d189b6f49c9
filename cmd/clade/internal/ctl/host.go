package ctl

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// HostCommands returns the subcommands of 'clade host' that talk to a node.
func HostCommands() (out []*cobra.Command) {
	for _, build := range []func(*commandEnv) *cobra.Command{hostAddCommand, hostListCommand, hostShowCommand,
		hostRevokeKeyCommand, hostRemoveCommand} {
		env := newCommandEnv()
		cmd := cli.ExitByCode(build(env))
		env.addFlags(cmd)
		out = append(out, cmd)
	}
	return out
}

// hostText says how the cluster recognizes a host.
func hostText(h *report.HostStatus) string {
	parts := cli.Texts(h.MACs, cli.MACText)
	if h.NQN != "" {
		parts = append(parts, fmt.Sprintf("%s (%s)", h.NQN, loginText(h)))
	}
	return strings.Join(parts, ", ")
}

// loginText says what a host needs to log in over NVMe/TCP.
func loginText(h *report.HostStatus) string {
	text := map[string]string{"": "-", api.AuthKey: "key", api.AuthNone: "no key"}[h.Auth]
	if h.From != "" {
		text += ", from " + h.From
	}
	return text
}

func hostListCommand(env *commandEnv) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List registered hosts and their volumes", Args: cli.Args(cobra.NoArgs),
		RunE: withStatus(env, func(cmd *cobra.Command, s *report.LocalStatus) error {
			return env.out.print(cmd, append([]report.HostStatus{}, s.Hosts...), func(w io.Writer) { printHosts(w, s) })
		}),
	}
}

func printHosts(w io.Writer, s *report.LocalStatus) {
	if len(s.Hosts) == 0 && s.HasSAN() {
		fmt.Fprintln(w, "no hosts: clade host add NAME --mac MAC,...")
		return
	}
	if len(s.Hosts) == 0 {
		fmt.Fprintln(w, "no hosts: clade host add NAME --nqn NQN")
		return
	}
	var anyMAC, anyNQN bool
	tw := cli.PlainTable(w, "HOST", "MACS", "NVME LOGIN", "ATTACHED TO")
	for _, h := range s.Hosts {
		anyMAC = anyMAC || len(h.MACs) > 0
		anyNQN = anyNQN || h.NQN != ""
		macs := strings.Join(cli.Texts(h.MACs, cli.MACText), ",")
		tw.AppendRow(table.Row{h.Name, cmp.Or(macs, "-"), loginText(&h), strings.Join(h.Volumes, " ")})
	}
	tw.SetColumnConfigs([]table.ColumnConfig{{Name: "MACS", Hidden: !anyMAC}, {Name: "NVME LOGIN", Hidden: !anyNQN}})
	tw.Render()
}

func findHost(s currentStatus, name string) (*report.HostStatus, error) {
	if i := slices.IndexFunc(s.Hosts, func(h report.HostStatus) bool { return h.Name == name }); i >= 0 {
		return &s.Hosts[i], nil
	}
	return nil, refusal.Refuse(refusal.NotFound, "See: clade host list", "there is no host %.80q", name)
}

func hostShowCommand(env *commandEnv) *cobra.Command {
	show := func(cmd *cobra.Command, _ []string, s *report.LocalStatus, h *report.HostStatus) error {
		return env.out.print(cmd, h, func(w io.Writer) {
			fmt.Fprintf(w, "host %s, with %s\n", h.Name, hostText(h))
			if h.OldKeys > 0 {
				fmt.Fprintf(w, "old keys that are still valid: %d; see: clade host revoke-key --help\n", h.OldKeys)
			}
			printHostVolumes(w, s, h)
		})
	}
	return readOnly(&cobra.Command{
		Use: "show HOST", Short: "Show a registered host and its volumes", Args: cli.ExactArgs(1),
		RunE: about(env, findHost, show),
	})
}

// printHostVolumes lists the volumes that a host is attached to, or has open.
func printHostVolumes(w io.Writer, s *report.LocalStatus, h *report.HostStatus) {
	tw := cli.PlainTable(w, "VOLUME", "NAME", "ATTACHED", "OPEN", "TRANSPORT")
	tw.SetColumnConfigs([]table.ColumnConfig{{Name: "TRANSPORT", Hidden: h.NQN == ""}})
	for _, v := range byAddress(s.Volumes) {
		open := slices.ContainsFunc(v.Clients, func(c report.ClientStatus) bool { return c.Host == h.Name && c.Open })
		if x := v.NVMeOf(h.Name); x != nil {
			tw.AppendRow(table.Row{v.Address, v.Name, "yes", "assumed", "NVMe/TCP, " + pathsText(x)})
		} else if attached := slices.Contains(v.Attached, h.Name); attached || open {
			tw.AppendRow(table.Row{v.Address, v.Name, yesNo(attached), yesNo(open), "AoE"})
		}
	}
	tw.Render()
}

// pathsText says which nodes a host is connected to, and from where.
func pathsText(x *api.NVMeAttachment) string {
	text := "not connected"
	if len(x.Paths) > 0 {
		text = "connected to " + strings.Join(x.Paths, ", ")
	}
	if len(x.Sources) > 0 {
		text += " from " + strings.Join(x.Sources, ", ")
	}
	if x.OldKey {
		text += " with an old key"
	}
	if len(x.Stale) > 0 {
		text += "; blocked by stale paths to " + strings.Join(x.Stale, ", ")
	}
	if len(x.Refused) > 0 {
		text += "; refused a second machine at " + strings.Join(x.Refused, ", ")
	}
	return text
}

func hostRemoveCommand(env *commandEnv) *cobra.Command {
	var dryRun bool
	return cli.WithDryRun(&dryRun, &cobra.Command{
		Use: "remove HOST", Short: "Unregister a host that is attached to no volume", Args: cli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if dryRun {
				return env.dryRun(cmd, func(c *client.Client) (*api.Result, error) {
					return c.PreviewDeleteHost(cmd.Context(), args[0])
				})
			}
			if err := env.node.do(func(c *client.Client) error {
				return c.DeleteHost(cmd.Context(), args[0])
			}); err != nil {
				return err
			}
			return env.out.print(cmd, map[string]any{"name": args[0], "removed": true}, func(w io.Writer) {
				fmt.Fprintf(w, "host %s is removed\n", args[0])
			})
		},
	})
}
