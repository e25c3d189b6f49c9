package core

import (
	"clade/cluster/core/wire"
	"clade/raid/rule"
)

// violationsReported bounds the violations in a heartbeat. The node's log has all of them.
const violationsReported = 4

// violation returns the violated invariant that has silenced the volume's owner, or nil.
func (v *volume) violation() *rule.Violation { return v.Owner.Guard().Violation() }

// stopVolume discards the owner and the block map of a volume that has violated an invariant. This
// node keeps the volume until a handoff or a restart, and serves only reads: an automatic failover
// would repeat the same work on the same data.
func (n *Node) stopVolume(v *volume) {
	why := v.violation().Error()
	v.Stops.Violations = append(v.Stops.Violations, v.violation())
	v.Stops.LastNs = n.now
	n.front.Drop(v.Volume)
	cfg := n.opt.Owner
	cfg.Scrub = n.book.scrubbed(v.ID, v.Epoch, v.scrubbed)
	n.front.Take(v.Volume, cfg)
	v.Owner.Halt(why)
	v.withheld = withheld{}
	n.front.FollowHandoff(v.Volume)
	n.nvme.followVolume(v, n.lease.Term())
}

const (
	// reloadAfterNs lets the leader hear of the stop, so that it gives the next epoch to this node.
	reloadAfterNs = second
	reloadsMax    = 2 // the second reload does without resyncs, migrations and scrubs
)

// reloadStopped ends the epoch of a stopped volume. Only a takeover can find out which of its last
// writes have committed. A volume that has stopped during a takeover would stop there again.
func (v *volume) reloadStopped(nowNs int64) {
	if v.Owner.Halted() && v.Conf.Data.Active && len(v.Stops.Violations) <= reloadsMax &&
		nowNs-v.Stops.LastNs >= reloadAfterNs {
		v.Owner.Release(nowNs)
	}
}

// stoppedBy returns the violations for which this node keeps the volume, also between two owners.
func (v *volume) stoppedBy() []*rule.Violation {
	switch {
	case v.Owner != nil:
		return v.Owner.Guard().Earlier
	case v.Conf.Data.Epoch == v.Epoch:
		return v.Stops.Violations
	}
	return nil
}

// reportStop reports a stopped volume as suspended.
func (v *volume) reportStop(r *wire.VolumeReport) {
	if len(v.stoppedBy()) == 0 {
		return
	}
	r.Halted = true
	if r.Suspended != "" {
		return
	}
	r.Suspended = v.stoppedBy()[0].Error()
	if v.OpenEpoch() != 0 {
		r.Suspended += "; it is read-only"
	}
}
