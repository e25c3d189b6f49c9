package report

import (
	"fmt"

	"clade/cluster/refusal"
	"clade/membership"
	"clade/membership/placement"
	"clade/raid"
)

// ChooseLayout returns the default layout, and the failure domain if that is not the default: on a
// single machine it is the node, on a single node the disk. If on is not empty, only its disks
// count. A volume keeps its layout, so nodes and disks that are down or drained count too. While a
// node is down, the volume may start degraded, and it may have as many shards on drained nodes as
// it has parity. If it could not be placed or served, ChooseLayout refuses rather than choose a
// weaker layout. asked is the failure domain that the operator has named, if any.
func ChooseLayout(s *Status, on raid.DiskSet, asked membership.FailureDomain) (
	raid.Layout, membership.FailureDomain, error) {
	var all, available, placeable, drained []*DiskStatus
	for i := range s.Disks {
		d := &s.Disks[i]
		if d.Emptying || d.NeedsRack || len(on) > 0 && !on.Has(d.ID) {
			continue
		}
		all = append(all, d)
		n := s.Node(d.Node)
		switch {
		case d.State != "ok" && d.State != "unreachable":
		case n != nil && n.Draining:
			drained = append(drained, d)
		case d.State == "ok":
			available, placeable = append(available, d), append(placeable, d)
		default:
			placeable = append(placeable, d)
		}
	}
	if len(available) == 0 && len(drained) > 0 {
		return raid.Layout{}, "", refuseTooFew("end the maintenance of a node: clade drain NODE --undo",
			"all nodes with a working disk are drained")
	}
	if len(available) == 0 {
		return raid.Layout{}, "", refuseTooFew(
			"add one with clade disk add PATH, or see in clade status why the others are not in use",
			"no disk is available for a new volume")
	}
	countBy, domain := membership.DomainNode, membership.FailureDomain("")
	nodes, machines := countDomains(s, all, membership.DomainNode), countDomains(s, all, membership.DomainMachine)
	switch {
	case nodes == 1 && len(all) > 1:
		countBy, domain = membership.DomainDisk, membership.DomainDisk
	case asked == membership.DomainRack && countDomains(s, all, asked) > 1:
		countBy = asked
	case (asked == "" || asked.SpansMachines()) && machines > 1:
		countBy = membership.DomainMachine
	case nodes > 1 && machines == 1 && len(s.Machines) > 1:
		domain = membership.DomainNode
	}
	layout := membership.DefaultLayout(countDomains(s, all, countBy))
	usable := countDomains(s, available, countBy)
	if membership.CapDrainedPlacement.At(s.FeatureLevel) && countBy != membership.DomainDisk {
		placeable = append(placeable, drained...)
	}
	possible := func(l raid.Layout) bool { return usable >= l.K && countDomains(s, placeable, countBy) >= l.Width() }
	survivor := func(disks []*DiskStatus) (raid.Layout, bool) {
		l, ok := locate(s, disks).RackLayout(countBy)
		return l, ok && len(s.Racks.Names()) > 1 && possible(l)
	}
	if l, ok := survivor(all); ok {
		return l, domain, nil
	}
	if possible(layout) {
		// A failed disk may rule out 2+2 on two racks. 1+1 then survives a rack, and 2+1 does not.
		if l, ok := survivor(placeable); ok && l.M >= layout.M {
			return l, domain, nil
		}
		return layout, domain, nil
	}
	weaker := membership.DefaultLayout(usable)
	next := fmt.Sprintf("wait until they are back (see clade status), or choose a narrower layout "+
		"with --layout %d+%d", weaker.K, weaker.M)
	if weaker.M == 0 {
		next += " (no redundancy)"
	}
	return raid.Layout{}, "", refuseTooFew(next,
		"the default layout %d+%d needs %d %ss, but only %d can take data now: the rest are down or drained",
		layout.K, layout.M, layout.Width(), countBy, usable)
}

// locate returns where the disks are. Without a list of machines, each node has its own.
func locate(s *Status, disks []*DiskStatus) (out membership.Space) {
	for _, d := range disks {
		x := placement.Disk{ID: d.ID, Node: d.Node, Machine: d.Node}
		if m := s.MachineOf(d.Node); m != nil {
			x.Machine = m.Nodes[0]
		}
		if r := s.Racks.Of(d.Node); r != nil {
			x.Rack = r.Nodes[0]
		}
		out = append(out, x)
	}
	return out
}

// countDomains counts the failure domains that the disks belong to.
func countDomains(s *Status, disks []*DiskStatus, domain membership.FailureDomain) int {
	seen := map[any]bool{}
	for _, d := range disks {
		switch domain {
		case membership.DomainRack:
			seen[s.Racks.Of(d.Node)] = true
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

func refuseTooFew(next, format string, args ...any) error {
	return refusal.WithCode(refusal.TooFewNodes, refusal.New(next, format, args...))
}
