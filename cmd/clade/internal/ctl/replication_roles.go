package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// action is a replication command with a dry run. None of them deletes data, so it asks for
// confirmation only at a terminal, and failover scripts need no further flag.
type action struct{ yes, dryRun bool }

func (a *action) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&a.yes, "yes", "y", false, "do not ask for confirmation at a terminal")
	cli.DryRunFlag(cmd, &a.dryRun, "only show what would happen")
}

func (a *action) mayAsk(cmd *cobra.Command) bool { return !a.yes && atTerminal(cmd.InOrStdin()) }

// run shows the result of a dry run, and asks if that has warnings. Then it executes the action.
func (a *action) run(cmd *cobra.Command, t *Target,
	call func(r client.Replication, dryRun bool) (*api.Result, error)) error {
	plan, err := replicate(t, func(r client.Replication) (*api.Result, error) { return call(r, true) })
	if err != nil {
		return err
	}
	if a.dryRun {
		return printResult(cmd, t, plan)
	}
	if len(plan.Warnings) > 0 && a.mayAsk(cmd) {
		printSentences(cmd.ErrOrStderr(), slices.Concat([]string{"After this command:"}, plan.Effects)...)
		printSentences(cmd.ErrOrStderr(), plan.Warnings...)
		if err := cli.Confirm(cmd, false, "Nothing has changed yet."); err != nil {
			return err
		}
	}
	result, err := replicate(t, func(r client.Replication) (*api.Result, error) { return call(r, false) })
	if err != nil {
		return err
	}
	if result.Effects == nil { // the response to a deletion has no body
		result, plan.DryRun = plan, false
	}
	return printResult(cmd, t, result)
}

// onVolume makes cmd an action on the volume that its argument names, or on a group.
func (a *action) onVolume(t *Target, cmd *cobra.Command, call linkCall) *cobra.Command {
	a.addFlags(cmd)
	return onOne(t, cmd, findLink, func(cmd *cobra.Command, it replicated) error {
		return a.run(cmd, t, func(r client.Replication, dryRun bool) (*api.Result, error) {
			return call(cmd.Context(), it.client(r), it, dryRun)
		})
	})
}

// findLink is findVolume, but refuses a name that means different volumes at the two sites.
func findLink(s *report.LocalStatus, arg string) (*report.VolumeStatus, error) {
	found, err := findVolume(s, arg)
	if err != nil || found.Name != arg || !found.IsReplica() || found.Replication.PeerName == arg {
		return found, err
	}
	for i := range s.Volumes {
		if v := &s.Volumes[i]; v.IsReplica() && v.Replication.PeerName == arg {
			return nil, cli.Fail(cli.Refused, "Give its address: "+found.Address+" or "+v.Address,
				"%q is the name of %s here, but the primary of that name is replicated to %s",
				arg, found.Address, v.Address)
		}
	}
	return found, nil
}

func printResult(cmd *cobra.Command, t *Target, result *api.Result) error {
	return t.Print(cmd, result, func(w io.Writer) {
		if result.DryRun {
			fmt.Fprintln(w, "Dry run. After this command:")
		}
		printSentences(w, result.Effects...)
		printSentences(w, result.Warnings...)
	})
}

// printSentences prints each text on a line of its own, and wraps it at a terminal.
func printSentences(w io.Writer, texts ...string) {
	for _, text := range texts {
		if cli.IsTerminal(w) {
			text = cli.Wrap(text, "  ", cli.Columns)
		}
		fmt.Fprintln(w, text)
	}
}

// unlessSplitBrain keeps the switchover of a site from closing the side that has the newest data.
// The node itself only warns, because scripts demote a single volume to resolve a split brain.
func unlessSplitBrain(demote linkCall) linkCall {
	return func(ctx context.Context, r client.Replication, it replicated, dryRun bool) (*api.Result, error) {
		if it.link.State == api.ReplicationSplitBrain {
			return nil, errors.New("both sides are primary; first run clade replication resync on the side whose " +
				"writes you discard")
		}
		return demote(ctx, r, it, dryRun)
	}
}

// unlessDiverged keeps the switchover of a site from reporting success for a primary that has never
// received the other side's writes. A forced promotion makes no such promise.
func unlessDiverged(promote linkCall, force *bool) linkCall {
	return func(ctx context.Context, r client.Replication, it replicated, dryRun bool) (*api.Result, error) {
		if x := it.link; !*force && x.Role == api.RolePrimary && x.Diverged() {
			return nil, fmt.Errorf("it is already primary, but may lack writes that were made on %s, because the "+
				"two sides have diverged; see clade replication status", x.Peer)
		}
		return promote(ctx, r, it, dryRun)
	}
}

func replicationDemoteCommand(t *Target) *cobra.Command {
	var a action
	var force bool
	demote := func(ctx context.Context, r client.Replication, it replicated, dryRun bool) (*api.Result, error) {
		return r.Demote(ctx, it.ref, api.DemoteOptions{DryRun: dryRun, Force: force})
	}
	cmd := a.onVolume(t, &cobra.Command{
		Use: "demote VOLUME", Short: "Make a primary a replica, for a planned switchover",
		Long: `Make a primary a replica, for a planned switchover. Unmount the volume first.

The command fences all hosts, and takes a final recovery point with every acknowledged
write. Then promote the other side. To undo the demotion, promote this side again.`,
		Example: "  prod# clade replication demote e7.1\n  dr#   clade replication promote e9.20",
	}, demote)
	a.onSite(t, cmd, &siteWide{call: unlessSplitBrain(demote),
		next: func(w *siteWide, _ []*report.VolumeStatus) []string {
			return []string{"To complete the switchover, run on " + w.peer + ": " +
				refusal.Command("replication", "promote", "--peer", w.cluster)}
		}})
	cmd.Flags().BoolVar(&force, "force", false, "demote it even if a host has it open")
	return cmd
}

func replicationPromoteCommand(t *Target) *cobra.Command {
	var a action
	var opt api.PromoteOptions
	promote := func(ctx context.Context, r client.Replication, it replicated, dryRun bool) (*api.Result, error) {
		at := opt.At[strings.LastIndex(opt.At, "@")+1:]
		return r.Promote(ctx, it.ref, api.PromoteOptions{DryRun: dryRun, Force: opt.Force, At: at})
	}
	cmd := a.onVolume(t, &cobra.Command{
		Use: "promote VOLUME", Short: "Make a replica the primary",
		Long: `Make a replica the primary, so that hosts can use it.

Without --force, the other side must have been demoted. The command waits for its final
recovery point, so no write is lost, and replication continues in the other direction.

After a disaster, --force promotes the newest recovery point without asking the peer, and
prints how old its data is. --at chooses an older one, for example from before a ransomware
attack. If the old primary returns, both sides report a split brain until you resync one.

A group is promoted at a recovery point that all of its members have received.`,
		Example: `  clade replication promote e9.20
  clade replication promote e9.20 --force
  clade replication promote e9.20 --force --at SNAPSHOT
  clade replication promote --group vm1 --force
  clade replication promote --peer prod --force --dry-run`,
	}, promote)
	a.onSite(t, cmd, &siteWide{call: unlessDiverged(promote, &opt.Force),
		brief: func(result *api.Result) string { return result.Effects[0] },
		next: func(w *siteWide, volumes []*report.VolumeStatus) []string {
			return afterPromotion(w, volumes, opt.Force)
		}})
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		if cmd.Flags().Changed("at") && cmd.Flags().Changed("peer") {
			return cli.WrongUsage(cmd, "--at names a snapshot of one volume, so it cannot be combined with --peer")
		}
		if cmd.Flags().Changed("at") && (!opt.Force || opt.At == "" || strings.HasSuffix(opt.At, "@")) {
			return cli.WrongUsage(cmd, "--at needs the name of a snapshot, and --force")
		}
		return nil
	}
	cmd.Flags().BoolVar(&opt.Force, "force", false, "do not ask the peer; writes that have not arrived are missing")
	cmd.Flags().StringVar(&opt.At, "at", "",
		"with --force: the snapshot to promote (see clade snapshot list, or group snapshots)")
	return cmd
}

// afterPromotion says what is left to do for the volumes of a site, given their previous status.
func afterPromotion(w *siteWide, volumes []*report.VolumeStatus, forced bool) (next []string) {
	var closed, damaged []string
	diverge := false
	for _, v := range volumes {
		if v.Replication.Membership != "" { // the group's line says whether it was promoted
			continue
		}
		if v.Access == report.AccessNobody {
			closed = append(closed, v.Address)
		}
		if v.IsReplica() && v.Replication.Damaged {
			damaged = append(damaged, v.Address)
		}
		x := v.Replication
		diverge = diverge || forced && v.IsReplica() && !x.Own && x.State != api.ReplicationStopped
	}
	if len(damaged) > 0 {
		next = append(next, "These are damaged, so check their data: "+strings.Join(damaged, ", "))
	}
	if len(closed) > 0 {
		next = append(next, "No host may use these yet (see clade volume attach): "+strings.Join(closed, ", "))
	}
	if diverge {
		next = append(next, fmt.Sprintf("Later writes at %s are missing here. Keep hosts away from that site, "+
			"and when it is reachable, run there: %s", w.peer,
			refusal.Command("replication", "resync", "--peer", w.cluster)))
	}
	return next
}

// ifSplitBrain limits a resync to the volumes that are in a split brain. The status may not show
// that yet when a site has just returned, so a dry run without force asks the peer.
func ifSplitBrain(resync linkCall) linkCall {
	return func(ctx context.Context, r client.Replication, it replicated, dryRun bool) (*api.Result, error) {
		switch x := it.link; {
		case x.State == api.ReplicationSplitBrain:
		case x.State == api.ReplicationNeedsResync && x.Role == api.RoleReplica:
			return nil, skipped("it is not in a split brain, but needs a resync. If the other side has the " +
				"better data: " + report.LinkCommand(x, "resync"))
		case x.State == api.ReplicationNeedsResync || x.State == api.ReplicationStopped:
			return nil, skipped("it is not in a split brain; see clade replication status")
		case !slices.ContainsFunc(it.volumes, func(v *report.VolumeStatus) bool { return !v.IsReplica() }):
			return &api.Result{DryRun: dryRun, Warnings: []string{}, Replication: x,
				Effects: []string{report.NearSide(x) + " is already the replica; nothing changes."}}, nil
		default:
			_, err := r.Resync(ctx, it.ref, api.DemoteOptions{DryRun: true})
			if api.HasCode(err, api.CodeConflict) && x.State != api.ReplicationUnreachable {
				return nil, skipped(err.Error())
			}
			if err != nil && !api.HasCode(err, api.CodeInUse) {
				return nil, err
			}
		}
		return resync(ctx, r, it, dryRun)
	}
}

func replicationResyncCommand(t *Target) *cobra.Command {
	var a action
	var force bool
	resync := func(ctx context.Context, r client.Replication, it replicated, dryRun bool) (*api.Result, error) {
		return r.Resync(ctx, it.ref, api.DemoteOptions{DryRun: dryRun, Force: force})
	}
	cmd := a.onVolume(t, &cobra.Command{
		Use: "resync VOLUME", Short: "Make this side follow the other, after a split brain or damage",
		Long: `Resolve a split brain, or repair a replica that is damaged or has no common recovery point.
Run it on the side whose changes you give up, after its hosts have unmounted the volume.
The other side must be primary. With --peer, only volumes in a split brain are resynced.

Nothing is discarded: the present contents are kept as the snapshot diverged-TIME. The
volume becomes a replica, returns to the newest point that both sides have, and receives
only the differences. Without such a point, or if it is damaged, it receives the whole volume.`,
		Example: "  clade replication resync e7.1",
	}, resync)
	a.onSite(t, cmd, &siteWide{call: ifSplitBrain(resync)})
	cmd.Flags().BoolVar(&force, "force", false, "resync it even if a host has it open, or the peer cannot be asked")
	return cmd
}
