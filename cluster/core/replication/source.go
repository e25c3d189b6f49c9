package replication

import (
	"fmt"
	"slices"

	"clade/raid/blockmap"
)

// A source is a primary, or a demoted one whose final point may not have arrived yet. It holds at
// most three points (R10). The replica pulls only the offered one, which therefore stays until the
// replica reports that it has it. The next one can be replaced freely.

// offer acts on the view of a replica that pulls from this volume.
func (c *Call) offer(peer *View) {
	l := &c.edit.Link
	c.acknowledge(peer.Current)
	// A resync makes the replica's last point its base. A repair needs a newer point (R24).
	if peer.Resync && peer.Damaged {
		c.acknowledge(peer.Base.ID)
	}
	c.noteRecorded(peer)
	known := func(point ID) bool { return point == none || l.Names(point) }
	l.WentBack = l.WentBack && (!known(peer.Current) || !known(peer.Incoming))
	if mine := c.view(); !known(peer.Current) && !peer.Resync && !rejoins(peer, &mine) {
		// The view may only have been overtaken by a later one. The replica knows for sure.
		if peer.State == NeedsResync {
			c.setState(NeedsResync)
		} else if l.Role == Primary && State(l.State) == SplitBrain {
			c.setState(Running)
		}
		return
	}
	if l.Offered != none && l.Offered != l.Current && l.Offered != peer.Incoming && c.useless(l.Offered, peer) {
		l.Offered, l.Next = l.Next, none
	}
	switch {
	case peer.SizeBytes > c.SizeBytes:
		c.setState(PrimarySmaller)
		l.SizeBytes = peer.SizeBytes
	case offersUnreadable(l) && l.Next == none:
		c.setState(PointUnreadable)
	case l.Role == Replica:
		c.setState(NoPrimary)
	default:
		if c.setState(Running); peer.NeedsRepair() {
			c.setState(ReplicaDamaged)
		} else if peer.State.stalls() {
			c.setState(PeerStalled)
		}
		switch {
		case l.Offered != none:
		case l.Group.Joining && l.Base == none: // its first transfer is not part of a set (G22)
			c.refresh(false)
		case grouped(l):
			c.voted = c.vote(peer)
		default:
			c.refresh(c.sharesBase(peer))
		}
	}
}

// acknowledge releases the points that are older than the one that the replica has.
func (c *Call) acknowledge(point ID) {
	l := &c.edit.Link
	switch point {
	case none:
		return
	case l.Offered:
		l.Hints.Previous, l.Base, l.Offered, l.Next = l.Base, point, l.Next, none
	case l.Next: // this side was restored from a backup
		l.Hints.Previous, l.Base, l.Offered, l.Next = l.Base, point, none, none
	default:
		return
	}
	if s := find(c.has, point); s != nil && !grouped(l) {
		l.SyncedMs = s.TimeMs
	}
}

// useless reports whether a point will never arrive: it was deleted for space, it cannot be read,
// it was salvaged, or the replica refuses it. A replica refuses a point that is too small, and one
// that it has passed, which only a primary that went back can offer.
func (c *Call) useless(point ID, peer *View) bool {
	s := find(c.has, point)
	if s == nil || s.Salvaged() || c.replacesUnreadable() {
		return true
	}
	passed := c.has.Link.WentBack && peer.State == NeedsResync
	return passed || (s.Size < peer.SizeBytes && peer.SizeBytes <= c.SizeBytes)
}

// refresh takes a point if one is due. If nothing has changed since the base, it only notes that
// the replica is up to date (R20).
func (c *Call) refresh(peerHasBase bool) {
	l := &c.edit.Link
	base := find(c.has, l.Base)
	switch {
	case peerHasBase && c.within(l.SyncedMs, c.IntervalMs-PollMs/2): // the nearest poll takes it
	case peerHasBase && base != nil && base.Size == c.SizeBytes && base.Same:
		l.SyncedMs = c.NowMs
	case c.mayTakePoint() && !c.pointDelayed():
		c.takePoint()
	}
}

// mayTakePoint reports whether a primary can take a point. If not, its state says why.
func (c *Call) mayTakePoint() bool {
	switch {
	case c.has.Link.Unpinned && (c.Tight || c.OthersTight):
		c.setState(NoSpace)
	case c.has.Copying.Unfinished():
		c.setState(LocalReceive)
	default:
		return c.spaceForPoint()
	}
	return false
}

// takePoint plans the first of a point's two commits. Writes that are under way can still change
// the snapshot after it has committed, so it is not named until they have ended (R9).
func (c *Call) takePoint() {
	c.edit.Take, c.edit.Link.LastMs, c.again = c.snapshot("point-", blockmap.Temporary), c.NowMs, true
}

// namePoint plans the second commit. A point that stays unnamed is deleted automatically.
func (c *Call) namePoint() {
	mine := c.view()
	s := find(c.has, c.taken)
	switch {
	case s == nil || !c.current():
		c.reply.Obsolete = true
	case s.Gen <= mine.newest(): // another call was faster
	case c.Op == OpSync || mine.Offered.ID == none:
		c.name(s.ID)
	}
}

// name makes a point the newest one of the link.
func (c *Call) name(point ID) {
	l := &c.edit.Link
	l.Unpinned = false
	if l.Offered == none {
		l.Offered = point
	} else {
		l.Next = point
	}
}

// sync takes a point for an operator, even if nothing has changed: its arrival proves that
// replication works.
func (c *Call) sync() error {
	if err := c.requirePrimary(); err != nil {
		return err
	}
	if !c.mayTakePoint() {
		return fmt.Errorf("no recovery point can be taken: %s", causes[State(c.edit.Link.State)])
	}
	if State(c.edit.Link.State) == PointUnreadable {
		c.setState(Running) // until the new point has been tried
	}
	c.takePoint()
	return nil
}

// Expendable returns the points that a volume may discard when the disks are full: those that a
// primary holds for its link, and those that it received while it was a replica (R25).
func Expendable(has *blockmap.Result) (points []blockmap.Snapshot) {
	for _, s := range has.Snapshots {
		if releasable(has, &s) || leftover(has, &s) {
			points = append(points, s)
		}
	}
	return points
}

// releasable reports whether a primary keeps a snapshot only for its link.
func releasable(has *blockmap.Result, s *blockmap.Snapshot) bool {
	return has.Link.Role == Primary && s.Flags&(blockmap.Temporary|blockmap.Received) != 0 && has.Link.Pins(s.ID)
}

// Release is a plan for blockmap.Keeper.Edit that discards the points that a primary holds for its
// link. The head goes on naming them, so that replication can continue with a full transfer (R11).
func Release(has *blockmap.Result) (*blockmap.Edit, error) {
	if !slices.ContainsFunc(has.Snapshots, func(s blockmap.Snapshot) bool { return releasable(has, &s) }) {
		return nil, nil
	}
	e := &blockmap.Edit{Link: has.Link}
	e.Link.Unpinned, e.Link.State = true, uint8(NoSpace)
	return e, nil
}
