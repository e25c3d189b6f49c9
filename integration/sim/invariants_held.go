package sim

import (
	"slices"

	"clade/membership"
	"clade/raid"
	"clade/raid/raidtest"
)

// Which disks must hold what: I4, I7 and I12, checked with the batches that owners sent and the records that disks hold.

// batch is the batch that an owner named (epoch, seq).
type batch struct {
	bid     uint64
	parts   raid.DiskSet
	extents []uint32
}

// committedBatch is the batch that a seq of a volume names, permanently.
type committedBatch struct {
	epoch raid.Epoch
	batch
}

// sent records a part of a batch, and checks I9: one name never stands for two batches.
func (c *invariants) sent(r *raid.ReqPrepare) {
	k := batchKey{ownerKey{r.Vol, r.Rec.Epoch}, r.Rec.Seq}
	b, ok := c.batches[k]
	switch {
	case !ok:
		b = &batch{bid: r.Rec.BID, parts: r.Rec.Parts}
		c.batches[k] = b
		c.newest[r.Vol] = max(c.newest[r.Vol], r.Rec.Epoch)
	case b.bid != r.Rec.BID:
		c.w.fail("I9: volume %d: two batches are called %d:%d", r.Vol, r.Rec.Epoch, r.Rec.Seq)
	}
	if !b.parts.Has(r.Disk) {
		c.w.fail("volume %d: a part of %d:%d for disk %d, which is none of %v", r.Vol, r.Rec.Epoch, r.Rec.Seq, r.Disk, b.parts)
	}
	for i := range r.Rec.Blocks {
		if x := r.Rec.Blocks[i].Extent; !slices.Contains(b.extents, x) {
			b.extents = append(b.extents, x)
		}
	}
}

// committedTo is called with an owner's commit point. Every batch that has become committed must be on each in-sync disk that takes part (I4), and
// each of its extents must have such a disk (I12).
func (c *invariants) committedTo(v *membership.Volume, e raid.Epoch, commit raid.Seq) {
	list := c.committed[v.ID()]
	if x, anew := c.begun[v.ID()]; anew && list == nil { // what the former cluster has left is the history's matter
		end, known := raid.Seq(0), false
		for ; x < e && end == 0; x++ { // those that a founding has skipped are void
			if n, ok := raidtest.EpochEnd(v.Data.Hist, x); ok {
				end, known = n, true
			}
		}
		if !known { // it is forgotten already
			end = commit
		}
		list = make([]committedBatch, end)
	}
	for n := c.origins[v.ID()] + raid.Seq(len(list)) + 1; n <= commit; n++ {
		var b *batch
		from := e
		for ; from > 0 && b == nil; from-- { // the epoch's own, or one that it rolled forward: the newest that counts
			if end, closed := c.ended[ownerKey{v.ID(), from}]; from != e && (!closed || n > end) {
				continue
			}
			b = c.batches[batchKey{ownerKey{v.ID(), from}, n}]
		}
		if b == nil {
			c.w.fail("volume %d: the owner of epoch %d has committed %d, which nobody has sent", v.ID(), e, n)
		}
		list = append(list, committedBatch{from + 1, *b})
		c.committed[v.ID()] = list
		for _, x := range b.extents {
			if int(x) >= len(v.Data.Extents) { // a part of the pool that was given back
				continue
			}
			found := false
			for _, p := range v.Data.Extents[x].Shards {
				found = found || b.parts.Has(p.Disk) && v.Data.Member(p.Disk).InSync
			}
			if !found {
				c.w.fail("I12: volume %d: %d:%d is committed in epoch %d, but no in-sync disk of extent %d took part (%v)", v.ID(), from+1, n, e, x, b.parts)
			}
		}
		for _, m := range v.Data.Members {
			if m.InSync && b.parts.Has(m.Disk) {
				c.holds(m.Disk, v, n, "I4")
			}
		}
	}
}

// shadowOf returns what is known of a volume on the disk that has a number now, nil if nothing is.
func (c *invariants) shadowOf(d raid.DiskID, vol raid.VolumeID) *shadow {
	x := c.w.called[d]
	if x == nil {
		return nil
	}
	return c.shadows[shadowKey{x.number, vol}]
}

// tookOver is called before a disk takes the number of another one, whose contents the volumes' members describe. Until it is wiped the new disk has
// none of them.
func (c *invariants) tookOver(s *membership.State, d *hostDisk, as raid.DiskID) {
	for _, v := range s.Volumes {
		if m := v.Data.Member(as); m != nil && !m.InSync {
			x := c.shadow(d.number, v.ID())
			x.forget() // it may have been the volume's before its shards moved, and has deleted what it had
			x.rolled = true
		}
	}
}

// holds checks that an open disk has a committed batch: in its log, in place, or by a Fill.
func (c *invariants) holds(d raid.DiskID, v *membership.Volume, n raid.Seq, which string) {
	list, i := c.committed[v.ID()], int(n-c.origins[v.ID()])-1
	if m := v.Data.Member(d); m != nil && m.Came > 0 && i < len(list) && list[i].epoch < m.Came {
		c.w.history.exempt[laterMember]++
		return // another round of moves had named the disk in it (T9)
	}
	dr := c.w.driverOf(d)
	s := c.shadowOf(d, v.ID())
	if dr == nil || s == nil || !s.seen {
		return // the disk is not open
	}
	untrusted := s.rolled || s.view.Damaged || c.w.atlas.victim(dr.p.index) && c.w.shape.damage
	if c.w.history.exempt.when(untrustedDisk, untrusted) {
		return
	}
	if n <= s.view.Base || n <= s.unknown {
		return
	}
	b := &list[i]
	if r := s.at(n); r.bid != b.bid || r.epoch != b.epoch || !r.durable && n > s.view.Applied {
		if c.w.history.exempt.when(supersededDisk, dr.gen < c.attachGen[diskIn{c.w.cluster, d}]) {
			return // another disk has taken its number, and its node has not learned that yet
		}
		c.w.fail("%s: disk %d does not hold %d:%d of volume %d: it has %d:%d there, durable %v (applied %d, base %d, commit %d)", which, d, b.epoch, n, v.ID(),
			r.epoch, n, r.durable, s.view.Applied, s.view.Base, s.view.Commit)
	}
}

// follow keeps the newest version of every volume that any process has ever applied: those that live may be behind it.
func (c *invariants) follow(s *membership.State) {
	for i := range s.Disks {
		key := diskIn{c.w.cluster, s.Disks[i].ID}
		c.attachGen[key] = max(c.attachGen[key], s.Disks[i].AttachGen)
	}
	for _, v := range s.Volumes {
		i := slices.IndexFunc(c.latest, func(o *membership.Volume) bool { return o.ID() == v.ID() })
		switch {
		case i < 0:
			c.latest = append(c.latest, v)
		case c.supersedes(v.Data, c.latest[i].Data):
			was := c.latest[i]
			if c.latest[i] = v; v.Data.ForcedIn > was.Data.ForcedIn {
				c.forced(v.Data, v.Data.ForcedIn, v.Data.OldData)
			}
			if c.w.shape.loses {
				c.followSalvage(was, v)
			}
		case c.latest[i].Data.Ver == v.Data.Ver && len(v.Data.InSync()) == len(v.Data.Members):
			c.wholeNs[v.ID()] = c.w.sched.nowNs
		}
	}
}

// supersedes reports whether a version of a volume is newer than another one. Once system disks
// have lost entries, version numbers may repeat, and only a takeover finds the forgotten marks.
func (c *invariants) supersedes(v, was *raid.Volume) bool {
	if c.w.count.counts[entriesLost] == 0 {
		return v.Ver > was.Ver
	}
	return v.Active && (v.LastActive > was.LastActive || (v.LastActive == was.LastActive && v.Ver > was.Ver))
}

// everything checks I4 and I7 for all batches ever committed: an in-sync disk holds them all, a stale one those up to the point where it became
// stale.
func (c *invariants) everything() {
	for _, v := range c.latest {
		if c.w.operator.doomed[v.ID()] || !c.w.history.single() {
			continue
		}
		origin := c.origins[v.ID()]
		last := origin + raid.Seq(len(c.committed[v.ID()]))
		for i := range v.Data.Members {
			m := &v.Data.Members[i]
			upto, which := m.Stale, "I7"
			if m.InSync {
				upto, which = last, "I4"
			}
			s := c.shadowOf(m.Disk, v.ID())
			if s == nil {
				continue
			}
			upto = min(upto, last)
			for n := max(s.verified, origin) + 1; n <= upto; n++ {
				if c.committed[v.ID()][n-origin-1].parts.Has(m.Disk) {
					c.holds(m.Disk, v, n, which)
				}
			}
			if c.w.driverOf(m.Disk) != nil && !s.view.Damaged {
				s.verified = max(s.verified, min(upto, s.view.Applied)) // what is applied stays
			}
		}
	}
}
