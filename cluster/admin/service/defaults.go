package service

import (
	"fmt"
	"slices"
	"time"

	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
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
	taken := map[uint8]bool{}
	for i := range s.Volumes {
		taken[s.Volumes[i].Slot] = true
		for _, x := range s.Volumes[i].Shown {
			taken[x.Slot] = true
		}
	}
	for _, slot := range s.TakenSlots {
		taken[uint8(slot)] = true
	}
	for slot := 1; slot <= membership.MaxSlot; slot++ {
		if !taken[uint8(slot)] {
			return slot, nil
		}
	}
	return 0, noRoom("see clade volume list", "all slots from 1 to %d are taken", membership.MaxSlot)
}

// DefaultLayout returns the default layout, and the failure domain if that is not the default: on a
// single machine it is the node, on a single node the disk. If on is not empty, only its disks
// count. A volume keeps its layout, so nodes and disks that are down or drained count too. While a
// node is down, the volume may start degraded. If it could not be placed or served, DefaultLayout
// refuses rather than choose a weaker layout.
func DefaultLayout(s *report.Status, on raid.DiskSet, byMachine bool) (
	raid.Layout, membership.FailureDomain, error) {
	var all, available, placeable []*report.DiskStatus
	for i := range s.Disks {
		d := &s.Disks[i]
		if d.Emptying || len(on) > 0 && !on.Has(d.ID) {
			continue
		}
		all = append(all, d)
		if n := s.Node(d.Node); n != nil && n.Draining {
			continue
		}
		switch d.State {
		case "ok":
			available, placeable = append(available, d), append(placeable, d)
		case "unreachable":
			placeable = append(placeable, d)
		}
	}
	if len(available) == 0 {
		return raid.Layout{}, "", noRoom(
			"add one with clade disk add PATH, or see in clade status why the others are not in use",
			"no disk is available for a new volume")
	}
	countBy, domain := membership.DomainNode, membership.FailureDomain("")
	nodes, machines := domains(s, all, membership.DomainNode), domains(s, all, membership.DomainMachine)
	switch {
	case nodes == 1 && len(all) > 1:
		countBy, domain = membership.DomainDisk, membership.DomainDisk
	case byMachine && machines > 1:
		countBy = membership.DomainMachine
	case nodes > 1 && machines == 1 && len(s.Machines) > 1:
		domain = membership.DomainNode
	}
	layout, usable := report.DefaultLayout(domains(s, all, countBy)), domains(s, available, countBy)
	if usable >= layout.K && domains(s, placeable, countBy) >= layout.Width() {
		return layout, domain, nil
	}
	weaker := report.DefaultLayout(usable)
	next := fmt.Sprintf("wait until they are back (see clade status), or choose a narrower layout "+
		"with --layout %d+%d", weaker.K, weaker.M)
	if weaker.M == 0 {
		next += " (no redundancy)"
	}
	return raid.Layout{}, "", noRoom(next,
		"the default layout %d+%d needs %d %ss, but only %d can take data now: the rest are down or drained",
		layout.K, layout.M, layout.Width(), countBy, usable)
}

// domains counts the failure domains that the disks belong to.
func domains(s *report.Status, disks []*report.DiskStatus, domain membership.FailureDomain) int {
	seen := map[any]bool{}
	for _, d := range disks {
		switch domain {
		case membership.DomainMachine:
			seen[s.MachineOf(d.Node)] = true
		case membership.DomainNode:
			seen[d.Node] = true
		default:
			seen[d.ID] = true
		}
	}
	return len(seen)
}

func noRoom(next, format string, args ...any) error {
	return refusal.WithCode(refusal.NoRoom, refusal.New(next, format, args...))
}
