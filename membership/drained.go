package membership

import (
	"fmt"

	"clade/raid"
)

// chooseFrom makes the eligible ones among some disks the candidates of an allocation. Drained
// nodes are avoided, but maintenance must not stop provisioning: if the other nodes are not enough,
// as few drained ones are added as it takes. These are about to be stopped, so there are never more
// of them than the layout tolerates.
func (a *allocation) chooseFrom(s *State, allowed raid.DiskSet) {
	space := s.Space()
	disks := allowed.And(s.Eligible(BlocksExtents))
	a.disks = space.Only(disks)
	if !s.Has(capDrainedPlacement) || a.domain == DomainDisk {
		return
	}
	usable := allowed.And(s.Eligible(BlocksExtents&^NodeDraining | NodeLeaving))
	for i, left := 0, a.layout.M; i < len(s.Nodes) && left > 0; i++ {
		if !s.Nodes[i].Draining {
			continue
		}
		more := usable.And(s.DisksOf(s.Nodes[i].ID))
		if len(more) > 0 && !a.possible(s) {
			disks, left = disks.Union(more), left-1
			a.disks = space.Only(disks)
		}
	}
}

// drainedAdvice completes the error of a placement if a node is drained for maintenance or needs a
// rack, and otherwise returns "".
func drainedAdvice(s *State) string {
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Draining && !n.Leaving && !n.Retires && len(s.DisksOf(n.ID)) > 0 {
			return fmt.Sprintf("; node %s is drained, which limits the use of its disks (clade drain %[1]s --undo)",
				n.Name)
		}
	}
	return Racks(s.Nodes).MissingAdvice()
}
