package core

import "clade/raid/rule"

// violationsReported bounds the violations in a heartbeat. The node's log has all of them.
const violationsReported = 4

// violation returns the violated invariant that has silenced the volume's owner, or nil.
func (v *volume) violation() *rule.Violation { return v.Owner.Guard().Violation() }

// stopVolume discards the owner and the block map of a volume that has violated an invariant. This
// node keeps the volume without serving it, until a handoff or a restart: an automatic failover
// would repeat the same work on the same data.
func (n *Node) stopVolume(v *volume) {
	why := v.violation().Error()
	n.front.Drop(v.Volume)
	cfg := n.opt.Owner
	cfg.Scrub = n.book.scrubbed(v.ID, v.Epoch, v.scrubbed)
	n.front.Take(v.Volume, cfg)
	v.Owner.Halt(why)
	v.withheld = withheld{}
	n.front.FollowHandoff(v.Volume)
	n.nvme.followVolume(v, n.lease.Term())
}
