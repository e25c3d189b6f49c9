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

// complete reports whether all nodes and disks can be used.
func (st *Status) complete() bool {
	diskAway := func(d report.DiskStatus) bool { return d.State == "missing" || d.State == "unreachable" }
	nodeAway := func(n report.NodeStatus) bool { return n.State != "up" }
	return !slices.ContainsFunc(st.Cluster.Nodes, nodeAway) && !slices.ContainsFunc(st.Cluster.Disks, diskAway)
}

// settled reports whether the cluster is complete, or what is wrong has been so for a while. A node
// that has just started knows only some disks, and a volume keeps its layout.
func (st *Status) settled() bool {
	if st.complete() {
		return st.Cluster.Leader != 0
	}
	return !slices.ContainsFunc(st.Cluster.Problems, func(p report.Problem) bool {
		return st.NowMs-st.SinceMs[p.Key] < startup.Milliseconds()
	})
}

func noRoom(next, format string, args ...any) error {
	return refusal.WithCode(refusal.NoRoom, refusal.New(next, format, args...))
}
