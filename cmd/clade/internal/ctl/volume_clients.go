package ctl

import (
	"fmt"
	"io"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

func volumeClientsCommand(env *commandEnv) *cobra.Command {
	return &cobra.Command{
		Use: "clients VOLUME", Short: "List the hosts that use a volume", Args: cli.ExactArgs(1),
		Long: `List the hosts that use a volume, by source MAC address.

A host has the volume open if it has sent I/O since its last IDENTIFY: the Linux driver
sends one when the last user closes the device. RESENDS counts requests that the host
retransmitted before they were answered.

A host that has not been heard from for minutes is powered off or disconnected, or uses
an initiator that is silent when idle (clade initiator nbd).

An NVMe/TCP host counts as open while it is attached. With --json, its entry has only
the keys host, open, transport and nodes.`,
		Example: "  clade volume clients e7.1",
		RunE: about(env, findVolume, func(cmd *cobra.Command, _ []string, _ *report.LocalStatus,
			v *report.VolumeStatus) error {
			if v.Clients == nil {
				return refusal.Fail(refusal.Refused, "Ask a node that runs this release: --api host:port",
					"the release of this node does not know which hosts use a volume")
			}
			return env.out.print(cmd, allClients(v), func(w io.Writer) { printClients(w, v) })
		}),
	}
}

// nvmeClient is the JSON form of an NVMe/TCP host, which has no MAC address and no counters.
type nvmeClient struct {
	Host      string   `json:"host"`
	Open      bool     `json:"open"`
	Transport string   `json:"transport"`
	Nodes     []string `json:"nodes"` // that it is connected to
}

func allClients(v *report.VolumeStatus) []any {
	all := make([]any, 0, len(v.Clients)+len(v.NVMe))
	for i := range v.Clients {
		all = append(all, &v.Clients[i])
	}
	for _, x := range v.NVMe {
		all = append(all, nvmeClient{Host: x.Host, Open: !v.IsConfirmedReplica(), Transport: api.TransportNVMe,
			Nodes: append([]string{}, x.Paths...)})
	}
	return all
}

func printClients(w io.Writer, v *report.VolumeStatus) {
	for _, x := range v.NVMe {
		fmt.Fprintf(w, "%s is attached over NVMe/TCP, and %s\n", x.Host, pathsText(&x))
	}
	if len(v.Clients)+len(v.NVMe) == 0 {
		fmt.Fprintf(w, "no host has used %s since its nodes were started\n", named(v))
	}
	if len(v.Clients) == 0 {
		return
	}
	tw := cli.PlainTable(w, "HOST", "STATE", "LAST I/O", "PATHS", "READS", "WRITES", "RESENDS")
	for _, c := range v.Clients {
		state := "closed"
		switch {
		case c.Former && v.Space != nil:
			state = "open since before a rollback, or has a deleted volume open"
		case c.Former:
			state = "has a deleted volume open"
		case c.Open && c.ShutOut:
			state = "open, but fenced"
		case c.Open:
			state = strings.TrimSuffix("open, "+service.Silence(c.HeardAgeNs), ", ")
		}
		paths := strings.Trim(strings.ReplaceAll(fmt.Sprint(c.Paths), " ", ","), "[]")
		tw.AppendRow(table.Row{strings.TrimSpace(c.MAC.String() + " " + c.Host), state, service.LastIO(&c), paths,
			c.Reads, c.Writes, c.Resends})
	}
	tw.Render()
}
