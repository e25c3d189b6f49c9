package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/local/config"
	"clade/cmd/clade/internal/cli"
)

// NewReplicationCommand returns 'clade replication'.
func NewReplicationCommand() *cobra.Command {
	env := newCommandEnv()
	return cli.ExitByCode(env.group(&cobra.Command{
		Use:   "replication",
		Short: "Replicate volumes to another cluster, fail over and fail back",
		Long: `Replicate volumes to another cluster, fail over and fail back.

Replication is asynchronous. At each interval the primary volume takes a crash-consistent
recovery point, and its replica in a peer cluster pulls the changes. Hosts can use only
the primary. To pair two clusters first, see 'clade peer'.

  planned switchover   demote on the primary, then promote on the replica
  failover             promote --force on the replica
  failback             resync on the old primary, then a planned switchover

With --group instead of a volume, these commands act on a group: its recovery points capture
all members at the same moment. With --peer, they act on a whole site.`,
		Example: `  prod# clade replication start e7.1 --to dr --every 1m --hourly 24 --daily 30
  dr#   clade replication status`,
	}, replicationStartCommand(env), replicationSetCommand(env), replicationStopCommand(env),
		readOnly(replicationStatusCommand(env)), replicationSyncCommand(env), replicationDemoteCommand(env),
		replicationPromoteCommand(env), replicationResyncCommand(env), replicationVerifyCommand(env),
		readOnly(replicationManifestsCommand(env))))
}

// secondsFlag is a duration in whole seconds.
type secondsFlag int64

func (*secondsFlag) Type() string { return "duration" }

func (s *secondsFlag) String() string { return report.SecondsText(float64(*s)) }

func (s *secondsFlag) Set(text string) error {
	var d config.Duration
	if err := d.UnmarshalText([]byte(text)); err != nil || d < 0 || time.Duration(d)%time.Second != 0 {
		return errors.New("write whole seconds or more, as in 30s, 5m or 2h")
	}
	*s = secondsFlag(time.Duration(d) / time.Second)
	return nil
}

// linkSettings are the flags of start and set.
type linkSettings struct {
	every, alert secondsFlag
	keep         api.Retention
}

func (l *linkSettings) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.Var(&l.every, "every", "time between recovery points, from 10s to 24h")
	f.Var(&l.alert, "alert", "report a problem above this lag; 0s is two intervals plus a minute")
	f.Uint16Var(&l.keep.Hourly, "hourly", 0, "hourly recovery points that the replica keeps")
	f.Uint16Var(&l.keep.Daily, "daily", 0, "daily recovery points that the replica keeps")
	f.Uint16Var(&l.keep.Weekly, "weekly", 0, "weekly recovery points that the replica keeps")
}

func (l *linkSettings) given(cmd *cobra.Command) api.ReplicationUpdate {
	return api.ReplicationUpdate{
		IntervalSeconds: ifGiven(cmd, "every", int64(l.every)), AlertSeconds: ifGiven(cmd, "alert", int64(l.alert)),
		Hourly: ifGiven(cmd, "hourly", l.keep.Hourly), Daily: ifGiven(cmd, "daily", l.keep.Daily),
		Weekly: ifGiven(cmd, "weekly", l.keep.Weekly),
	}
}

func changesRetention(u api.ReplicationUpdate) bool {
	return cmp.Or(u.Hourly, u.Daily, u.Weekly) != nil
}

func replicationStartCommand(env *commandEnv) *cobra.Command {
	var peer, class string
	settings := linkSettings{every: 60}
	start := func(cmd *cobra.Command, it replicated) error {
		if settings.every == 0 { // in the API, 0 is the default
			return cli.WrongUsage(cmd, "--every 0s: choose 10s to 24h")
		}
		spec := api.ReplicationSpec{
			Peer: peer, Class: class, IntervalSeconds: int64(settings.every), AlertSeconds: int64(settings.alert)}
		if changesRetention(settings.given(cmd)) {
			spec.Retention = &settings.keep
		}
		if err := it.withStatus(cmd, env.node); err != nil {
			return err
		}
		x, err := replicate(env.node, func(r client.Replication) (*api.Replication, error) {
			return it.client(r).Start(cmd.Context(), it.ref, spec)
		})
		if err != nil {
			return err
		}
		for _, v := range it.volumes {
			if v.Space == nil {
				warn(cmd, v.Address+" now has a block map, as after a snapshot, and keeps it permanently. "+
					"The first write to a block after each recovery point is slower.")
			}
		}
		isNew := it.link == nil || it.link.Link != x.Link || it.link.State == api.ReplicationStopped
		env.repeat.note("the replication to "+x.Peer, !isNew)
		return env.out.print(cmd, x, func(w io.Writer) { printSentences(w, startedText(x, isNew)) })
	}
	cmd := &cobra.Command{
		Use: "start VOLUME --to PEER", Short: "Start replicating a volume or a group to a peer",
		Long: `Start replicating a volume to a peer. Hosts continue to use the volume.

The peer creates a thin replica in one of the slots that it has granted, and pulls the whole
volume once. After that, only changes are transferred. Without --hourly, --daily and
--weekly, the replica keeps 24 hourly and 7 daily recovery points. These are only initial
values: later, each cluster changes its own settings with 'clade replication set'.

With --group, all members are replicated together, and a promotion always yields one
consistent state of them. Members that already replicate to the peer keep their replicas.`,
		Example: `  clade replication start e7.1 --to dr --every 1m --hourly 24 --daily 30
  clade replication start --group vm1 --to dr --every 1m --hourly 24`,
	}
	onOne(env.node, cmd, start)
	cmd.Flags().StringVar(&peer, "to", "", "the peer that gets the replica")
	cmd.Flags().StringVar(&class, "class", "", "the replica's disk class (default: the volume's, if the peer has it)")
	_ = cmd.MarkFlagRequired("to") // fails only for a flag that does not exist
	completeFlag(cmd, "to", "PEER")
	settings.addFlags(cmd)
	return env.repeat.addFlag(cmd)
}

func startedText(x *api.Replication, isNew bool) string {
	what := report.NearSide(x)
	switch {
	case x.Group != "" && x.PeerGroup == "" && x.PeerLayout != "" && x.Message == "":
		return fmt.Sprintf("%s replicates to %s, but its replicas are not a group yet. To wait for that: %s",
			what, x.Peer, report.LinkCommand(x, "sync"))
	case x.PeerVolume == "" && x.PeerGroup == "":
		return fmt.Sprintf("%s will replicate to %s, but has no replica there yet: %s. Clade keeps trying; %s",
			what, x.Peer, cmp.Or(x.Message, "the peer has not answered"),
			cmp.Or(x.Next, "see: clade replication status"))
	case !isNew:
		return fmt.Sprintf("%s already replicates to %s.", what, report.FarSide(x))
	case x.PeerLayout == "":
		return fmt.Sprintf("%s replicates to %s. The first transfer has started.", what, report.FarSide(x))
	}
	return fmt.Sprintf("%s replicates to %s (layout %s). The first transfer has started.",
		what, report.FarSide(x), x.PeerLayout)
}

func replicationSetCommand(env *commandEnv) *cobra.Command {
	var settings linkSettings
	var confirm confirmation
	set := func(cmd *cobra.Command, it replicated) error {
		change := settings.given(cmd)
		if change == (api.ReplicationUpdate{}) {
			return cli.WrongUsage(cmd, "give --every, --alert, --hourly, --daily or --weekly")
		}
		if err := it.withStatus(cmd, env.node); err != nil {
			return err
		}
		update := func(dryRun bool) (*api.Replication, error) {
			change.DryRun = dryRun
			return replicate(env.node, func(r client.Replication) (*api.Replication, error) {
				return it.client(r).Update(cmd.Context(), it.ref, change)
			})
		}
		apply := func() error {
			x, err := update(false)
			if err != nil {
				return err
			}
			there := fmt.Sprintf("run on %s: %s", x.Peer, report.PeerCommand(x, "set"))
			if x.Role == api.RolePrimary && changesRetention(change) {
				warn(cmd, "this retention applies only while "+report.NearSide(x)+" is a replica. "+
					"For the present replica, "+there)
			}
			if x.Role == api.RolePrimary && it.link != nil && x.IntervalSeconds > it.link.IntervalSeconds {
				warn(cmd, "the replica's alert threshold does not follow. To raise it, "+there+" --every "+
					settings.every.String())
			}
			return env.out.print(cmd, x, func(w io.Writer) { printReplication(fieldsTo(w), x) })
		}
		if !confirm.dryRun && !changesRetention(change) {
			return apply()
		}
		return confirm.guarded(cmd, env, func() (*api.Result, error) {
			x, err := update(true)
			if err != nil {
				return nil, err
			}
			planned := cli.Effects(settingsEffect(x, change))
			planned.Loss = x.Loss
			return planned, nil
		}, apply)
	}
	cmd := &cobra.Command{
		Use: "set VOLUME", Short: "Change the interval, alert threshold or retention",
		Long: `Change the interval, alert threshold or retention of a replicated volume.

Each cluster has its own settings, and cannot change those of its peer. Set the retention on
the replica. If a lower one would delete recovery points, the command asks at a terminal,
and otherwise needs --yes. Set the interval and the alert threshold on both sides: the replica
derives its default threshold from its own interval.`,
		Example: "  prod# clade replication set e7.1 --every 5m\n" +
			"  dr#   clade replication set e9.20 --every 5m --daily 90",
	}
	onOne(env.node, cmd, set)
	settings.addFlags(cmd)
	return confirm.add(cmd)
}

// settingsEffect says whether a change of settings deletes recovery points.
func settingsEffect(x *api.Replication, change api.ReplicationUpdate) string {
	old := x.Retention
	keep := wire.Schedule{Hourly: *cmp.Or(change.Hourly, &old.Hourly), Daily: *cmp.Or(change.Daily, &old.Daily),
		Weekly: *cmp.Or(change.Weekly, &old.Weekly)}
	lowered := keep.Hourly < old.Hourly || keep.Daily < old.Daily || keep.Weekly < old.Weekly
	if x.Loss != "" && x.Role != api.RoleReplica {
		return "The settings of this side change."
	}
	if !lowered || x.Role != api.RoleReplica {
		return "The settings of this side change. No recovery point is deleted because of that."
	}
	return fmt.Sprintf("The retention falls to %s. The replica has %s, and those beyond the retention are deleted.",
		cmp.Or(service.KeptText(keep), "the newest point"), cli.Plural(x.Points, "recovery point"))
}

func replicationStopCommand(env *commandEnv) *cobra.Command {
	var a action
	return a.onVolume(env, &cobra.Command{
		Use: "stop VOLUME", Short: "Stop replicating a volume, and keep both sides",
		Long: `Stop replicating a volume. No data is deleted on either side.

The replica keeps its recovery points, and its cluster reports a problem until you delete
the replica or promote it with --force. Stopping is permanent: a later start creates a new
replica.`,
	}, func(ctx context.Context, r client.Replication, it replicated, dryRun bool) (*api.Result, error) {
		return r.Stop(ctx, it.ref, api.ActionOptions{DryRun: dryRun})
	})
}
