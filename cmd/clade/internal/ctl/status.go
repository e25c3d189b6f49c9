package ctl

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"clade/cluster/admin/service"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/poll"
	"clade/cluster/timetext"
	"clade/cmd/clade/internal/cli"
)

const (
	statusProblemsMax = 6
	statusRowsMax     = 10
	watchEvery        = time.Second
	clearScreen       = "\x1b[H\x1b[2J"
)

// NewStatusCommand returns 'clade status'.
func NewStatusCommand() *cobra.Command {
	env := newCommandEnv()
	var watch, events bool
	var goal statusGoal
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the health of the cluster, its problems, and what to do about them",
		Long: `Show the health of the cluster, its problems, and what to do about them.

Exit codes: 0 healthy, 3 the node does not answer, 4 degraded or down. With --may-stop,
0 means that stopping the node interrupts no volume. A wait that times out has the exit
code of its last check.`,
		Example: `  clade status --wait --nodes 3 --timeout 5m
  clade status --wait --may-stop n2 && ssh n2 systemctl restart clade`,
		Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if watch {
				return watchStatus(cmd, env)
			}
			s, missed := goal.await(cmd, env)
			if s == nil {
				return missed
			}
			if err := env.out.print(cmd, s, func(w io.Writer) {
				printStatus(w, s, events)
				printFilling(w, s)
				printMoves(w, s)
			}); err != nil {
				return err
			}
			return missed
		},
	}
	env.addFlags(cmd)
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "refresh every second, with the resync rate, until interrupted")
	cmd.Flags().BoolVar(&events, "events", false, "also show the latest events; clade events has them all")
	goal.addFlags(cmd)
	return cmd
}

// watchStatus repaints the status until interrupted.
func watchStatus(cmd *cobra.Command, env *commandEnv) error {
	ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt)
	defer stop()
	w := cmd.OutOrStdout()
	rates := resyncRates{}
	for {
		s, err := env.node.Status(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if env.out.json {
			if err != nil {
				return err
			}
			if err := env.out.print(cmd, s, nil); err != nil {
				return err
			}
		} else {
			var b strings.Builder
			if err != nil {
				fmt.Fprintf(&b, "%v\n", err)
			} else {
				printStatus(&b, s, false)
				rates.print(&b, s)
				printMoves(&b, s)
			}
			if cli.IsTerminal(w) {
				fmt.Fprint(w, clearScreen)
			}
			fmt.Fprint(w, b.String())
		}
		if !poll.Sleep(ctx, watchEvery) {
			return nil
		}
	}
}

// resyncRates remembers where each resync began to be watched, for its estimate.
type resyncRates map[string]resyncMark

type resyncMark struct {
	done int
	atMs int64
}

// print shows a bar and the time left for each resync.
func (r resyncRates) print(w io.Writer, s *report.LocalStatus) {
	for _, v := range s.Volumes {
		for _, x := range v.Resync {
			if x.Scanning {
				fmt.Fprintf(w, "resync of disk %d, %s  %s\n", x.Disk, v.Address, x.Text())
				continue
			}
			key := fmt.Sprintf("%s/%d", v.Address, x.Disk)
			m, ok := r[key]
			if !ok || x.Done < m.done {
				m = resyncMark{x.Done, s.NowMs}
				r[key] = m
			}
			fmt.Fprintf(w, "resync of disk %d, %s  %s %s\n", x.Disk, v.Address, bar(x.Done, x.Total, 30), timeLeft(m, x.Done, x.Total, s.NowMs))
		}
	}
}

// printFilling shows how far the disks have come that lack data. The node has measured their rate.
func printFilling(w io.Writer, s *report.LocalStatus) {
	for i, f := range s.Filling {
		left := ""
		if f.LeftNs != 0 {
			left = fmt.Sprintf(", %s left", cli.ShortDuration(f.LeftNs/1e6))
		}
		if i == 0 {
			fmt.Fprintln(w)
		}
		fmt.Fprintf(w, "disk %d is being resynced: %d of %d MiB%s\n", f.Disk, f.DoneMiB, f.TotalMiB, left)
	}
}

func bar(done, total, width int) string {
	full := 0
	if total > 0 {
		full = min(width, done*width/total)
	}
	return fmt.Sprintf("[%s%s] %d/%d MiB", strings.Repeat("#", full), strings.Repeat(".", width-full), done, total)
}

func timeLeft(m resyncMark, done, total int, nowMs int64) string {
	spent := nowMs - m.atMs
	if done <= m.done || spent <= 0 {
		return ""
	}
	rate := float64(done-m.done) / float64(spent) // MiB per ms
	left := time.Duration(float64(total-done)/rate) * time.Millisecond
	return fmt.Sprintf("%.0f MiB/s, %s left", rate*1000, left.Round(time.Second))
}

// printStatus writes what fits a screen.
func printStatus(w io.Writer, s *report.LocalStatus, events bool) {
	leader := "none"
	if s.LeaderName != "" {
		leader = s.LeaderName
	}
	fmt.Fprintf(w, "cluster %s, %s: %s\n", s.Name, shelvesText(s.Shelf, s.Shelves), strings.ToUpper(s.Health))
	fmt.Fprintf(w, "leader %s; this node %s\n", leader, lease(s.LeaseValid))
	if s.Page != "" {
		fmt.Fprintf(w, "web UI, on this machine: %s\n", s.Page)
	}
	printStops(w, s)
	printRackStops(w, s)
	printCapacity(w, s)
	if len(s.Problems) > 0 {
		fmt.Fprintln(w)
		printProblems(w, s)
	}
	for _, p := range s.Notices {
		fmt.Fprintln(w, cli.Wrap("note: "+p.What, "  ", cli.Columns))
		if p.Do != "" {
			fmt.Fprintln(w, cli.Wrap("  -> "+p.Do, "     ", cli.Columns))
		}
	}
	if len(s.Nodes) > 0 {
		fmt.Fprintln(w)
		printNodes(w, s, statusRowsMax)
	}
	if len(s.Volumes) > 0 {
		fmt.Fprintln(w)
		printVolumes(w, s)
		printGroupSummary(w, s.Groups)
		printReplicationSummary(w, service.Replications(s.Status))
	}
	if len(s.Nodes) > 0 && len(s.Disks) == 0 {
		fmt.Fprintln(w, "\nno disks yet: clade disk add PATH")
	} else if len(s.Volumes) == 0 && len(s.Disks) > 0 {
		fmt.Fprintln(w, "\nno volumes yet: clade volume create NAME --size 100GiB")
	}
	if !events {
		return
	}
	fmt.Fprintln(w)
	for _, e := range s.Events[max(0, len(s.Events)-20):] {
		fmt.Fprintf(w, "%s  %s: %s\n", timetext.Exact(time.UnixMilli(e.TimeMs)), e.Kind, e.Text)
	}
}

func lease(valid bool) string {
	if valid {
		return "may serve volumes (its lease is valid)"
	}
	return "cannot serve volumes now (it has no lease)"
}

func printNodes(w io.Writer, s *report.LocalStatus, rowsMax int) {
	tw := cli.PlainTable(w, "NODE", "STATE", "ADDRESS", "OWNS", "SAN", "NVME/TCP", "NOTE")
	tw.SetColumnConfigs([]table.ColumnConfig{
		{Name: "SAN", Hidden: !s.HasSAN()}, {Name: "NVME/TCP", Hidden: len(s.NVMeAddresses()) == 0}})
	for i, n := range s.Nodes {
		if rowsMax > 0 && i == rowsMax && len(s.Nodes) > rowsMax+1 {
			tw.AppendRow(table.Row{fmt.Sprintf("+%d more", len(s.Nodes)-i), "", "see clade node list"})
			break
		}
		name, addr := n.Name, n.Addr
		listeners := cmp.Or(strings.Join(n.NVMe, ","), "-")
		if rowsMax > 0 {
			name, addr = cli.Cut(w, name, 18), cli.Cut(w, addr, 22)
			listeners = cli.Cut(w, listeners, 22)
		}
		tw.AppendRow(table.Row{name, n.State, addr, n.Owns, sanText(n.Paths), listeners, nodeNote(s, &n)})
	}
	tw.Render()
	printMachines(w, s)
	printRacks(w, s)
}

func sanText(paths []wire.PathReport) string {
	if len(paths) == 0 {
		return "-"
	}
	good := 0
	for _, p := range paths {
		if p.Carrier && p.MTUOK {
			good++
		}
	}
	return fmt.Sprintf("%d/%d", good, len(paths))
}

func nodeNote(s *report.LocalStatus, n *report.NodeStatus) string {
	var notes []string
	if n.ID == s.Self {
		notes = append(notes, "this node")
	}
	if n.ID == s.Leader {
		notes = append(notes, "leader")
	}
	if n.Witness {
		notes = append(notes, "witness")
	}
	if n.Leaving {
		notes = append(notes, "leaving")
	} else if n.Retiring {
		notes = append(notes, "retiring")
	} else if n.Draining {
		notes = append(notes, "draining")
	}
	return strings.Join(notes, ", ")
}

// printVolumes prints the short table of the status.
func printVolumes(w io.Writer, s *report.LocalStatus) {
	head := []any{"VOLUME", "NAME", "SIZE", "LAYOUT", "HEALTH", "OWNER", "IN SYNC"}
	origins := originColumnOf(s.Volumes)
	tw := cli.PlainTable(w, append(head, origins.cell(nil)...)...)
	volumes := statusRows(s.Volumes)
	for i := range volumes {
		v := &volumes[i]
		row := table.Row{v.Address, cli.Cut(w, v.Name, 24), humanize.IBytes(v.SizeBytes), v.Layout, v.HealthText(),
			cli.Cut(w, cmp.Or(v.OwnerName, "-"), 20), inSyncCell(v)}
		tw.AppendRow(append(row, origins.cell(v)...))
	}
	if len(volumes) < len(s.Volumes) {
		tw.AppendRow(table.Row{fmt.Sprintf("+%d more", len(s.Volumes)-len(volumes)), "see clade volume list"})
	}
	tw.Render()
	if len(s.Volumes) > statusSummaryFrom {
		fmt.Fprintf(w, "%d volumes: %s\n", len(s.Volumes), healthCounts(s.Volumes))
	}
	printLimited(w, s)
}
