package ctl

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"clade/aoe"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// HostCommands returns the subcommands of 'clade host' that talk to a node.
func HostCommands() (out []*cobra.Command) {
	for _, build := range []func(*Target) *cobra.Command{hostAddCommand, hostListCommand, hostShowCommand,
		hostRemoveCommand} {
		t := &Target{}
		cmd := cli.ExitByCode(build(t))
		t.addFlags(cmd)
		out = append(out, cmd)
	}
	return out
}

func hostAddCommand(t *Target) *cobra.Command {
	var macs []string
	var c membership.HostAdd
	cmd := &cobra.Command{
		Use: "add NAME --mac MAC,...", Short: "Register a host, so that volumes can be attached to it",
		Args: cli.ExactArgs(1),
		Long: `Register a host, so that volumes can be attached to it.

Give the MAC address of each of its SAN interfaces. 'ip link' on the host shows them, and
'clade volume clients' shows those that use a volume. Adding the same host again
succeeds. No volume is affected until you attach it: see 'clade volume attach --help'.`,
		Example: "  clade host add web1 --mac 52:54:00:12:34:56,52:54:00:12:34:57",
		RunE: func(cmd *cobra.Command, args []string) error {
			c.Name = args[0]
			for _, text := range macs {
				m, err := aoe.ParseMAC(strings.TrimSpace(text))
				if err != nil {
					return cli.WrongUsage(cmd, "--mac: %w", err)
				}
				c.MACs = append(c.MACs, m)
			}
			if err := c.Valid(); err != nil {
				return cli.WrongUsage(cmd, "%w", err)
			}
			spec := api.HostSpec{Name: c.Name, MACs: cli.Texts(c.MACs, aoe.MAC.String)}
			if err := t.do(func(nodes *client.Client) error {
				if c.Replace {
					return errorOf(nodes.PutHost(cmd.Context(), spec))
				}
				return errorOf(nodes.CreateHost(cmd.Context(), spec))
			}); err != nil {
				return err
			}
			h := report.HostStatus{Name: c.Name, MACs: c.MACs, Volumes: []string{}}
			if s, err := t.Status(cmd.Context()); err == nil { // otherwise the host is added all the same
				if i := slices.IndexFunc(s.Hosts, func(x report.HostStatus) bool { return x.Name == c.Name }); i >= 0 {
					h = s.Hosts[i]
				}
			}
			return t.Print(cmd, h, func(w io.Writer) {
				fmt.Fprintf(w, "host %s is registered, with %s\n", h.Name,
					strings.Join(cli.Texts(h.MACs, cli.MACText), ", "))
			})
		},
	}
	cmd.Flags().StringSliceVar(&macs, "mac", nil, "MAC addresses of the host's SAN interfaces")
	cmd.Flags().BoolVar(&c.Replace, "replace", false, "if the host is already registered, replace its addresses")
	_ = cmd.MarkFlagRequired("mac") // fails only for a flag that does not exist
	return cmd
}

func hostListCommand(t *Target) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List registered hosts and their volumes", Args: cli.Args(cobra.NoArgs),
		RunE: t.withStatus(func(cmd *cobra.Command, s *report.LocalStatus) error {
			return t.Print(cmd, append([]report.HostStatus{}, s.Hosts...), func(w io.Writer) {
				if len(s.Hosts) == 0 {
					fmt.Fprintln(w, "no hosts: clade host add NAME --mac MAC,...")
					return
				}
				tw := cli.PlainTable(w, "HOST", "MACS", "ATTACHED TO")
				for _, h := range s.Hosts {
					tw.AppendRow(table.Row{h.Name, strings.Join(cli.Texts(h.MACs, cli.MACText), ","), strings.Join(h.Volumes, " ")})
				}
				tw.Render()
			})
		}),
	}
}

func hostShowCommand(t *Target) *cobra.Command {
	find := func(s *report.LocalStatus, name string) (*report.HostStatus, error) {
		if i := slices.IndexFunc(s.Hosts, func(h report.HostStatus) bool { return h.Name == name }); i >= 0 {
			return &s.Hosts[i], nil
		}
		return nil, cli.Refuse(refusal.NotFound, "See: clade host list", "there is no host %.80q", name)
	}
	return &cobra.Command{
		Use: "show HOST", Short: "Show a registered host and its volumes", Args: cli.ExactArgs(1),
		RunE: about(t, find, func(cmd *cobra.Command, _ []string, s *report.LocalStatus, h *report.HostStatus) error {
			return t.Print(cmd, h, func(w io.Writer) {
				fmt.Fprintf(w, "host %s, with %s\n", h.Name, strings.Join(cli.Texts(h.MACs, cli.MACText), ", "))
				printHostVolumes(w, s, h.Name)
			})
		}),
	}
}

// printHostVolumes lists the volumes that a host is attached to, or has open.
func printHostVolumes(w io.Writer, s *report.LocalStatus, host string) {
	tw := cli.PlainTable(w, "VOLUME", "NAME", "ATTACHED", "OPEN")
	for _, v := range byAddress(s.Volumes) {
		open := slices.ContainsFunc(v.Clients, func(c report.ClientStatus) bool { return c.Host == host && c.Open })
		if attached := slices.Contains(v.Attached, host); attached || open {
			tw.AppendRow(table.Row{v.Address, v.Name, yesNo(attached), yesNo(open)})
		}
	}
	tw.Render()
}

func hostRemoveCommand(t *Target) *cobra.Command {
	var dryRun bool
	return withDryRun(&dryRun, &cobra.Command{
		Use: "remove HOST", Short: "Unregister a host that is attached to no volume", Args: cli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if dryRun {
				return t.rehearse(cmd, &membership.HostRemove{Name: args[0]}, "Host "+args[0]+" is unregistered.")
			}
			if err := t.do(func(c *client.Client) error { return c.DeleteHost(cmd.Context(), args[0]) }); err != nil {
				return err
			}
			return t.Print(cmd, map[string]any{"name": args[0], "removed": true}, func(w io.Writer) { fmt.Fprintf(w, "host %s is removed\n", args[0]) })
		},
	})
}
