package ctl

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/core/report"
	"clade/cluster/timetext"
	"clade/cmd/clade/internal/cli"
)

// The table of a period is cut after this many volumes, disks and gaps. --json has all.
const topVolumesShown, topDisksShown, topGapsShown = 20, 10, 3

// showPeriod is 'clade top --since'.
func (f *topFlags) showPeriod(cmd *cobra.Command, env *commandEnv) error {
	if !cmd.Flag("since").Changed || cmd.Flag("count").Changed || cmd.Flag("interval").Changed {
		return cli.WrongUsage(cmd, "a past period needs --since, and takes neither --count nor --interval")
	}
	now := time.Now()
	since, err := timetext.Parse(f.since, now)
	if err != nil {
		return cli.WrongUsage(cmd, "--since: %w", err)
	}
	path, end := fmt.Sprintf("%s?since_ms=%d", lowlevel.PathTop, max(since.First.UnixMilli(), 0)), now
	if cmd.Flag("until").Changed {
		until, err := timetext.Parse(f.until, now)
		if err != nil {
			return cli.WrongUsage(cmd, "--until: %w", err)
		}
		path, end = fmt.Sprintf("%s&until_ms=%d", path, max(until.Last.UnixMilli(), 0)), until.Last
	}
	if !since.First.Before(end) || since.First.After(now) {
		return cli.WrongUsage(cmd, "--since is %s, which is not before the end of the period",
			timetext.Local(since.First.UnixMilli()))
	}
	top := &lowlevel.Top{}
	if err := env.node.get(cmd.Context(), path, top); err != nil {
		return err
	}
	figure := func(v *lowlevel.TopVolume) float64 {
		return topOrders[f.sort](&volumeLoad{VolumeIO: report.VolumeIO{ReadIOPS: v.ReadIOPS, WriteIOPS: v.WriteIOPS,
			ReadBytesPerSecond: v.ReadBytesPerSecond, WriteBytesPerSecond: v.WriteBytesPerSecond,
			ReadLatencyNs: v.ReadLatencyNs, WriteLatencyNs: v.WriteLatencyNs}})
	}
	slices.SortFunc(top.Volumes, func(a, b lowlevel.TopVolume) int {
		return cmp.Or(cmp.Compare(figure(&b), figure(&a)), cmp.Compare(a.Name, b.Name))
	})
	return env.out.print(cmd, top, func(w io.Writer) { printPeriod(w, top) })
}

// firstRows returns the rows that fit, and a line that counts the others.
func firstRows[T any](all []T, limit int) (rows []T, more string) {
	if len(all) <= limit {
		return all, ""
	}
	return all[:limit], fmt.Sprintf("+%d more; for all, add --json\n", len(all)-limit)
}

func printPeriod(w io.Writer, top *lowlevel.Top) {
	fmt.Fprintf(w, "%s to %s: ", timetext.Local(top.SinceMs), timetext.Local(top.UntilMs))
	if top.RecordedSeconds == 0 {
		fmt.Fprintln(w, "this node has no records of that period.")
		return
	}
	fmt.Fprintf(w, "means over the %s that were recorded\n",
		timetext.Duration(time.Duration(top.RecordedSeconds+0.5)*time.Second))
	gaps, more := firstRows(top.Gaps, topGapsShown)
	for _, gap := range gaps {
		fmt.Fprintf(w, "gap: this node has no records from %s to %s\n", timetext.Local(gap.SinceMs),
			timetext.Local(gap.UntilMs))
	}
	fmt.Fprintln(w, more)
	printBusiestVolumes(w, top.Volumes)
	if len(top.Disks) == 0 {
		return
	}
	fmt.Fprintln(w)
	disks, more := firstRows(top.Disks, topDisksShown)
	tw := cli.PlainTable(w, "DISK", "NODE", "IOPS", "THROUGHPUT", "R LATENCY", "W LATENCY", "PEAK LATENCY", "PEAK AT")
	for _, d := range disks {
		peakAt := "-"
		if d.PeakMs != 0 {
			peakAt = timetext.Local(d.PeakMs)
		}
		tw.AppendRow([]any{d.ID, cmp.Or(d.Node, "(removed)"), int64(d.IOPS + 0.5), rateText(d.BytesPerSecond),
			latencyText(d.ReadLatencyNs), latencyText(d.WriteLatencyNs), latencyText(d.PeakLatencyNs), peakAt})
	}
	tw.Render()
	fmt.Fprint(w, more)
}

func printBusiestVolumes(w io.Writer, all []lowlevel.TopVolume) {
	if len(all) == 0 {
		fmt.Fprintln(w, "No volume had any I/O.")
		return
	}
	volumes, more := firstRows(all, topVolumesShown)
	tw := cli.PlainTable(w, "VOLUME", "NAME", "R IOPS", "W IOPS", "READ", "WRITE", "R LATENCY", "W LATENCY",
		"PEAK IOPS", "PEAK AT")
	for _, v := range volumes {
		if v.Deleted { // its address may belong to another volume by now
			v.Address = "(deleted)"
		}
		tw.AppendRow([]any{v.Address, cli.Cut(w, v.Name, 24), int64(v.ReadIOPS + 0.5), int64(v.WriteIOPS + 0.5),
			rateText(v.ReadBytesPerSecond), rateText(v.WriteBytesPerSecond), latencyText(v.ReadLatencyNs),
			latencyText(v.WriteLatencyNs), int64(v.PeakIOPS + 0.5), timetext.Local(v.PeakMs)})
	}
	tw.Render()
	fmt.Fprint(w, more)
}
