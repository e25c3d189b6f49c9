package ctl

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/timetext"
	"clade/cmd/clade/internal/cli"
)

// action is a replication command with a dry run. None of them deletes data, so it asks for
// confirmation only at a terminal, and failover scripts need no further flag.
type action struct{ yes, dryRun bool }

func (a *action) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&a.yes, "yes", "y", false, "do not ask for confirmation at a terminal")
	cli.DryRunFlag(cmd, &a.dryRun, "only show what would happen")
}

func (a *action) mayAsk(cmd *cobra.Command) bool { return !a.yes && cli.IsTerminal(cmd.InOrStdin()) }

// run shows the result of a dry run, and asks if that has warnings. Then it executes the action.
func (a *action) run(cmd *cobra.Command, env *commandEnv,
	call func(r client.Replication, dryRun bool) (*api.Result, error)) error {
	plan, err := replicate(env.node, func(r client.Replication) (*api.Result, error) { return call(r, true) })
	if err != nil {
		return err
	}
	if a.dryRun {
		return printResult(cmd, env, plan)
	}
	if len(plan.Warnings) > 0 && a.mayAsk(cmd) {
		printSentences(cmd.ErrOrStderr(), slices.Concat([]string{"After this command:"}, plan.Effects)...)
		printSentences(cmd.ErrOrStderr(), plan.Warnings...)
		if err := cli.Confirm(cmd, false, "Nothing has changed yet."); err != nil {
			return err
		}
	}
	result, err := replicate(env.node, func(r client.Replication) (*api.Result, error) { return call(r, false) })
	if err != nil {
		return err
	}
	if result.Effects == nil { // the response to a deletion has no body
		result, plan.DryRun = plan, false
	}
	return printResult(cmd, env, result)
}

// linkCall is a request about one replicated volume or group. r is it.client.
type linkCall func(ctx context.Context, r client.Replication, it replicated, dryRun bool) (*api.Result, error)

// onVolume makes cmd an action on the volume that its argument names, or on a group.
func (a *action) onVolume(env *commandEnv, cmd *cobra.Command, call linkCall) *cobra.Command {
	a.addFlags(cmd)
	return onOne(env.node, cmd, func(cmd *cobra.Command, it replicated) error {
		return a.run(cmd, env, func(r client.Replication, dryRun bool) (*api.Result, error) {
			it := it
			if dryRun && !it.isGroup && cmd.Flags().Arg(0) == it.volumes[0].Name {
				it.ref = it.volumes[0].Name // so that the node can refuse an ambiguous name
			}
			return call(cmd.Context(), it.client(r), it, dryRun)
		})
	})
}

func printResult(cmd *cobra.Command, env *commandEnv, result *api.Result) error {
	return env.out.print(cmd, result, func(w io.Writer) {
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

func replicationDemoteCommand(env *commandEnv) *cobra.Command {
	var a action
	var force bool
	demote := func(ctx context.Context, r client.Replication, it replicated, dryRun bool) (*api.Result, error) {
		return r.Demote(ctx, it.ref, api.DemoteOptions{DryRun: dryRun, Force: force})
	}
	cmd := a.onVolume(env, &cobra.Command{
		Use: "demote VOLUME", Short: "Make a primary a replica, for a planned switchover",
		Long: `Make a primary a replica, for a planned switchover. Unmount the volume first.

The command fences all hosts, and takes a final recovery point with every acknowledged
write. Then promote the other side. To undo the demotion, promote this side again.

With --peer, a volume stays primary if the other side could not be promoted.`,
		Example: "  prod# clade replication demote e7.1\n  dr#   clade replication promote e9.20",
	}, demote)
	a.onSite(env, cmd, func(ctx context.Context, site client.Site, dryRun bool) (*api.SiteResult, error) {
		return site.Demote(ctx, api.DemoteOptions{DryRun: dryRun, Force: force})
	})
	cmd.Flags().BoolVar(&force, "force", false, "demote it even if a host has it open, or its link is stalled")
	return cmd
}

func replicationPromoteCommand(env *commandEnv) *cobra.Command {
	var a action
	var opt api.PromoteOptions
	promote := func(ctx context.Context, r client.Replication, it replicated, dryRun bool) (*api.Result, error) {
		opt.DryRun = dryRun
		return r.Promote(ctx, it.ref, opt)
	}
	cmd := a.onVolume(env, &cobra.Command{
		Use: "promote VOLUME", Short: "Make a replica the primary",
		Long: `Make a replica the primary, so that hosts can use it.

Without --force, the other side must have been demoted. The command waits for its final
recovery point, so no write is lost, and replication continues in the other direction.

After a disaster, --force promotes the newest recovery point without asking the peer, and
prints how old its data is. --at or --before chooses an older one, as after a ransomware
attack. If the old primary returns, both sides report a split brain until you resync one.

A group is promoted at a recovery point that all of its members have received. --peer skips
replicas whose replication had been stopped, and also works after 'clade peer remove'.`,
		Example: `  clade replication promote e9.20
  clade replication promote e9.20 --force
  clade replication promote e9.20 --force --at SNAPSHOT
  clade replication promote --group vm1 --force
  clade replication promote --peer prod --force --dry-run
  clade replication promote --peer prod --force --before 6h --schedule`,
	}, promote)
	a.onSite(env, cmd, func(ctx context.Context, site client.Site, dryRun bool) (*api.SiteResult, error) {
		opt.DryRun = dryRun
		return site.Promote(ctx, opt)
	})
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error { return readPointFlags(cmd, &opt) }
	cmd.Flags().BoolVar(&opt.Force, "force", false, "do not ask the peer; writes that have not arrived are missing")
	cmd.Flags().StringVar(&opt.At, "at", "",
		"with --force: the snapshot to promote (see clade snapshot list, or group snapshots)")
	cmd.Flags().StringVar(&opt.Before, "before", "",
		"with --force: go back to this time or age, as in 14:30+02:00 or 6h")
	cmd.Flags().BoolVar(&opt.Schedule, "schedule", false, "also schedule snapshots, with the replica's retention")
	return cmd
}

// readPointFlags checks --at and --before, and puts them into the form that the API takes.
func readPointFlags(cmd *cobra.Command, opt *api.PromoteOptions) error {
	given := cmd.Flags().Changed
	opt.At = opt.At[strings.LastIndex(opt.At, "@")+1:]
	switch {
	case given("at") && given("before"):
		return cli.WrongUsage(cmd, "give either --at or --before")
	case given("at") && (!opt.Force || opt.At == ""):
		return cli.WrongUsage(cmd, "--at needs the name of a snapshot, and --force")
	case given("at") && given("peer"): // a site has no snapshots, so this can only mean a time
		opt.At, opt.Before = "", opt.At
	case !given("before"):
		return nil
	}
	before, err := timetext.Parse(opt.Before, time.Now().UTC())
	switch {
	case err != nil && given("at"):
		return cli.WrongUsage(cmd, "--at names a snapshot of one volume; with --peer, use --before TIME")
	case err != nil:
		return cli.WrongUsage(cmd, "--before: %v", err)
	case !opt.Force:
		return cli.WrongUsage(cmd, "--before discards later writes, so it needs --force")
	}
	typed := typedTime{"before", opt.Before, spanStart}
	if given("at") {
		typed.flag = "at"
	}
	if err := typed.refuseZoneless(cmd, time.Now(), timetext.UTC); err != nil {
		return err
	}
	// An age must not move between the preview and the change.
	opt.Before = before.First.Format(time.RFC3339Nano)
	return nil
}

func replicationResyncCommand(env *commandEnv) *cobra.Command {
	var a action
	var force bool
	resync := func(ctx context.Context, r client.Replication, it replicated, dryRun bool) (*api.Result, error) {
		return r.Resync(ctx, it.ref, api.DemoteOptions{DryRun: dryRun, Force: force})
	}
	cmd := a.onVolume(env, &cobra.Command{
		Use: "resync VOLUME", Short: "Make this side follow the other, after a split brain or damage",
		Long: `Resolve a split brain, or repair a replica that is damaged or has no common recovery point.
Run it on the side whose changes you give up, after its hosts have unmounted the volume.
The other side must be primary. With --peer, only volumes in a split brain are resynced.

Nothing is discarded: the present contents are kept as the snapshot diverged-TIME. The
volume becomes a replica, returns to the newest point that both sides have, and receives
only the differences. Without such a point, or if it is damaged, it receives the whole volume.`,
		Example: "  clade replication resync e7.1",
	}, resync)
	a.onSite(env, cmd, func(ctx context.Context, site client.Site, dryRun bool) (*api.SiteResult, error) {
		return site.Resync(ctx, api.DemoteOptions{DryRun: dryRun, Force: force})
	})
	cmd.Flags().BoolVar(&force, "force", false, "resync it even if a host has it open, or the peer cannot be asked")
	return cmd
}
