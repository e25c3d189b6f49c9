package ctl

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cmd/clade/internal/cli"
)

func replicationStatusCommand(env *commandEnv) *cobra.Command {
	show := func(cmd *cobra.Command, it replicated) error {
		list, err := replicate(env.node, func(r client.Replication) ([]api.Replication, error) {
			if it.ref == "" {
				return r.List(cmd.Context())
			}
			x, err := it.client(r).Get(cmd.Context(), it.ref)
			return []api.Replication{*cmp.Or(x, &api.Replication{})}, err
		})
		if err != nil {
			return err
		}
		return env.out.print(cmd, list, func(w io.Writer) {
			if len(list) == 0 {
				fmt.Fprintln(w, "No volume is replicated. To start: clade replication start VOLUME --to PEER")
				return
			}
			rows := list
			if it.ref == "" {
				rows = withGroups(list)
			}
			printReplications(w, rows)
			for _, x := range rows {
				if x.Message != "" && (x.Group == "" || x.Address == "" || len(rows) == 1) {
					printSentences(w, strings.TrimSuffix(report.NearSide(&x)+": "+x.Message+"; "+x.Next, "; "))
				}
			}
		})
	}
	return orGroup(&cobra.Command{
		Use: "status [VOLUME]", Aliases: []string{"list", "ls"},
		Short: "Show the role, lag and state of replicated volumes", Args: cli.Args(cobra.MaximumNArgs(1)),
		Long: `Show the role, lag and state of replicated volumes. A group is listed above its members.

LAG is the age of the newest data on the replica: what a failover would lose now. It is
"no data" until the first transfer has finished. Above ALERT AT, 'clade status' reports a
problem. POINTS counts the replica's recovery points. For a group, only recovery points that
all members have received count towards the lag.

On a primary, POINTS is "unknown" while no replica reports, as after a forced promotion.
'clade snapshot list' shows the recovery points that remain on this side.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return show(cmd, replicated{})
			}
			v, err := env.node.volumes().find(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			return show(cmd, oneVolume(v))
		},
	}, show)
}

// withGroups returns the links of single volumes, and then each group followed by its members.
func withGroups(list []api.Replication) (rows []api.Replication) {
	members := map[string][]*api.Replication{}
	for i, x := range list {
		if x.Group == "" {
			rows = append(rows, x)
		} else {
			members[x.Group] = append(members[x.Group], &list[i])
		}
	}
	for _, group := range slices.Sorted(maps.Keys(members)) {
		rows = append(rows, *report.GroupReplication(members[group]))
		for _, x := range members[group] {
			rows = append(rows, *x)
		}
	}
	return rows
}

func printReplications(w io.Writer, list []api.Replication) {
	tw := cli.PlainTable(w, "VOLUME", "ROLE", "PEER", "LAG", "ALERT AT", "POINTS", "STATE")
	for i := range list {
		x := &list[i]
		near, far := x.Address, x.PeerVolume
		if x.Address == "" {
			near, far = report.NearSide(x), x.PeerGroup
		} else if x.Group != "" && i > 0 {
			near = "  " + near
		}
		tw.AppendRow(table.Row{near, x.Role, strings.TrimSpace(cmp.Or(x.Peer, "-") + " " + far),
			lagText(x), report.SecondsText(float64(x.AlertSeconds)), pointsText(x),
			replicationState(x)})
	}
	tw.Render()
}

// printReplicationSummary is the part of clade status about replication.
func printReplicationSummary(w io.Writer, list []api.Replication) {
	if len(list) == 0 {
		return
	}
	fmt.Fprintln(w)
	if len(list) <= statusRowsMax {
		printReplications(w, withGroups(list))
		return
	}
	empty := slices.DeleteFunc(slices.Clone(list), func(x api.Replication) bool { return !x.Empty })
	if len(empty) > 0 {
		fmt.Fprintf(w, "%d volumes are replicated, but %d replicas have no data yet: see clade replication status\n",
			len(list), len(empty))
		return
	}
	worst := slices.MaxFunc(list, func(a, b api.Replication) int { return cmp.Compare(a.LagSeconds, b.LagSeconds) })
	fmt.Fprintf(w, "%d volumes are replicated, with a lag of up to %s (%s): see clade replication status\n",
		len(list), report.SecondsText(worst.LagSeconds), worst.Address)
}

// lagText says what a failover would lose.
func lagText(x *api.Replication) string {
	if x.Empty {
		return "no data"
	}
	if x.State == api.ReplicationStalled && x.LagSeconds == 0 { // neither the owner nor the peer has reported
		return "unknown"
	}
	return report.SecondsText(x.LagSeconds)
}

func pointsText(x *api.Replication) string {
	if x.PointsUnknown {
		return "unknown"
	}
	return fmt.Sprint(x.Points)
}

func replicationState(x *api.Replication) string {
	state := strings.ReplaceAll(x.State, "_", " ")
	if transfer := x.Transfer; transfer != nil && x.Message == "" && x.State != api.ReplicationStopped {
		if transfer.Full && transfer.TotalBytes > 0 {
			state += fmt.Sprintf(" in full (%d%%)", 100*transfer.DoneBytes/transfer.TotalBytes)
		}
		state += fmt.Sprintf(", %s/s", humanize.Bytes(uint64(transfer.BytesPerSecond)))
	}
	if x.PointsUnknown && x.Role == api.RolePrimary && x.Message == "" {
		state += ", replica unconfirmed"
	}
	if x.Membership == api.MemberJoining {
		state += ", joining"
	}
	return state
}

// printReplication prints the fields of a show command, or nothing if x is nil.
func printReplication(line fieldPrinter, x *api.Replication) {
	if x == nil {
		return
	}
	if x.Role == api.RolePrimary {
		line("replication", "primary; its replica is %s", report.FarSide(x))
	} else {
		line("replication", "replica of %s; hosts cannot use it", report.FarSide(x))
	}
	if x.Group != "" && x.Address != "" {
		line("", "replicated with group %s", x.Group)
	}
	if x.PeerName != "" && x.PeerName != x.Volume {
		line("", "its name on %s is %s", x.Peer, x.PeerName)
	}
	if x.IntervalSeconds == 0 && x.Message == "" { // the link has ended, and has no settings
		line("", "%s; lag %s", replicationState(x), lagText(x))
		line("", "it keeps %d hourly, %d daily and %d weekly",
			x.Retention.Hourly, x.Retention.Daily, x.Retention.Weekly)
		return
	}
	line("", "%s; lag %s, alert at %s", replicationState(x), lagText(x),
		report.SecondsText(float64(x.AlertSeconds)))
	if x.Message != "" {
		line("", "%s", x.Message)
	}
	line("", "a point every %s; as a replica it keeps %d hourly, %d daily and %d weekly",
		report.SecondsText(float64(x.IntervalSeconds)), x.Retention.Hourly, x.Retention.Daily, x.Retention.Weekly)
}

// noteReplica tells the user of an attach that the hosts cannot use the volume yet.
func noteReplica(cmd *cobra.Command, v *report.VolumeStatus) {
	if v.IsReplica() && v.Access != report.AccessNobody {
		usable := "exported snapshots"
		if len(v.NVMe) > 0 {
			usable = "clones"
		}
		warn(cmd, fmt.Sprintf("%s is a replica. Hosts can use only its %s, until you run: %s",
			v.Address, usable, report.LinkCommand(v.Replication, "promote")))
	}
}

func roleCell(v *report.VolumeStatus) string {
	return cmp.Or(v.Replication, &api.Replication{Role: "-"}).Role
}
