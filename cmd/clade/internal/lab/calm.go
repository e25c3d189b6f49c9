//go:build linux

package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"runtime"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"clade/cmd/clade/internal/cli"
	"clade/integration/lab"
	"clade/integration/story"
	"clade/integration/torture"
)

func (o *labOptions) calmCommand() *cobra.Command {
	var minutes float64
	cfg := torture.CalmConfig{}
	cmd := &cobra.Command{
		Use:   "calm",
		Short: "Saturate the CPUs, lose frames, and check that no volume moves",
		Long: `Saturate the CPUs, lose frames, and check that no volume moves.

Nothing fails in this run, but the cluster is disturbed: one process per CPU core
keeps it busy, some frames are lost in each direction on both networks, and initiators
load the volumes as in 'clade lab torture'. At the default settings no volume may
change its owner. It prints the changes of owners, the least time that was left of each
lease, and the longest stall. The exit code is 1 if an owner changed or a check failed.

A filter on the switches' ports drops the frames, so netem is not needed.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if minutes <= 0 || minutes > 60*24*30 {
				return &lab.UsageError{Err: fmt.Errorf("--minutes %v: choose more than 0, at most a month", minutes)}
			}
			cfg.Duration = time.Duration(minutes * float64(time.Minute))
			cfg.Spec.Name = fmt.Sprintf("calm-%d", os.Getpid())
			if cfg.Seed == 0 {
				cfg.Seed = rand.Uint64N(1e9) + 1
			}
			cfg.Loss /= 100
			ctx, cancel := labContext(cmd)
			defer cancel()
			return o.calm(ctx, cmd, cfg)
		},
	}
	f := cmd.Flags()
	f.Float64Var(&minutes, "minutes", 10, "how long")
	f.StringVar(&cfg.Spec.Layout, "layout", "2+1", "k+m")
	f.IntVar(&cfg.Spec.Nodes, "nodes", 3, "storage nodes")
	f.IntVar(&cfg.Spec.Witnesses, "witness", 0, "witness nodes, without disks")
	f.IntVar(&cfg.Spec.SANPaths, "san-paths", 2, "SAN switches, and interfaces of each node")
	cfg.Spec.HardwareFlags(f)
	f.Float64Var(&cfg.Loss, "loss", 1, "percentage of frames to drop")
	f.IntVar(&cfg.Busy, "busy", runtime.NumCPU(), "number of busy processes")
	f.Lookup("busy").DefValue = "one per CPU" // the generated manual must not depend on the machine
	f.Uint64Var(&cfg.Seed, "seed", 0, "seed of the load (default: random)")
	f.StringVar(&cfg.KeepDir, "keep", "", "keep logs and results in this directory (default: only after a violation, "+
		"in a temporary directory)")
	return cmd
}

func (o *labOptions) calm(ctx context.Context, cmd *cobra.Command, cfg torture.CalmConfig) error {
	show := newTortureProgress(cmd.ErrOrStderr())
	cfg.Tell = show.tell
	res, err := torture.Calm(ctx, cfg)
	show.finish()
	if res == nil {
		return err
	}
	if o.json {
		err = errors.Join(err, cli.PrintJSON(cmd.OutOrStdout(), res))
	} else if err == nil || len(res.Violations) > 0 || ctx.Err() != nil && res.DurationMs > 0 {
		printCalm(cmd.OutOrStdout(), res)
	}
	if n := len(res.Violations); n > 0 {
		err = errors.Join(err, fmt.Errorf("calm: %d violations; the first: %s: %s; logs: %s", n, res.Violations[0].What, res.Violations[0].Text,
			res.Evidence))
	}
	return err
}

func printCalm(w io.Writer, r *torture.CalmResult) {
	t := cli.LinedTable(w, "node", "minimum lease time left", "terms that ended")
	for _, x := range r.Leases {
		t.AppendRow(table.Row{x.Node, story.InMs(time.Duration(x.LeastMs) * time.Millisecond), x.Terms})
	}
	if len(r.Leases) > 0 { // an interrupted run has not asked
		t.Render()
	}
	c := &r.Counts
	fmt.Fprintf(w, "%s, %d busy processes, %.3g %% of the frames lost, %.0f s: owner changes: %d, leader changes: %d; longest stall %d ms (Linux timing: %d ms); %d operations, violations: %d\n",
		r.Shape, r.Busy, r.Loss*100, float64(r.DurationMs)/1000, len(r.Changes), r.Leaders, r.LongestMs, r.LongestLinuxMs, c.Operations(),
		len(r.Violations))
	printOffloadSwitches(w, r.Result)
	printViolations(w, r.Violations)
}

func printOffloadSwitches(w io.Writer, r *torture.Result) {
	if r.OffloadSwitches > 0 { // an interrupted run may not have counted
		fmt.Fprintf(w, "the core loops started or stopped offloading at least %d times\n", r.OffloadSwitches)
	}
}

// burnCommand is what calm starts beside the lab: it burns the time of one processor until its input ends.
func burnCommand() *cobra.Command {
	return &cobra.Command{Use: "burn", Hidden: true, Args: cobra.NoArgs, RunE: func(cmd *cobra.Command, _ []string) error {
		done := make(chan error, 1)
		go func() {
			_, err := io.Copy(io.Discard, cmd.InOrStdin())
			done <- err
		}()
		for n := 0; ; n++ {
			if n&0xFFFFF == 0 {
				select {
				case err := <-done:
					return err
				default:
				}
			}
		}
	}}
}
