package ctl

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cmd/clade/internal/cli"
)

// action is a replication command with a dry run. None of them deletes data, so it asks for
// confirmation only at a terminal, and failover scripts need no further flag.
type action struct{ yes, dryRun bool }

func (a *action) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&a.yes, "yes", "y", false, "do not ask for confirmation at a terminal")
	cli.DryRunFlag(cmd, &a.dryRun, "only show what would happen")
}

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
	input, _ := cmd.InOrStdin().(*os.File)
	asks := !a.yes && len(plan.Warnings) > 0 && input != nil && term.IsTerminal(int(input.Fd()))
	if asks {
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

// onVolume makes cmd an action on the volume that its argument names.
func (a *action) onVolume(t *Target, cmd *cobra.Command,
	call func(ctx context.Context, r client.Replication, volume string, dryRun bool) (*api.Result, error),
) *cobra.Command {
	run := func(cmd *cobra.Command, _ []string, _ *report.LocalStatus, v *report.VolumeStatus) error {
		return a.run(cmd, t, func(r client.Replication, dryRun bool) (*api.Result, error) {
			return call(cmd.Context(), r, byID(v), dryRun)
		})
	}
	cmd.Args, cmd.RunE = cli.ExactArgs(1), about(t, findVolume, run)
	a.addFlags(cmd)
	return cmd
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

func replicationDemoteCommand(t *Target) *cobra.Command {
	var a action
	var opt api.DemoteOptions
	cmd := a.onVolume(t, &cobra.Command{
		Use: "demote VOLUME", Short: "Make a primary a replica, for a planned switchover",
		Long: `Make a primary a replica, for a planned switchover. Unmount the volume first.

The command fences all hosts, and takes a final recovery point with every acknowledged
write. Then promote the other side. To undo the demotion, promote this side again.`,
		Example: "  prod# clade replication demote e7.1\n  dr#   clade replication promote e9.20",
	}, func(ctx context.Context, r client.Replication, volume string, dryRun bool) (*api.Result, error) {
		opt.DryRun = dryRun
		return r.Demote(ctx, volume, opt)
	})
	cmd.Flags().BoolVar(&opt.Force, "force", false, "demote it even if a host has it open")
	return cmd
}

func replicationPromoteCommand(t *Target) *cobra.Command {
	var a action
	var opt api.PromoteOptions
	cmd := a.onVolume(t, &cobra.Command{
		Use: "promote VOLUME", Short: "Make a replica the primary",
		Long: `Make a replica the primary, so that hosts can use it.

Without --force, the other side must have been demoted. The command waits for its final
recovery point, so no write is lost, and replication continues in the other direction.

After a disaster, --force promotes the newest recovery point without asking the peer, and
prints how old its data is. --at chooses an older one, for example from before a ransomware
attack. If the old primary returns, both sides report a split brain until you resync one.`,
		Example: `  clade replication promote e9.20
  clade replication promote e9.20 --force
  clade replication promote e9.20 --force --at SNAPSHOT`,
	}, func(ctx context.Context, r client.Replication, volume string, dryRun bool) (*api.Result, error) {
		opt.DryRun, opt.At = dryRun, opt.At[strings.LastIndex(opt.At, "@")+1:]
		return r.Promote(ctx, volume, opt)
	})
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		if cmd.Flags().Changed("at") && (!opt.Force || opt.At == "" || strings.HasSuffix(opt.At, "@")) {
			return cli.WrongUsage(cmd, "--at needs the name of a snapshot, and --force")
		}
		return nil
	}
	cmd.Flags().BoolVar(&opt.Force, "force", false, "do not ask the peer; writes that have not arrived are missing")
	cmd.Flags().StringVar(&opt.At, "at", "", "with --force: the snapshot to promote (see clade snapshot list)")
	return cmd
}

func replicationResyncCommand(t *Target) *cobra.Command {
	var a action
	var opt api.DemoteOptions
	cmd := a.onVolume(t, &cobra.Command{
		Use: "resync VOLUME", Short: "Resolve a split brain: make this side follow the other",
		Long: `Resolve a split brain, or a replica without a common recovery point. Run it on the side
whose changes you give up, after its hosts have unmounted the volume.

Nothing is discarded: the present contents are kept as the snapshot diverged-TIME. The
volume becomes a replica, returns to the newest point that both sides have, and receives
only the differences. Without such a point, it receives the whole volume.`,
		Example: "  clade replication resync e7.1",
	}, func(ctx context.Context, r client.Replication, volume string, dryRun bool) (*api.Result, error) {
		opt.DryRun = dryRun
		return r.Resync(ctx, volume, opt)
	})
	cmd.Flags().BoolVar(&opt.Force, "force", false, "resync it even if a host has it open")
	return cmd
}
