package ctl

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// spaceUsage is what 'clade df' prints as JSON.
type spaceUsage struct {
	*report.Capacity
	Classes   report.ClassCapacities `json:"classes,omitempty"`
	Volumes   []volumeSpace          `json:"volumes"`
	NewVolume *api.VolumeOffer       `json:"new_volume,omitempty"`
	Trends    []lowlevel.Trend       `json:"trends,omitempty"`
}

type volumeSpace struct {
	Address          string `json:"address"`
	Name             string `json:"name"`
	Layout           string `json:"layout"`
	Thin             bool   `json:"thin"`
	ProvisionedBytes uint64 `json:"provisioned_bytes"`
	AllocatedBytes   uint64 `json:"allocated_bytes"`
	WrittenBytes     uint64 `json:"written_bytes"`
	RawBytes         uint64 `json:"raw_bytes"`

	Class     membership.DiskClass `json:"class,omitempty"`
	Shrinking *report.Shrinking    `json:"shrinking,omitempty"`
}

// NewDFCommand returns 'clade df'.
func NewDFCommand() *cobra.Command {
	env := newCommandEnv()
	cmd := &cobra.Command{
		Use:   "df",
		Short: "Show the capacity of the cluster, and the space that each volume uses",
		Long: `Show the capacity of the cluster, and the space that each volume uses.

  raw = usable + parity + unusable
  usable = allocated + free

Allocated space is reserved for volumes and snapshots; written space is the part of it
that holds data. Provisioned space is the sum of the volume sizes. If it exceeds the
usable space, the cluster is overcommitted, and thin volumes can run out of space.

Free space assumes the layout that most provisioned space has. Unusable space is on
disks that are being evacuated, or on a node that is much larger than the others.
If the disks are of several classes, each class has its own figures.

The trend is the median daily growth of the allocated space in the last week, so one import
does not count. It needs three days, and says when the cluster will be full, if that is
within a month.

The last table lists what holds space besides live data, in the order in which it is
released when the disks are full. Its sizes are estimates; clade snapshot list counts
what deleting a snapshot would free.`,
		Args: cli.Args(cobra.NoArgs),
		RunE: withStatus(env, func(cmd *cobra.Command, s *report.LocalStatus) error {
			if s.Capacity == nil {
				return notReported(s, "capacity")
			}
			out := spaceUsage{s.Capacity, s.Classes, make([]volumeSpace, len(s.Volumes)),
				newVolumeOffer(cmd.Context(), env.node, s), nil}
			ctx, cancel := context.WithTimeout(cmd.Context(), requestTimeout)
			defer cancel()
			_ = env.node.get(ctx, lowlevel.PathTrends, &out.Trends) // df works without a history
			for i, v := range byAddress(s.Volumes) {
				out.Volumes[i] = volumeSpace{v.Address, v.Name, v.Layout, v.Thin,
					v.SizeBytes, v.AllocatedBytes, v.WrittenBytes, v.DisksBytes, v.Class, nil}
				if v.Space != nil {
					out.Volumes[i].Shrinking = v.Space.Shrinking
				}
			}
			return env.out.print(cmd, out, out.print)
		}),
	}
	env.addFlags(cmd)
	cmd.Flags().Bool("help", false, "help for df") // without -h
	cmd.Flags().BoolP("human-readable", "h", false, "has no effect: sizes always have units")
	return cmd
}

// newVolumeOffer returns what a new volume would get, or nil if the node cannot say. The other
// figures need no quorum, and are shown anyway.
func newVolumeOffer(ctx context.Context, t *Target, s *report.LocalStatus) *api.VolumeOffer {
	if s.Leader == 0 {
		return nil
	}
	capacity, err := ask(t, func(c *client.Client) (*api.Capacity, error) { return c.Capacity(ctx) })
	if err != nil {
		return nil
	}
	return capacity.NewVolume
}

// notReported is the error for a status that lacks the figures which release 0.10.0 has added.
func notReported(s *report.LocalStatus, what string) error {
	if !knowsItself(s) || s.FeatureLevel == 0 {
		return refusal.Fail(refusal.Unreachable, "See: clade status", "this node has not heard from its cluster yet")
	}
	return refusal.Fail(refusal.Refused, "Upgrade that node, or ask an upgraded one with --dir or --api.",
		"the node runs a release that does not report %s", what)
}

// printSpace prints the figures of the cluster, or of a class. disks names what they cover.
func printSpace(w io.Writer, u *report.Capacity, disks string) {
	overcommit := fmt.Sprintf("%.2fx the usable space: not overcommitted", u.Overcommit)
	if u.Overcommit > 1 {
		overcommit = fmt.Sprintf("%.2fx the usable space: overcommitted", u.Overcommit)
	}
	percent := 100 * float64(u.AllocatedBytes) / float64(max(u.UsableBytes, 1))
	for _, row := range []struct {
		name  string
		bytes uint64
		note  string
	}{
		{"raw", u.RawBytes, disks},
		{"  parity", u.ParityBytes, "for allocated and free space"},
		{"  unusable", u.UnusableBytes, "not available to volumes"},
		{"  usable", u.UsableBytes, "allocated + free"},
		{"    allocated", u.AllocatedBytes, fmt.Sprintf("%.0f %% of the usable space", percent)},
		{"      written", u.WrittenBytes, "holds data"},
		{"    free", u.FreeBytes, "with layout " + u.Layout},
		{"provisioned", u.ProvisionedBytes, overcommit},
	} {
		fmt.Fprintf(w, "%-14s%9s  %s\n", row.name, humanize.IBytes(row.bytes), row.note)
	}
	if u.TrashBytes > 0 {
		fmt.Fprintf(w, "%-14s%9s  %s\n", "trash", humanize.IBytes(u.TrashBytes),
			"of the allocated space; see clade volume trash")
	}
	fmt.Fprintf(w, "\n%s\n", cli.Wrap(u.Rebuild.Text(), "  ", cli.Columns))
}

func (u spaceUsage) print(w io.Writer) {
	if len(u.Classes) == 0 {
		printSpace(w, u.Capacity, "all disks")
	}
	for i := range u.Classes {
		if i > 0 {
			fmt.Fprintln(w)
		}
		fmt.Fprintln(w, "class", u.Classes[i].Class)
		printSpace(w, &u.Classes[i].Capacity, "all disks of the class")
	}
	for _, t := range u.Trends {
		if t.Days > 0 {
			fmt.Fprintln(w, cli.Wrap(trendText(t), "  ", cli.Columns))
		}
	}
	switch offer := u.NewVolume; {
	case offer == nil:
	case offer.Refusal != "":
		fmt.Fprintln(w, cli.Wrap("No volume can be created with the defaults: "+offer.Refusal, "  ", cli.Columns))
	default:
		fmt.Fprintf(w, "A new thick volume gets the layout %s, and can have up to %d MiB.\n",
			offer.Layout, offer.LargestBytes>>20)
	}
	if len(u.Volumes) == 0 {
		return
	}
	fmt.Fprintln(w)
	classes := classCells(len(u.Classes) > 0)
	head := []any{"VOLUME", "NAME", "LAYOUT", "THIN", "PROVISIONED", "ALLOCATED", "WRITTEN", "RAW"}
	tw := cli.PlainTable(w, classes.insert(head, 2, "CLASS")...)
	for _, v := range u.Volumes {
		row := []any{v.Address, v.Name, v.Layout, yesNo(v.Thin), humanize.IBytes(v.ProvisionedBytes),
			humanize.IBytes(v.AllocatedBytes), humanize.IBytes(v.WrittenBytes), humanize.IBytes(v.RawBytes)}
		tw.AppendRow(classes.insert(row, 2, v.Class))
	}
	tw.Render()
	for _, v := range u.Volumes {
		if v.Shrinking != nil {
			text := fmt.Sprintf("%s (%s) %s", v.Address, v.Name, v.Shrinking.Text())
			fmt.Fprintln(w, cli.Wrap(text, "  ", cli.Columns))
		}
	}
	printHolders(w, u.Holders)
}

// trendText says how fast the allocated space grows, and when the disks will be full.
func trendText(t lowlevel.Trend) string {
	title, subject := "Trend: ", "the cluster"
	if t.Class != "" {
		title, subject = "Trend of class "+t.Class+": ", "the class"
	}
	if t.BytesPerDay == nil {
		return title + "not known yet; it needs three days of history."
	}
	text := fmt.Sprintf("%sallocated space grows by %s a day.", title, humanize.IBytes(uint64(max(*t.BytesPerDay, 0))))
	switch {
	case *t.BytesPerDay == 0:
		return title + "allocated space is steady."
	case *t.BytesPerDay < 0:
		return fmt.Sprintf("%sallocated space shrinks by %s a day.", title, humanize.IBytes(uint64(-*t.BytesPerDay)))
	case t.FullInDays == nil:
		return text
	case *t.FullInDays < 1:
		return text + " At that rate, " + subject + " will be full within a day."
	}
	return fmt.Sprintf("%s At that rate, %s will be full in about %s.", text, subject,
		cli.Plural(int(math.Round(*t.FullInDays)), "day"))
}

func printHolders(w io.Writer, holders []report.Holder) {
	if len(holders) == 0 {
		return
	}
	fmt.Fprintln(w)
	tw := cli.PlainTable(w, "VOLUME", "SPACE HELD BY", "ESTIMATE", "RELEASED WHEN FULL")
	for _, h := range holders {
		tw.AppendRow([]any{cmp.Or(h.Volume, "-"), h.What, humanize.IBytes(h.Bytes), h.Released})
	}
	tw.Render()
}

// warnIfFull warns, after a command that has taken space, if the cluster is now nearly full.
func warnIfFull(cmd *cobra.Command, t *Target) {
	s, err := t.Status(cmd.Context())
	if err != nil {
		return // the command itself has succeeded
	}
	for _, p := range slices.Concat(s.Problems, s.Notices) {
		if strings.HasPrefix(p.Key, report.CapacityKey) {
			warn(cmd, p.What+". See: clade df")
		}
	}
}

// printCapacity prints the capacity line of the status.
func printCapacity(w io.Writer, s *report.LocalStatus) {
	c := s.Capacity
	if c == nil || c.RawBytes == 0 {
		return
	}
	line := func(title string, c *report.Capacity) {
		text := title + ": " + c.Text()
		if len(s.Volumes) > 0 {
			text += "; " + c.Rebuild.Summary()
		}
		fmt.Fprintln(w, cli.Wrap(text, "  ", cli.Columns))
	}
	if len(s.Classes) == 0 {
		line("capacity", c)
	}
	for i := range s.Classes {
		line("capacity of class "+string(s.Classes[i].Class), &s.Classes[i].Capacity)
	}
}
