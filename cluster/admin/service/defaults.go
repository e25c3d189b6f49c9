package service

import (
	"slices"
	"time"

	"clade/cluster/core/report"
	"clade/cluster/refusal"
)

const (
	// startup is how long a node that has just started takes to find the others and open its disks.
	startup    = 3 * time.Second
	settleWait = 10 * time.Second
)

// settled reports whether all nodes and disks can be used, or what is wrong has been so for a
// while. A node that has just started knows only some disks, and a volume keeps its layout.
func (st *Status) settled() bool {
	s := &st.Cluster
	diskAway := func(d report.DiskStatus) bool { return d.State == "missing" || d.State == "unreachable" }
	nodeAway := func(n report.NodeStatus) bool { return n.State != "up" }
	if !slices.ContainsFunc(s.Nodes, nodeAway) && !slices.ContainsFunc(s.Disks, diskAway) {
		return s.Leader != 0
	}
	return !slices.ContainsFunc(s.Problems, func(p report.Problem) bool {
		return st.NowMs-st.SinceMs[p.Key] < startup.Milliseconds()
	})
}

func noRoom(next, format string, args ...any) error {
	return refusal.WithCode(refusal.NoRoom, refusal.New(next, format, args...))
}
