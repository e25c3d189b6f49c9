package replication

import "clade/raid/blockmap"

// After a rewind or a salvage, a volume may have forgotten the last points of its link. An operator
// has accepted that loss, so replication continues without a resync (R27). A salvage may also have
// changed points, which then cannot be the base of a transfer (R28).

// noteRewind plans the link's first commits after a rewind, and reports whether there is one. They
// make a replica equal to its current point again, and end any transfer that began earlier.
func (c *Call) noteRewind() bool {
	l := &c.edit.Link
	if l.Role == Standalone || l.Rewinds == c.Rewinds || c.Op == OpView || c.Op == OpList {
		return false
	}
	l.Gen++
	current := find(c.has, l.Current)
	if l.Current != none && current == nil {
		// The snapshot table has lost the point. Its contents become one that no peer knows. The
		// flag Undo permits that during an unfinished transfer.
		c.Nonce = l.Current
		c.Nonce[0]++
		c.edit.Take = c.snapshot("point-", blockmap.Temporary|blockmap.Undo)
		l.Current = c.edit.Take.ID
		return true
	}
	// A recovery of the cluster metadata can lower the count, which excuses nothing.
	l.WentBack, l.Rewinds = l.WentBack || c.Rewinds > l.Rewinds, c.Rewinds
	c.edit.Restore = incoming(c.has) != none || (current != nil && !current.Same)
	return true
}

// rejoins reports whether a replica follows a primary that does not know its current point.
func rejoins(replica, primary *View) bool {
	return (replica.WentBack || primary.WentBack) && primary.Role == Primary && !replica.Demoted()
}

// forgotPoint reports whether a replica lacks the last point that it has confirmed. All of its
// disks may lose that commit in a power cut, which no takeover can notice (R29).
func forgotPoint(replica, primary *View) bool {
	return primary.Role == Primary && !replica.Demoted() && replica.Current == primary.Previous
}

// keepUnknownPoint makes the current point a manual snapshot if the primary does not know it. It
// may be the only copy of writes that the primary has lost.
func (c *Call) keepUnknownPoint(peer *View) {
	const expires = blockmap.Received | blockmap.Temporary
	s := find(c.has, c.has.Link.Current)
	if s == nil || s.Salvaged() || s.Flags&expires == 0 || peer.names(s.ID) || c.has.Link.Resync {
		return
	}
	c.edit.Reflag = &blockmap.Snapshot{Gen: s.Gen, Flags: s.Flags &^ expires, ArrivedS: s.ArrivedS,
		Name: c.Name(c.has.Snapshots, DivergedPrefix, c.NowMs)}
}

// sharesBase reports whether the replica is known to have the contents of the primary's base.
func (c *Call) sharesBase(peer *View) bool {
	base := c.edit.Link.Base
	return peer.Current != none && peer.Current == base && !peer.Salvaged && !find(c.has, base).Salvaged()
}
