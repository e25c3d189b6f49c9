//go:build linux

package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/schollz/progressbar/v3"
	"github.com/spf13/cobra"

	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/integration/lab"
	"clade/integration/torture"
	"clade/raid"
)

// tortureOptions are the flags of lab torture.
type tortureOptions struct {
	minutes    float64
	layout     string
	nodes      int
	witnesses  int
	perMachine int
	sanPaths   int
	block      bool
	nvme       bool
	restores   bool
	lostCaches bool
	seed       uint64
	svg, keep  string
	hardware   lab.Spec
}

// tortureShapes are what a run without --layout goes through.
var tortureShapes = []lab.Spec{{Layout: "2+1", Nodes: 3}, {Layout: "3+2", Nodes: 5}, {Layout: "1+1", Nodes: 2, Witnesses: 1},
	{Layout: "2+1", Nodes: 3, BlockDevices: true}}

func (o *labOptions) tortureCommand() *cobra.Command {
	t := &tortureOptions{}
	cmd := &cobra.Command{
		Use:   "torture",
		Short: "Inject random faults into a lab under load, and check all data",
		Long: `Inject random faults into a lab under load, and check all data.

Nodes of a new lab are killed, paused, disconnected in one or both directions, drained,
and lose power or disks: one after the other or two at a time, but never more than the
layout tolerates. Meanwhile initiators read, write, verify, set config strings and
reserve. The exit code is 1 if a history is not linearizable, an initiator got an error,
a volume's identity changed, or the cluster did not become healthy unaided. Logs and
history are then kept, and the output says where.

Disks lose unsynced data when their node loses power. With --block-devices they do not,
but are written as in production: by the kernel, past the page cache.

Without --layout it runs four clusters in turn: 2+1 on 3 nodes, 3+2 on 5, 1+1 with a
witness, and 2+1 on block devices; --minutes is the time for all of them together.`,
		Example: `  clade lab torture --minutes 10
  clade lab torture --minutes 60 --layout 3+2 --nodes 5 --seed 42 --svg torture.svg`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := labContext(cmd)
			defer cancel()
			return o.torture(ctx, cmd, t)
		},
	}
	f := cmd.Flags()
	f.Float64Var(&t.minutes, "minutes", 10, "total duration of fault injection")
	f.StringVar(&t.layout, "layout", "", "test only this layout, as k+m")
	f.IntVar(&t.nodes, "nodes", 0, "storage nodes (default: those of k+m machines)")
	f.IntVar(&t.perMachine, "per-machine", 1, "nodes that share a machine, its power and its cables (default layout: 2+1)")
	f.IntVar(&t.witnesses, "witness", 0, "witness nodes, without disks")
	f.IntVar(&t.sanPaths, "san-paths", 2, "SAN switches, and interfaces of each node")
	f.BoolVar(&t.block, "block-devices", false, "disks are loop devices (with --layout)")
	f.BoolVar(&t.nvme, "nvme", false, "NVMe/TCP hosts share the loaded volumes with the AoE initiators")
	f.BoolVar(&t.restores, "restores", false, "also restore machines from images")
	f.BoolVar(&t.lostCaches, "lost-caches", false, "also cut the power of disks that ignore flushes")
	t.hardware.HardwareFlags(f)
	f.Uint64Var(&t.seed, "seed", 0, "seed of the fault plan (default: random)")
	f.StringVar(&t.svg, "svg", "", "write a picture of throughput and faults to this file")
	f.StringVar(&t.keep, "keep", "", "keep logs and results in this directory (default: only after a violation, "+
		"in a temporary directory)")
	return cmd
}

// shapes returns the labs to be made.
func (t *tortureOptions) shapes() ([]lab.Spec, error) {
	if t.perMachine < 1 {
		return nil, &lab.UsageError{Err: fmt.Errorf("--per-machine %d: choose 1 or more", t.perMachine)}
	}
	if t.layout == "" && t.perMachine > 1 {
		t.layout = "2+1"
	}
	if t.layout == "" {
		if t.nodes != 0 || t.witnesses != 0 || t.block {
			return nil, &lab.UsageError{Err: errors.New("--nodes, --witness and --block-devices go with --layout")}
		}
		return tortureShapes, nil
	}
	s := lab.Spec{Layout: t.layout, Nodes: t.nodes, PerMachine: t.perMachine, Witnesses: t.witnesses, BlockDevices: t.block}
	if s.Nodes == 0 {
		l, ok := raid.ParseLayout(t.layout)
		if !ok {
			return nil, &lab.UsageError{Err: fmt.Errorf("--layout %q: write k+m, as in 2+1", t.layout)}
		}
		s.Nodes = l.Width() * t.perMachine
	}
	return []lab.Spec{s}, nil
}

func (o *labOptions) torture(ctx context.Context, cmd *cobra.Command, t *tortureOptions) error {
	shapes, err := t.shapes()
	if err != nil {
		return err
	}
	if t.minutes <= 0 || t.minutes > 60*24*30 {
		return &lab.UsageError{Err: fmt.Errorf("--minutes %v: choose more than 0, at most a month", t.minutes)}
	}
	if t.seed == 0 {
		t.seed = rand.Uint64N(1e9) + 1
	}
	each := time.Duration(t.minutes * float64(time.Minute) / float64(len(shapes)))
	results := []*torture.Result{}
	show := newTortureProgress(cmd.ErrOrStderr())
	for i, s := range shapes {
		s = s.WithHardwareOf(t.hardware)
		s.SANPaths = t.sanPaths // and each shape has a plan of its own
		s.NVMe = t.nvme
		s.Name = fmt.Sprintf("torture-%d", os.Getpid())
		cfg := torture.Config{Spec: s, Seed: t.seed + uint64(i), Duration: each, Tell: show.tell, CheckEvents: true,
			Snapshots: true, Restores: t.restores, LostCaches: t.lostCaches}
		if t.keep != "" {
			cfg.KeepDir = fmt.Sprintf("%s/%d-%s", t.keep, i+1, torture.Shape(s))
		}
		res, rerr := torture.Run(ctx, cfg)
		show.finish()
		if res == nil {
			return rerr
		}
		results = append(results, res)
		if !o.json && len(res.Events) > 0 {
			printTorture(cmd.OutOrStdout(), res, t.hardware.HardwareArgs())
		}
		if err = rerr; err != nil {
			break
		}
	}
	if t.svg != "" {
		err = errors.Join(err, writeSVG(t.svg, results))
	}
	if o.json {
		err = errors.Join(err, cli.PrintJSON(cmd.OutOrStdout(), map[string]any{"seed": t.seed, "runs": results}))
	}
	return errors.Join(err, t.verdict(results))
}

// verdict is an error if anything was violated.
func (t *tortureOptions) verdict(results []*torture.Result) error {
	for _, r := range results {
		if n := len(r.Violations); n > 0 {
			return fmt.Errorf("torture: %s, seed %d: %d violations; the first: %s: %s; logs and histories: %s", r.Shape, r.Seed, n,
				r.Violations[0].What, r.Violations[0].Text, r.Evidence)
		}
	}
	return nil
}

func writeSVG(file string, results []*torture.Result) error {
	f, err := os.Create(file)
	if err != nil {
		return fmt.Errorf("--svg: %w", err)
	}
	return errors.Join(torture.WriteSVG(f, results), f.Close())
}

// printTorture prints one run.
func printTorture(w io.Writer, r *torture.Result, hardwareArgs string) {
	t := cli.LinedTable(w, "fault ("+r.Shape+")", "times", "longest stall ms", "median stall ms",
		"longest, Linux timing ms", "NVMe ms")
	t.SetColumnConfigs([]table.ColumnConfig{{Number: 2, Align: text.AlignRight}, {Number: 3, Align: text.AlignRight},
		{Number: 4, Align: text.AlignRight},
		{Number: 5, Align: text.AlignRight}, {Number: 6, Align: text.AlignRight, Hidden: !r.NVMe}})
	for _, x := range r.Faults {
		if x.Alone == 0 { // only ever together with another one
			t.AppendRow(table.Row{x.Kind, x.Times, "-", "-", "-", "-"})
			continue
		}
		t.AppendRow(table.Row{x.Kind, x.Times, x.LongestMs, x.MedianMs, x.LongestLinuxMs, x.LongestNVMeMs})
	}
	t.Render()
	c := &r.Counts
	fmt.Fprintf(w, "%s on %d nodes: %d faults in %.0f s; %d operations (%d reads, %d writes, %d flushes, %d control), %d of a sector checked in %d slices; violations: %d\n",
		r.Shape, r.Nodes+r.Witnesses, len(r.Events), float64(r.DurationMs)/1000, c.Operations(), c.Reads, c.Writes, c.Flushes, c.Controls, c.Checked,
		c.Slices, len(r.Violations))
	printOffloadSwitches(w, r)
	if r.NVMe {
		fmt.Fprintf(w, "%d of the reads and writes used NVMe/TCP\n", c.OverNVMe)
	}
	if r.LostCaches {
		fmt.Fprintf(w, "disks lost acknowledged writes in %d power cuts\n", c.CachesLost)
	}
	if len(r.Violations) == 0 {
		fmt.Fprintf(w, "%d snapshots were taken, cloned, verified and deleted\n", c.Snapshots)
		fmt.Fprintf(w, "at least %d blocks were moved to shrink or defragment volumes\n", c.Moved)
		fmt.Fprintf(w, "every node lists the same %d failovers and handoffs, also after a restart of all\n",
			r.OwnerChanges)
	}
	printViolations(w, r.Violations)
	if r.Evidence != "" {
		fmt.Fprintf(w, "logs and histories: %s\n", r.Evidence)
	}
	rerun := refusal.Command("lab", "torture", "--layout", r.Layout, "--nodes", r.Nodes, "--seed", r.Seed,
		"--minutes", fmt.Sprintf("%.1f", float64(r.DurationMs)/60000))
	if r.Witnesses > 0 {
		rerun += fmt.Sprintf(" --witness %d", r.Witnesses)
	}
	if r.PerMachine > 1 {
		rerun += fmt.Sprintf(" --per-machine %d", r.PerMachine)
	}
	if r.Restores {
		rerun += " --restores"
	}
	if r.LostCaches {
		rerun += " --lost-caches"
	}
	if r.NVMe {
		rerun += " --nvme"
	}
	if r.BlockDevices {
		rerun += " --block-devices"
	}
	fmt.Fprintf(w, "the same plan again: %s\n\n", rerun+hardwareArgs)
}

func printViolations(w io.Writer, list []torture.Violation) {
	for _, v := range list {
		fmt.Fprintf(w, "VIOLATION after %.1f s: %s: %s\n", float64(v.AtMs)/1000, v.What, v.Text)
	}
}

// tortureProgress shows how far a run is: a bar on a terminal, else a line now and then.
type tortureProgress struct {
	w    io.Writer
	bar  *progressbar.ProgressBar
	said time.Time
	tty  bool
}

const tortureLineEvery = 15 * time.Second

func newTortureProgress(w io.Writer) *tortureProgress {
	return &tortureProgress{w: w, tty: cli.IsTerminal(w)}
}

func (p *tortureProgress) tell(x torture.Progress) {
	line := fmt.Sprintf("%s: %d faults, %d operations, %d violations; %s", x.Shape, x.Faults, x.Operations, x.Violations, x.Now)
	if !p.tty {
		if time.Since(p.said) >= tortureLineEvery {
			p.said = time.Now()
			fmt.Fprintf(p.w, "%4.0f of %.0f s  %s\n", x.Elapsed.Seconds(), x.Duration.Seconds(), line)
		}
		return
	}
	if p.bar == nil {
		p.bar = progressbar.NewOptions64(x.Duration.Milliseconds(), progressbar.OptionSetWriter(p.w), progressbar.OptionSetWidth(20),
			progressbar.OptionClearOnFinish(), progressbar.OptionSetPredictTime(false))
	}
	p.bar.Describe(line)
	_ = p.bar.Set64(x.Elapsed.Milliseconds()) // a bar that cannot be drawn is no reason to stop
}

func (p *tortureProgress) finish() {
	if p.bar != nil {
		_ = p.bar.Clear()
		p.bar = nil
	}
	p.said = time.Time{}
}
