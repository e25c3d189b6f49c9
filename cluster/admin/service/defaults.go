package service

import (
	"slices"
	"time"

	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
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

// FreeSlot returns the lowest free slot from 1 up.
func FreeSlot(s *report.Status) (int, error) {
	taken := map[membership.Slot]bool{}
	for i := range s.Volumes {
		taken[s.Volumes[i].Slot] = true
		for _, x := range s.Volumes[i].Shown {
			taken[x.Slot] = true
		}
	}
	for _, slot := range s.TakenSlots {
		taken[membership.Slot(slot)] = true
	}
	for slot := 1; slot <= membership.MaxSlot; slot++ {
		if !taken[membership.Slot(slot)] {
			return slot, nil
		}
	}
	return 0, noRoom("see clade volume list", "all slots from 1 to %d are taken", membership.MaxSlot)
}

func noRoom(next, format string, args ...any) error {
	return refusal.WithCode(refusal.NoRoom, refusal.New(next, format, args...))
}
