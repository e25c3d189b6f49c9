package core

import (
	"cmp"
	"slices"

	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// The leader deletes volumes, for operators and when their trash period has ended. It has the owner
// release the volume, and keeps it without an owner until Delete has applied (A.1 Delete's guard).
// The state machine then decides whether the volume goes to the trash. If so, it gets an owner
// again, who keeps it redundant.

// deletion keeps a volume from getting an owner until it is deleted.
type deletion struct {
	vol   raid.VolumeID
	mode  membership.DeleteMode
	until int64
}

// isDeleting reports whether a volume is kept without an owner so that it can be deleted.
func (l *leaderDuty) isDeleting(nowNs int64, id raid.VolumeID) bool {
	return slices.ContainsFunc(l.deleting, func(d deletion) bool { return d.vol == id && nowNs <= d.until })
}

// forgetDeletions drops the deletions that have timed out, have taken effect, or no longer can.
func (l *leaderDuty) forgetDeletions(nowNs int64, s *membership.State) {
	l.deleting = slices.DeleteFunc(l.deleting, func(d deletion) bool {
		c := membership.Delete{Vol: d.vol, Mode: d.mode}
		return nowNs > d.until || s.Volume(d.vol) == nil || cmp.Or(c.CheckMode(s), c.CheckProtection(s)) != nil
	})
}

// deleteVolume executes an operator's request at the leader, or forwards it.
func (n *Node) deleteVolume(a adminOpen, lead raid.NodeID) {
	s := n.group.State()
	if lead != n.opt.ID {
		if a.req.From == n.opt.ID {
			n.peers.control(s, lead, &wire.PeerMessage{Admin: &a.req})
		}
		return
	}
	mv := s.Volume(a.req.Vol)
	c := &membership.Delete{Vol: a.req.Vol, Mode: a.req.DeleteMode}
	trashedMeanwhile := mv != nil && mv.Trash != nil && c.Mode == membership.DeleteNormally && len(a.ids) > 0
	if mv == nil || trashedMeanwhile {
		out := wire.AdminReply{Volume: a.req.Vol}
		if len(a.ids) == 0 {
			out = wire.Failed(errVolumeGone)
		}
		n.adminEnd(a.req, out)
		return
	}
	// Delete checks this too, but only after the owner has released the volume.
	err := cmp.Or(membership.FitsLevel(c, s.FeatureLevel), c.CheckMode(s), c.CheckProtection(s))
	if !a.req.DryRun || !a.req.AfterClones {
		err = cmp.Or(err, c.CheckClones(s))
	}
	err = cmp.Or(err, c.CheckGroups(s))
	if err != nil {
		n.leader.deleting = slices.DeleteFunc(n.leader.deleting,
			func(d deletion) bool { return d.vol == c.Vol && d.mode == c.Mode })
		n.adminEnd(a.req, wire.Failed(err))
		return
	}
	if a.req.DryRun {
		n.adminEnd(a.req, wire.AdminReply{Volume: a.req.Vol})
		return
	}
	n.leader.beginDeletion(n.now, c)
	n.deletionStep(mv)
}

func (l *leaderDuty) beginDeletion(nowNs int64, c *membership.Delete) {
	if !l.isDeleting(nowNs, c.Vol) {
		l.deleting = append(l.deleting, deletion{vol: c.Vol, mode: c.Mode, until: nowNs + adminTimeoutNs})
	}
}

// deletionStep makes the owner release the volume, then proposes to delete it.
func (n *Node) deletionStep(mv *membership.Volume) {
	s, d := n.group.State(), mv.Data
	n.leader.forgetDeletions(n.now, s)
	i := slices.IndexFunc(n.leader.deleting, func(x deletion) bool { return x.vol == d.ID })
	if i < 0 {
		return
	}
	if s.OwnerLives(d) {
		m := wire.ReleaseVolume{Vol: d.ID, Epoch: d.Epoch}
		if d.Owner == n.opt.ID {
			n.vols.release(n.now, m)
		} else {
			n.peers.control(s, d.Owner, &wire.PeerMessage{ReleaseVolume: &m})
		}
		return
	}
	c := &membership.Delete{Vol: d.ID, Epoch: d.Epoch, Ver: d.Ver, Mode: n.leader.deleting[i].mode}
	if c.Trashes(s) {
		c.TimeMs = n.ClusterTimeMs(n.now)
	}
	id, err := n.ready.propose(c)
	if err != nil {
		return
	}
	for i := range n.admin.open {
		a := &n.admin.open[i]
		if a.req.Kind == "delete" && !a.req.DryRun && a.req.Vol == d.ID && a.req.DeleteMode == c.Mode {
			a.ids = append(a.ids, id)
		}
	}
}

// expiriesMax bounds the volumes that leave the trash simultaneously, so that the expiry of
// thousands does not delay the leader.
const expiriesMax = 32

// datedDeletion identifies one stay of a volume in the trash.
type datedDeletion struct {
	vol     raid.VolumeID
	sinceMs int64
}

// trashStep is the leader's look at the trash, once a second. A volume whose period has ended stays
// while a clone or a group snapshot needs it.
func trashStep(n *Node) {
	s := n.group.State()
	if n.now < n.leader.trashNs || !s.Has(membership.CapTrash) {
		return
	}
	n.leader.trashNs = n.now + second
	n.leader.forgetDeletions(n.now, s)
	clock := n.Clock(n.now)
	seenNs := n.leader.earlyTrashNs
	n.leader.earlyTrashNs = map[datedDeletion]int64{}
	for _, v := range slices.Clone(s.Volumes) {
		t := v.Trash
		c := &membership.Delete{Vol: v.ID(), Mode: membership.DeleteExpired}
		passed := t != nil && clock.Passed(t.SinceMs, t.Seconds*1000)
		if t != nil && clock.NowMs != 0 && t.SinceMs > clock.NowMs {
			// The clocks were wrong then, or are now. Waiting out the period suits both.
			id := datedDeletion{v.ID(), t.SinceMs}
			sinceNs := cmp.Or(seenNs[id], n.now)
			n.leader.earlyTrashNs[id], passed = sinceNs, n.now-sinceNs > t.Seconds*second
		}
		switch {
		case t == nil || clock.NowMs == 0 || v.Resting():
		case len(n.leader.deleting) >= expiriesMax && !n.leader.isDeleting(n.now, v.ID()):
		case t.SinceMs == 0:
			n.ready.proposeRepeated(&membership.StartTrashPeriod{Vol: v.ID(), Ver: v.Data.Ver, TimeMs: clock.NowMs})
		case passed && c.CheckClones(s) == nil && c.CheckGroups(s) == nil:
			n.leader.beginDeletion(n.now, c)
			n.deletionStep(v)
		}
	}
}

// allowedInTrash reports whether a volume in the trash takes a request about its snapshots. An
// operator may read from it and free its space, but must undelete it for anything else.
func allowedInTrash(q *wire.SnapshotRequest) bool {
	switch q.Op {
	case wire.SnapshotList, wire.SnapshotDelete, wire.SnapshotHide, wire.SnapshotAbort, wire.SnapshotFlatten:
		return true
	case wire.SnapshotTransfer:
		return q.Transfer.Step == wire.StepChanges || q.Transfer.Step == wire.StepRead
	case wire.SnapshotReplicate:
		return q.Replication.Op == replication.OpView || q.Replication.Op == replication.OpStop
	}
	return false
}
