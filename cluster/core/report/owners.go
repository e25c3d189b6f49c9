package report

import (
	"slices"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// MayBeOwnedBy reports whether a node is up, and the volume's hosts could use the volume there.
func (v *VolumeStatus) MayBeOwnedBy(n *NodeStatus) bool {
	if v.PossibleOwners != nil {
		return slices.Contains(v.PossibleOwners, n.ID)
	}
	return n.State == "up" && !n.Witness && !n.Leaving && sanWorks(n.Paths)
}

func sanWorks(paths []wire.PathReport) bool {
	return slices.ContainsFunc(paths, func(p wire.PathReport) bool { return p.Carrier && p.MTUOK })
}

// possibleOwners returns VolumeStatus.PossibleOwners, by the planner's rule for handoffs.
func (w *View) possibleOwners(v *membership.Volume) []raid.NodeID {
	needed := plan.Needed(w.State, v)
	if needed == plan.AoE {
		return nil
	}
	var owner plan.Coverage
	all := make([]plan.Coverage, len(w.State.Nodes))
	for i := range w.State.Nodes {
		n := &w.State.Nodes[i]
		if w.nodeState(n) != "up" {
			continue
		}
		said := w.heard(n.ID).Said
		all[i].Transports = plan.Offered(n, sanWorks(said.Paths)) & needed
		all[i].Hosts = said.Sync.Controllers[v.ID()]
		if n.ID == v.Data.Owner {
			owner = all[i]
		}
	}
	required := plan.Required(owner, all)
	owners := []raid.NodeID{}
	for i, c := range all {
		n := &w.State.Nodes[i]
		if w.nodeState(n) == "up" && !n.Witness && !n.Leaving && c.Transports.Serves(needed) && c.Includes(required) {
			owners = append(owners, n.ID)
		}
	}
	return owners
}
