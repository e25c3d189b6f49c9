package ctl

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

func volumeClientsCommand(t *Target) *cobra.Command {
	return &cobra.Command{
		Use: "clients VOLUME", Short: "List the hosts that use a volume", Args: cli.ExactArgs(1),
		Long: `List the hosts that use a volume, by source MAC address.

A host has the volume open if it has sent I/O since its last IDENTIFY: the Linux driver
sends one when the last user closes the device. RESENDS counts requests that the host
retransmitted before they were answered.

A host that has not been heard from for minutes is powered off or disconnected, or uses
an initiator that is silent when idle (clade initiator nbd).`,
		Example: "  clade volume clients e7.1",
		RunE: about(t, findVolume, func(cmd *cobra.Command, _ []string, _ *report.LocalStatus, v *report.VolumeStatus) error {
			if v.Clients == nil {
				return cli.Fail(cli.Refused, "Ask a node that runs this release: --api host:port",
					"the release of this node does not know which hosts use a volume")
			}
			return t.Print(cmd, v.Clients, func(w io.Writer) { printClients(w, v) })
		}),
	}
}

func printClients(w io.Writer, v *report.VolumeStatus) {
	if len(v.Clients) == 0 {
		fmt.Fprintf(w, "no host has used %s since its nodes were started\n", named(v))
		return
	}
	tw := cli.PlainTable(w, "HOST", "STATE", "LAST I/O", "PATHS", "READS", "WRITES", "RESENDS")
	for _, c := range v.Clients {
		state := "closed"
		switch {
		case c.Former && v.Room != nil:
			state = "open since before a rollback, or has a deleted volume open"
		case c.Former:
			state = "has a deleted volume open"
		case c.Open && c.ShutOut:
			state = "open, but fenced"
		case c.Open:
			state = strings.Join(slices.DeleteFunc([]string{"open", silence(c.HeardAgeNs)}, func(s string) bool { return s == "" }), ", ")
		}
		paths := strings.Trim(strings.ReplaceAll(fmt.Sprint(c.Paths), " ", ","), "[]")
		tw.AppendRow(table.Row{strings.TrimSpace(c.MAC.String() + " " + c.Host), state, ago(c.IOAgeNs), paths, c.Reads, c.Writes, c.Resends})
	}
	tw.Render()
}

// silentNs is from when on a host counts as silent: Linux' driver looks for volumes once a minute.
const silentNs = int64(3 * time.Minute)

// silence says for how long a host with an open volume has not been heard; empty: it lives.
func silence(ageNs int64) string {
	switch {
	case ageNs < 0:
		return "not heard since the nodes restarted"
	case ageNs >= silentNs:
		return "not heard for " + cli.ShortDuration(ageNs/1e6)
	}
	return ""
}

// ago says when a host has sent its last I/O. Nodes that were restarted only know that it has the volume open.
func ago(ns int64) string {
	if ns < 0 {
		return "before the nodes restarted"
	}
	return cli.ShortDuration(ns/1e6) + " ago"
}

// closeMax is how long it may take until all nodes know that a host has unmounted a volume.
const closeMax = time.Second

// mayDelete refuses to delete a volume that a host still has open: it would keep writing to a
// device that no longer answers.
func mayDelete(ctx context.Context, t *Target, v *report.VolumeStatus) error {
	var open []string
	var silent int
	_, err := t.WaitFor(ctx, closeMax, func(s *report.LocalStatus) bool {
		open, silent = nil, 0
		now, err := findVolume(s, v.Address)
		if err != nil || now.ID != v.ID {
			return true
		}
		for _, c := range now.Clients {
			if !c.Open || c.Former || c.ShutOut {
				continue
			}
			why := silence(c.HeardAgeNs)
			if why != "" {
				silent++
			}
			open = append(open, fmt.Sprintf("%s (%s)", c.MAC, cmp.Or(why, "last I/O "+ago(c.IOAgeNs))))
		}
		return len(open) == 0
	})
	if err == nil || len(open) == 0 { // what else is wrong shows when it is deleted
		return nil
	}
	force := refusal.Command("volume", "delete", v.Address, "--force")
	if silent == len(open) {
		return cli.Refuse(refusal.InUse, "If they are gone permanently: "+force+
			". If they are only powered off, they will need the volume when they return",
			"volume %s is still open on hosts that do not answer: %s", named(v), strings.Join(open, ", "))
	}
	return cli.Refuse(refusal.InUse, releaseAdvice(v.Address)+" If the host is gone, or may lose the volume: "+force,
		"volume %s may still be in use by %s", named(v), strings.Join(open, ", "))
}

// releaseAdvice says how a host closes a volume. The cluster cannot tell which initiator it runs.
func releaseAdvice(address string) string {
	return "On that host: " + refusal.Shell("umount", cli.Etherd+address) + ". If it uses NBD, unmount that device, " +
		"then stop 'clade initiator nbd' or run " + refusal.Command("host", "disconnect", address) + ". Then try again."
}
