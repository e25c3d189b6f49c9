package report

import (
	"strings"

	"clade/cluster/refusal"
	"clade/membership"
)

// toleranceProblems reports the volumes that no longer tolerate the failure of a rack, whether a
// rebuild, an evacuation, a growth or a relabelling has crowded their shards.
func (r rackReport) toleranceProblems() {
	var space membership.Space
	for i := range r.out.Volumes {
		v := &r.out.Volumes[i]
		if v.InRack == nil || !v.InRack.Weakened {
			continue
		}
		if space == nil {
			space = r.state.Space()
		}
		do, sameDomain := r.spreadAdvice(space, []*VolumeStatus{v})
		if !sameDomain {
			do += ". To accept the risk: " + refusal.Command("volume", "domain", v.Address, string(v.Domain))
		}
		r.out.add(volumeKey(v.ID)+"-rack", do,
			"the failure of one rack would now stop volume %s: rack %s has %d shards of an extent (%s)",
			v.Title(), v.InRack.Rack, v.InRack.Shards, v.Layout).
			among("volumes no longer tolerate the failure of a rack", v.Address)
	}
}

// missingRackNotices asks for the racks of the nodes that have joined without one.
func (r rackReport) missingRackNotices() {
	for i := range r.state.Nodes {
		if n := &r.state.Nodes[i]; n.NeedsRack && !n.Leaving && !n.Retires {
			r.out.notice(NodeKey(n.ID)+"-rack", "name its rack (so far: "+strings.Join(r.out.Racks.Names(), ", ")+
				"): "+refusal.Command("node", "set", n.Name, "--rack", "NAME"),
				"node %s has no rack, so its disks get no shards", n.Name)
		}
	}
}
