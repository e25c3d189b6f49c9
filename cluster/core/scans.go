package core

import (
	"slices"

	"clade/cluster/core/report"
	"clade/membership"
)

// scans has the times at which a node next looks at all volumes, for a change of the cluster
// metadata that no request of an operator asks for. A lost proposal is repeated by the next scan.
type scans struct{ poolsNs, usesNs int64 }

const (
	// scanProposalsMax bounds the proposals of one scan: a rule may select thousands of volumes.
	scanProposalsMax = 32
	firstUsesNs      = 250 * ms
)

func (x *scans) step(n *Node) {
	if n.now >= x.poolsNs {
		x.poolsNs = n.now + poolAgainNs
		planFirstPools(n)
	}
	if n.now >= x.usesNs {
		x.usesNs = n.now + firstUsesNs
		recordFirstUses(n)
	}
}

// planFirstPools gives a pool to the thick volumes here that a snapshot rule selects. They cannot
// follow a schedule without one.
func planFirstPools(n *Node) {
	s, proposed := n.group.State(), 0
	if len(s.Groups.Rules) == 0 {
		return
	}
	for _, v := range n.vols {
		c := v.Conf
		if c.Pool != nil || c.Growth != nil || !v.Serving() || v.ReadOnly() || proposed == scanProposalsMax ||
			s.VolumeSchedule(c, membership.SetSchedule{}) == (membership.SetSchedule{}) {
			continue
		}
		if planFirstPart(v, s, n.reach(), &n.ready) == nil { // status reports a lack of space
			proposed++
		}
	}
}

// recordFirstUses proposes membership.FirstUse for the volumes here whose host has connected over
// NVMe/TCP, or has sent I/O over AoE.
func recordFirstUses(n *Node) {
	proposed := 0
	for _, v := range n.vols {
		access := &v.Conf.Access
		if !access.Unused || len(access.Hosts) == 0 || !v.Serving() || proposed == scanProposalsMax {
			continue
		}
		connected := slices.Contains(n.book.own.controllers.byVolume[v.ID], access.Hosts[0].Name)
		ofHost := func(c report.ClientStatus) bool { return !c.Former && access.Admits(c.MAC) }
		if connected || slices.ContainsFunc(n.front.Clients.Of(n.now, v.Volume), ofHost) {
			_, _ = n.ready.proposeUnordered(&membership.FirstUse{Vol: v.ID})
			proposed++
		}
	}
}
