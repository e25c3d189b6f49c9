package core

import "clade/membership"

// firstPoolsMax bounds the proposals of one step: a new rule may select thousands of volumes.
const firstPoolsMax = 32

// firstPoolsStep gives a pool to the thick volumes here that a snapshot rule selects. They cannot
// follow a schedule without one, and no request of an operator reaches their owners.
func firstPoolsStep(n *Node) {
	s := n.group.State()
	if len(s.Groups.Rules) == 0 || n.now < n.reclaim.firstPoolsNs {
		return
	}
	n.reclaim.firstPoolsNs = n.now + poolAgainNs
	proposed := 0
	for _, v := range n.vols {
		c := v.Conf
		if c.Pool != nil || c.Growth != nil || !v.Serving() || v.ReadOnly() || proposed == firstPoolsMax ||
			s.VolumeSchedule(c, membership.SetSchedule{}) == (membership.SetSchedule{}) {
			continue
		}
		if planFirstPart(v, s, n.reach(), &n.ready) == nil { // status reports a lack of space
			proposed++
		}
	}
}
