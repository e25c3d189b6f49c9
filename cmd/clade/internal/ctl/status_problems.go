package ctl

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"clade/cluster/core/report"
	"clade/cmd/clade/internal/cli"
)

// printProblems says what is wrong, since when, what follows from it, and what to do.
func printProblems(w io.Writer, s *report.LocalStatus) {
	findings := s.Findings
	if len(findings) == 0 { // early releases report only problems
		findings = report.Findings(s.Problems)
	}
	for i := range findings {
		if i == statusProblemsMax && !findings[i].Urgent {
			fmt.Fprintf(w, "  and %d more: clade status --json\n", len(findings)-i)
			return
		}
		f := &findings[i]
		since := ""
		if f.AgeNs >= 1e9 {
			since = fmt.Sprintf(" (for %s)", cli.ShortDuration(f.AgeNs/1e6))
		}
		fmt.Fprintln(w, cli.Wrap("! "+f.What+since, "  ", cli.Columns))
		if f.Do != "" {
			fmt.Fprintln(w, cli.Wrap("  -> "+f.Do, "     ", cli.Columns))
		}
		for _, e := range f.Effects {
			fmt.Fprintln(w, cli.Wrap("  so "+e.What, "     ", cli.Columns))
			if e.Do != "" {
				fmt.Fprintln(w, cli.Wrap("     -> "+e.Do, "        ", cli.Columns))
			}
		}
	}
}

// printStops says which nodes may stop now.
func printStops(w io.Writer, s *report.LocalStatus) {
	var may []string
	var not []*report.NodeStatus
	for i := range s.Nodes {
		switch n := &s.Nodes[i]; {
		case n.Stop == nil:
		case n.Stop.May:
			may = append(may, n.Name)
		default:
			not = append(not, n)
		}
	}
	after := func(n *report.NodeStatus) string { return n.Stop.After }
	switch {
	case s.LeaderName == "" || len(s.Nodes) < 2 || len(may)+len(not) == 0, // nothing to choose from
		len(not) == 0 && s.Health == "down": // no volume is served that they could interrupt
		return
	case len(s.Machines) > 1 && len(may) > 0:
		printMachineStops(w, s)
		return
	case len(not) == 0 && len(s.Machines) == 1:
		fmt.Fprintln(w, "any one node may stop now, but not the machine that they all run on")
		return
	case len(not) == 0:
		fmt.Fprintln(w, "any one node may stop now")
		return
	case len(may) > 0:
		fmt.Fprintln(w, cli.Wrap("may stop now, one at a time: "+strings.Join(may, ", "), "  ", cli.Columns))
	case !slices.ContainsFunc(not, func(n *report.NodeStatus) bool { return after(n) != after(not[0]) }):
		until := "volumes would stop"
		if after(not[0]) != "" {
			until = "wait until " + after(not[0])
		}
		fmt.Fprintln(w, cli.Wrap("no node may stop now: "+until, "  ", cli.Columns))
		return
	}
	for _, n := range not[:min(len(not), statusProblemsMax)] {
		fmt.Fprintln(w, cli.Wrap(s.StopWarning(n), "  ", cli.Columns))
	}
}
