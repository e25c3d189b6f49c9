package plan

import (
	"fmt"
	"slices"

	"clade/membership"
	"clade/membership/placement"
	"clade/raid"
)

// NoLayoutError says why a new volume cannot get the default layout now, and what to do about it.
type NoLayoutError struct{ What, Next string }

func (e *NoLayoutError) Error() string { return e.What + "; " + e.Next }

func (*NoLayoutError) Unwrap() error { return membership.ErrTooFewDomains }

// layoutChoice chooses default layouts. A volume keeps its layout, so nodes and disks that are down
// or drained count too: the volume may start degraded. If it could not be placed or served at all,
// it is refused rather than given a weaker layout.
type layoutChoice struct {
	state  *membership.State
	health DiskHealth
	racks  bool // prefer a layout that survives the loss of a rack
}

// layoutDisks are the disks that count for a default layout.
type layoutDisks struct {
	all       membership.Space
	placeable membership.Space // they can be assigned shards, although their node may be down
	available membership.Space // they can also be written now
	drained   membership.Space
}

func (x layoutChoice) disks(only raid.DiskSet) (out layoutDisks) {
	for i, place := range x.state.Space() {
		d := &x.state.Disks[i]
		excluded := len(only) > 0 && !only.Has(d.ID)
		if excluded || x.state.Blocked(d, membership.DiskEvacuating|membership.NodeRetiring|membership.NodeNeedsRack) {
			continue
		}
		out.all = append(out.all, place)
		switch {
		case d.State != membership.DiskOK || x.health.Missing.Has(d.ID):
		case x.state.Blocked(d, membership.NodeDraining):
			out.drained = append(out.drained, place)
		case x.health.Working.Has(d.ID):
			out.available = append(out.available, place)
			fallthrough
		default:
			out.placeable = append(out.placeable, place)
		}
	}
	return out
}

// domains returns the failure domain whose number decides the layout, and the one that the command
// must name because Apply would not choose it: the node on one machine, and the disk on one node.
func (x layoutChoice) domains(all membership.Space, asked membership.FailureDomain) (
	counted, named membership.FailureDomain) {
	nodes := placement.ByNode.Count(all)
	machines := placement.ByMachine.Count(all)
	otherMachines := slices.ContainsFunc(x.state.Nodes, func(n membership.Node) bool {
		return membership.Machines(x.state.Nodes).Of(n.ID) != all[0].Machine
	})
	switch {
	case nodes == 1 && len(all) > 1:
		return membership.DomainDisk, membership.DomainDisk
	case asked == membership.DomainRack && placement.ByRack.Count(all) > 1:
		return membership.DomainRack, ""
	case (asked == "" || asked.SpansMachines()) && machines > 1:
		return membership.DomainMachine, ""
	case nodes > 1 && machines == 1 && otherMachines:
		return membership.DomainNode, membership.DomainNode
	}
	return membership.DomainNode, ""
}

// on returns the default layout on some disks, or on all if only is empty, and the failure domain
// that the command must name, if any. asked is the one that the operator has named, if any.
func (x layoutChoice) on(only raid.DiskSet, asked membership.FailureDomain) (
	raid.Layout, membership.FailureDomain, error) {
	disks := x.disks(only)
	if len(disks.available) == 0 && len(disks.drained) > 0 {
		return raid.Layout{}, "", &NoLayoutError{"all nodes with a working disk are drained",
			"end the maintenance of a node: clade drain NODE --undo"}
	}
	if len(disks.available) == 0 {
		return raid.Layout{}, "", &NoLayoutError{"no disk is available for a new volume",
			"add one with clade disk add PATH, or see in clade status why the others are not in use"}
	}
	counted, domain := x.domains(disks.all, asked)
	count := counted.Kind().Count
	if counted != membership.DomainDisk {
		disks.placeable = append(disks.placeable, disks.drained...)
	}
	possible := func(l raid.Layout) bool { return count(disks.available) >= l.K && count(disks.placeable) >= l.Width() }
	survivingRack := func(space membership.Space) (raid.Layout, bool) {
		l, ok := space.RackLayout(counted)
		return l, ok && x.racks && severalRacksNamed(x.state) && possible(l)
	}
	if l, ok := survivingRack(disks.all); ok {
		return l, domain, nil
	}
	layout := membership.DefaultLayout(count(disks.all))
	if !possible(layout) {
		if counted == membership.DomainMachine && count(disks.all) == placement.ByNode.Count(disks.all) {
			counted = membership.DomainNode // status lists no machines if each has one node
		}
		return raid.Layout{}, "", tooFewFor(layout, counted, count(disks.available))
	}
	// A failed disk may rule out 2+2 on two racks. 1+1 then survives a rack, and 2+1 does not.
	if l, ok := survivingRack(disks.placeable); ok && l.M >= layout.M {
		return l, domain, nil
	}
	return layout, domain, nil
}

func severalRacksNamed(s *membership.State) bool {
	var nodes []raid.NodeID
	for i := range s.Nodes {
		nodes = append(nodes, s.Nodes[i].ID)
	}
	return membership.Racks(s.Nodes).CountNamed(nodes) > 1
}

func tooFewFor(layout raid.Layout, domain membership.FailureDomain, usable int) error {
	weaker := membership.DefaultLayout(usable)
	next := "wait until they are back (see clade status), or choose a narrower layout with --layout " + weaker.Shards()
	if weaker.M == 0 {
		next += " (no redundancy)"
	}
	return &NoLayoutError{Next: next, What: fmt.Sprintf(
		"the default layout %s needs %d %ss, but only %d can take data now: the rest are down or drained",
		layout.Shards(), layout.Width(), domain, usable)}
}
