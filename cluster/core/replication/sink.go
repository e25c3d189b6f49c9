package replication

import (
	"clade/raid/blockmap"
	"clade/raid/blockmap/transfer"
)

// A replica changes its contents only on a view that its own side has fetched after its last
// transition. Call.current tests that. An older view could make it go back in time.

// follows reports whether a replica may take points from the other side. It does so automatically
// only if that side descends from its current point (R11), and resyncs only from a primary (R12).
func follows(mine, peer *View) bool {
	if mine.Resync {
		return peer.Role == Primary
	}
	if !peer.source() {
		return false
	}
	descends := mine.Current == none || peer.names(mine.Current) || rejoins(mine, peer)
	return descends
}

// idle notes why nothing can be transferred, and discards a transfer that cannot finish (R7).
func (c *Call) idle(why State) {
	if c.setState(why); c.current() && incoming(c.has) != none {
		c.discard()
	}
}

// discard returns a replica to its current point.
func (c *Call) discard() {
	c.edit.Restore = true
	c.edit.Link.Gen++
}

// follow resumes, discards or begins a transfer.
func (c *Call) follow(peer *View) {
	l := &c.edit.Link
	if !c.current() || l.PromotingMs != 0 {
		return
	}
	if !l.Resync {
		l.Base, l.Offered, l.Next = none, none, none // after a demotion: the other side has moved on
	}
	l.WentBack = l.WentBack && l.Current != none && !peer.names(l.Current)
	hasBase := l.Current != none && l.Current == peer.Base.ID && !find(c.has, l.Current).Salvaged()
	// The primary's lag can only improve on what is known here, unless the clock was set back.
	syncedMs := c.NowMs - peer.LagMs
	counts := hasBase && (!grouped(l) || l.Current == l.Group.Complete)
	if counts && peer.LagMs >= 0 && (syncedMs > l.SyncedMs+PollMs/2 || l.SyncedMs > c.NowMs) {
		l.SyncedMs = syncedMs
	}
	c.setState(c.sinkState(peer))
	incremental := hasBase && peer.Base.exists()
	switch point, common := incoming(c.has), c.commonPoint(peer); {
	case point != none:
		resumes := point == peer.Offered.ID && peer.Offered.exists() && (l.Full || incremental)
		yields := c.OverCapacity && c.Yield && l.Current == none
		if resumes && !yields {
			c.pull = !c.paused()
		} else {
			c.discard()
		}
	case common != nil:
		l.Base, l.Offered, l.Next, l.Current = none, none, none, common.ID
		c.arrive(common.TimeMs)
		c.discard()
	case l.Current != none && (l.Current == peer.Offered.ID || l.Current == peer.Next.ID): // not acknowledged yet
	case peer.Offered.exists():
		if c.begin(&peer.Offered, !incremental); c.pull {
			c.keepUnknownPoint(peer)
		}
	}
}

// paused reports whether a replica must not take more space. Hosts of other volumes come first.
func (c *Call) paused() bool { return c.OverCapacity || c.OthersTight }

// sinkState returns the state of a replica that follows the other side.
func (c *Call) sinkState(peer *View) State {
	switch {
	case c.OverCapacity:
		return OverCapacity
	case c.Short, c.OthersTight:
		return NoSpace
	case peer.SizeBytes < c.SizeBytes:
		return ReplicaLarger
	case needsRepair(&c.has.Link):
		return ReplicaDamaged
	case peer.Role == Replica && !peer.Unreadable:
		return NoPrimary
	case peer.State.stalls():
		return PeerStalled
	}
	return Running
}

// commonPoint returns the newest of the primary's points that a resyncing replica has too. Only
// points count, and no other snapshots that happen to have such an id (R9). A damaged replica
// trusts none of its points, and so receives a full stream (R24).
func (c *Call) commonPoint(peer *View) *blockmap.Snapshot {
	// A primary can still offer a point that has arrived, as when it runs an earlier release or was
	// restored from a backup. It offers no other until that point is the current one. The damage
	// then remains, and status asks for another resync.
	if c.has.Link.Damaged && find(c.has, peer.Offered.ID) == nil {
		return nil
	}
	if !c.has.Link.Resync {
		return nil
	}
	for _, p := range []*Point{&peer.Next, &peer.Offered, &peer.Base} {
		if s := find(c.has, p.ID); s != nil && p.exists() && (s.ArrivedS != 0 || c.has.Link.Names(s.ID)) {
			return s
		}
	}
	return nil
}

// begin begins to receive a point, unless something has to happen first.
func (c *Call) begin(p *Point, full bool) {
	l := &c.edit.Link
	switch {
	case find(c.has, p.ID) != nil: // an id must not come to mean other contents
		c.setState(NeedsResync)
	case p.SizeBytes < c.SizeBytes: // the primary replaces it once it has grown
	case c.paused(), !c.spaceForPoint(), c.pointDelayed():
	case p.SizeBytes > c.SizeBytes:
		c.reply.GrowToBytes = p.SizeBytes
	default:
		c.edit.Begin, c.pull = p.ID, true
		l.Full, l.SizeBytes, l.LastMs = full, p.SizeBytes, c.NowMs
		l.IncomingMs = c.NowMs - min(max(p.AgeMs, 0), c.NowMs)
		l.Gen++
	}
}

// pullOf describes the rest of a replica's unfinished transfer.
func pullOf(has *blockmap.Result) *Pull {
	l := &has.Link
	p := &Pull{Gen: has.Gen,
		Stream: transfer.Header{ID: has.Copying.ID, Name: streamName, Size: l.SizeBytes, From: has.Copying.Done}}
	if l.Full {
		p.Over = l.Current
	} else {
		p.Stream.Base = l.Current
	}
	return p
}

// end makes a point that has arrived completely the current one. The replica gives it its name and
// its arrival time (R4).
func (c *Call) end() error {
	l, point := &c.edit.Link, ID(c.Pull.Stream.ID)
	switch {
	case l.ID != c.Link || l.Role != Replica || point == none:
		return blockmap.ErrGivenUp
	case l.Current == point:
		return nil
	case incoming(c.has) != point || c.has.Gen != c.Pull.Gen:
		return blockmap.ErrGivenUp
	}
	arrivedS := uint32(max(c.NowMs/1000, 1))
	c.edit.Take = &blockmap.Snapshot{ID: point, Name: c.Name(c.has.Snapshots, "point-", c.NowMs),
		TimeMs: l.IncomingMs, Size: l.SizeBytes, Flags: blockmap.Received, ArrivedS: arrivedS}
	// A former primary's own point becomes the start of its history. Otherwise the first point from
	// the other side would replace the only good state.
	if s := find(c.has, l.Current); s != nil && s.Flags&blockmap.Temporary != 0 {
		flags := blockmap.Received | s.Flags&blockmap.Marked
		c.edit.Reflag = &blockmap.Snapshot{Gen: s.Gen, Flags: flags, ArrivedS: arrivedS}
	}
	l.Base, l.Offered, l.Next, l.Current = none, none, none, point
	l.Damaged = l.Damaged && !l.Resync
	c.arrive(l.IncomingMs)
	l.Gen++
	return nil
}

// arrive notes that the replica has the primary's contents of a time. For the member of a group,
// that counts only when the set is complete.
func (c *Call) arrive(takenMs int64) {
	l := &c.edit.Link
	l.Resync = false
	if !grouped(l) {
		l.SyncedMs = takenMs
	}
}
