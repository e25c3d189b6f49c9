package report

import (
	"fmt"
	"slices"

	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// parityNotice suggests parity for the volumes without any, once the cluster can hold it. While
// a node is down, that node comes first.
func (s *Status) parityNotice(state *membership.State) {
	down := func(x NodeStatus) bool { return x.State != "up" }
	if slices.ContainsFunc(s.Nodes, down) {
		return
	}
	var bare []*VolumeStatus
	layout := ""
	for i, mv := range state.Volumes {
		v, l := &s.Volumes[i], mv.Data.Layout
		inUse := mv.Trash == nil && v.Health == "healthy"
		if l.M > 0 || v.NextLayout != "" || !inUse || !s.fitsParity(state, v, l.K) {
			continue
		}
		if len(bare) == 0 {
			layout = fmt.Sprintf("%d+1", l.K)
		}
		bare = append(bare, v)
	}
	if len(bare) == 0 {
		return
	}
	do := "to add parity online: " + refusal.Command("volume", "migrate", bare[0].Address, "--layout", layout)
	if len(bare) > 1 {
		do += ", and likewise for the others"
	}
	s.choice("no-parity", do, "a disk failure would lose data of %s, although there are enough nodes for parity",
		addresses(bare))
}

// fitsParity reports whether enough machines hold, or have free space for, one shard each.
func (s *Status) fitsParity(state *membership.State, v *VolumeStatus, dataShards int) bool {
	machineOf := func(node raid.NodeID) raid.NodeID {
		if len(s.Machines) > 1 {
			return membership.Machines(state.Nodes).With(node)[0]
		}
		return node
	}
	freeMiB := map[raid.NodeID]uint64{} // by machine; only counted
	for i := range s.Disks {
		d := &s.Disks[i]
		if d.State != "ok" || d.Emptying || d.NeedsRack || (v.ClassNamed && d.Class != v.Class) {
			continue
		}
		freeMiB[machineOf(d.Node)] += d.FreeMiB
	}
	shardMiB := v.AllocatedBytes >> 20 / uint64(dataShards)
	for _, id := range v.InSync[:min(len(v.InSync), dataShards)] {
		freeMiB[machineOf(state.Disk(id).Node)] += shardMiB
	}
	fit := 0
	for _, mib := range freeMiB {
		if mib >= shardMiB {
			fit++
		}
	}
	return fit > dataShards
}
