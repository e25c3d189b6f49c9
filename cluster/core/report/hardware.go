package report

import "clade/membership"

// Hardware returns a state that has the nodes and disks of a status, and no volumes: each disk is
// as large as its free space. With it, clients plan new volumes for nodes too old to do that.
func (s *Status) Hardware() *membership.State {
	state := &membership.State{FeatureLevel: s.FeatureLevel}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		state.Nodes = append(state.Nodes, membership.Node{ID: n.ID, Name: n.Name, Held: n.State == "up",
			Draining: n.Draining, Leaving: n.Leaving, Retires: n.Retiring, Rack: n.Rack,
			Machine: membership.Machine{Name: n.Machine}})
	}
	for i := range s.Disks {
		d := &s.Disks[i]
		disk := membership.Disk{ID: d.ID, Node: d.Node, State: membership.DiskState(d.State), Class: d.Class,
			CapacityMiB: d.CapacityMiB - min(d.UsedMiB, d.CapacityMiB), Evacuating: d.Emptying}
		if d.State == "missing" || d.State == "unreachable" { // see DiskHealth
			disk.State = membership.DiskOK
		}
		state.Disks = append(state.Disks, disk)
	}
	return state
}
