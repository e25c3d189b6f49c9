package ctl

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"clade/cluster/core/report"
	"clade/cluster/poll"
	"clade/cluster/timetext"
	"clade/cmd/clade/internal/cli"
)

// topSample is what 'clade top' prints as JSON, once for each update.
type topSample struct {
	TimeMs  int64        `json:"time_ms"`
	Volumes []volumeLoad `json:"volumes"`

	Bottlenecks []report.Bottleneck `json:"bottlenecks,omitempty"`
}

type volumeLoad struct {
	Address   string `json:"address"`
	Name      string `json:"name"`
	Owner     string `json:"owner_name"`
	Throttled bool   `json:"throttled"` // requests wait for the volume's QoS limit
	report.VolumeIO

	limitsIOPS bool
}

// topOrders maps each value of --sort to the figure that puts a volume first. Ties go by name.
var topOrders = map[string]func(v *volumeLoad) float64{
	"iops":       func(v *volumeLoad) float64 { return v.ReadIOPS + v.WriteIOPS },
	"throughput": func(v *volumeLoad) float64 { return v.ReadBytesPerSecond + v.WriteBytesPerSecond },
	"latency":    func(v *volumeLoad) float64 { return float64(max(v.ReadLatencyNs, v.WriteLatencyNs)) },
	"name":       func(*volumeLoad) float64 { return 0 },
}

const topIntervalMin = 100 * time.Millisecond

// topFlags are the flags of 'clade top'.
type topFlags struct {
	sort     string
	count    uint
	interval time.Duration

	since, until string
}

// NewTopCommand returns 'clade top'.
func NewTopCommand() *cobra.Command {
	env := newCommandEnv()
	var f topFlags
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show IOPS, throughput and latency for each volume, the busiest first",
		Long: `Show IOPS, throughput and latency for each volume, the busiest first.

The figures are means over about two seconds, for the whole cluster. An operation is one
AoE request, so a large read or write counts once for each frame. A QoS limit counts it
only once, so the IOPS can exceed the limit. Latency is measured on the node, without
the SAN.

On a terminal, the table refreshes until you press Ctrl-C. In a pipe, or with --json, it
is printed once, unless you give --count.

--since shows the busiest volumes and the slowest disks of a past period instead. Each node
keeps a day by minutes, a month by hours and a year by days.`,
		Example: "  clade top\n  clade top --since 12h\n  clade top --since 02:00 --until 04:00 --sort latency",
		Args:    cli.Args(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return f.run(cmd, env) },
	}
	env.addFlags(cmd)
	cmd.Flags().StringVar(&f.sort, "sort", "iops", "sort by iops, throughput, latency or name")
	cmd.Flags().UintVarP(&f.count, "count", "n", 0, "exit after this many updates; 0: never")
	cmd.Flags().DurationVar(&f.interval, "interval", 2*time.Second, "time between updates")
	cmd.Flags().StringVar(&f.since, "since", "", "show the period since an age or a time: 12h, 7d, 03:00, 2026-12-24")
	cmd.Flags().StringVar(&f.until, "until", "", "with --since: the end of the period (default: now)")
	return cmd
}

func (f *topFlags) run(cmd *cobra.Command, env *commandEnv) error {
	switch {
	case topOrders[f.sort] == nil:
		return cli.WrongUsage(cmd, "--sort %q: choose iops, throughput, latency or name", f.sort)
	case f.interval < topIntervalMin:
		return cli.WrongUsage(cmd, "--interval %s: the minimum is %s", f.interval, topIntervalMin)
	case cmd.Flag("since").Changed || cmd.Flag("until").Changed:
		return f.showPeriod(cmd, env)
	}
	ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt)
	defer stop()
	w := cmd.OutOrStdout()
	live := screenRows(w) > 0 && !env.out.json
	if !live && !cmd.Flags().Changed("count") {
		f.count = 1
	}
	for n := uint(1); ; n++ {
		s, err := env.node.Status(ctx)
		var sample topSample
		if err == nil {
			sample, err = sampleOf(s, topOrders[f.sort])
		}
		rows := 0
		if live && f.count != 1 && (err == nil || n > 1) {
			fmt.Fprint(w, clearScreen)
			rows = screenRows(w)
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && rows > 0: // the node may be restarting
			fmt.Fprintln(w, err)
		case err != nil:
			return err
		default:
			if err := env.out.print(cmd, sample, func(w io.Writer) { sample.print(w, rows) }); err != nil {
				return err
			}
		}
		if n == f.count {
			return nil
		}
		if !poll.Sleep(ctx, f.interval) {
			return nil
		}
	}
}

// screenRows returns the height of the terminal that w writes to, or 0 if it is none.
func screenRows(w io.Writer) int {
	f, ok := w.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return 0
	}
	_, rows, _ := term.GetSize(int(f.Fd())) // a serial console has no size
	return cmp.Or(max(rows, 0), 24)
}

func sampleOf(s *report.LocalStatus, order func(*volumeLoad) float64) (topSample, error) {
	out := topSample{TimeMs: s.NowMs, Volumes: make([]volumeLoad, len(s.Volumes)), Bottlenecks: s.Bottlenecks}
	for i := range s.Volumes {
		v := &s.Volumes[i]
		if v.IO == nil {
			return out, notReported(s, "the I/O of volumes")
		}
		out.Volumes[i] = volumeLoad{v.Address, v.Name, v.OwnerName, v.Limit != nil && v.Limit.Throttled, *v.IO,
			v.Limit != nil && v.Limit.IOPS > 0}
	}
	slices.SortFunc(out.Volumes, func(a, b volumeLoad) int {
		return cmp.Or(cmp.Compare(order(&b), order(&a)), cmp.Compare(a.Name, b.Name))
	})
	return out, nil
}

// print writes the totals, and as many volumes as fit a screen of the given height; 0 means all.
func (s topSample) print(w io.Writer, screen int) {
	var iops, bytes float64
	for i := range s.Volumes {
		iops, bytes = iops+topOrders["iops"](&s.Volumes[i]), bytes+topOrders["throughput"](&s.Volumes[i])
	}
	fmt.Fprintf(w, "%s  %s, %.0f IOPS, %s\n", timetext.Local(s.TimeMs),
		cli.Plural(len(s.Volumes), "volume"), iops, rateText(bytes))
	otherLines := 5 // totals, table head, "more", the note on limits, and the cursor
	for _, b := range s.Bottlenecks {
		fmt.Fprintln(w, "Bottleneck:", b.What)
		otherLines += 2 // it may wrap
	}
	volumes := s.Volumes
	if screen > 0 {
		volumes = volumes[:min(len(volumes), max(screen-otherLines, 1))]
	}
	tw := cli.PlainTable(w, "VOLUME", "NAME", "OWNER", "R IOPS", "W IOPS", "READ", "WRITE", "R LATENCY", "W LATENCY",
		"")
	for i := range volumes {
		v, note := &volumes[i], ""
		if v.Throttled {
			note = "throttled"
		}
		tw.AppendRow([]any{v.Address, cli.Cut(w, v.Name, 24), cmp.Or(v.Owner, "-"),
			int64(v.ReadIOPS + 0.5), int64(v.WriteIOPS + 0.5),
			rateText(v.ReadBytesPerSecond), rateText(v.WriteBytesPerSecond),
			latencyText(v.ReadLatencyNs), latencyText(v.WriteLatencyNs), note})
	}
	tw.Render()
	if more := len(s.Volumes) - len(volumes); more > 0 {
		fmt.Fprintf(w, "+%d more\n", more)
	}
	if slices.ContainsFunc(volumes, func(v volumeLoad) bool { return v.limitsIOPS }) {
		fmt.Fprintln(w, "IOPS count frames; a QoS limit counts the frames of a large request as one.")
	}
}

func rateText(bytesPerSecond float64) string { return humanize.IBytes(uint64(bytesPerSecond)) + "/s" }

func latencyText(ns int64) string {
	if ns == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f ms", float64(ns)/1e6)
}
