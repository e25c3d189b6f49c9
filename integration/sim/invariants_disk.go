package sim

import (
	"slices"

	"clade/membership"
	"clade/raid"
	"clade/store"
)

// What the disks hold, checked from outside after each piece of work: invariants I3, I5, I6 and I11, and the basis for I4 and I7.

// shadow is what the simulator knows of a volume on a disk. It outlives crashes.
type shadow struct {
	disk      int // its number of hardware: what it is called may change
	vol       raid.VolumeID
	view      store.VolumeView
	fenceSaid raid.Epoch // in an answer: from then on it is durable
	startSaid raid.Epoch
	held      []heldRecord // by seq - origin: the record that the disk has, or has applied
	origin    raid.Seq     // see invariants.origins
	verified  raid.Seq     // everything committed up to here that is its own was found
	seen      bool
	liedTop   raid.Seq // it lied about having this
	rolled    bool     // its contents have gone back in time, or it is in another's place: until it is wiped nothing says what it holds
	unknown   raid.Seq // applied before all that was known of it was forgotten
	comes     bool     // it is told to make shards of a volume that it does not belong to
	left      bool     // it was told to delete the volume, which no longer has it
}

type heldRecord struct {
	epoch   raid.Epoch
	bid     uint64
	durable bool
}

type shadowKey struct {
	disk int
	vol  raid.VolumeID
}

func (c *invariants) shadow(disk int, vol raid.VolumeID) *shadow {
	k := shadowKey{disk, vol}
	s := c.shadows[k]
	if s == nil {
		s = &shadow{disk: disk, vol: vol}
		c.shadows[k] = s
	}
	return s
}

func (s *shadow) at(n raid.Seq) heldRecord {
	if n >= s.origin && int(n-s.origin) < len(s.held) {
		return s.held[n-s.origin]
	}
	return heldRecord{}
}

func (s *shadow) set(n raid.Seq, r heldRecord) {
	if n < s.origin {
		return
	}
	for int(n-s.origin) >= len(s.held) {
		s.held = append(s.held, heldRecord{})
	}
	s.held[n-s.origin] = r
}

// forget drops what is known of a disk whose contents have changed: it was wiped, replaced or rolled back.
func (s *shadow) forget() { *s = shadow{disk: s.disk, vol: s.vol} }

// opened checks a disk that a process has just recovered: nothing that an answer promised may be missing, such as a whole volume.
func (c *invariants) opened(d *driver) {
	if !d.p.judged() {
		return
	}
	for k, s := range c.shadows {
		if k.disk != d.hd.number {
			continue
		}
		s.view.Fence, s.view.Start, s.verified = s.fenceSaid, s.startSaid, 0
		if c.w.operator.doomed[k.vol] { // deleted; a node that has yet to hear of that may make it anew, empty, until it does
			c.w.history.exempt[deletedVolume]++
			s.view.Fence, s.view.Start = 0, 0
		}
	}
	c.views = d.disk.Inspect(c.views[:0])
	c.unheard(d)
	for _, v := range c.views {
		s := c.shadow(d.hd.number, v.Vol)
		if v.Damaged {
			s.forget()
		}
		if s.rolled {
			s.unknown = v.Applied
		}
		c.look(d, s, v)
	}
	c.confessed(d)
}

// unheard drops what is known of those volumes that a disk has lost because a part of its journal has rotted. If the disk gets such a volume again,
// it has never been fenced there, which contradicts since[d] in Raft, and so the damage is detected (C26). Until the disk is wiped, its contents are
// unknown.
func (c *invariants) unheard(d *driver) {
	if !c.w.shape.damage || !c.w.atlas.victim(d.hd.h.index) {
		return
	}
	for k, s := range c.shadows {
		if k.disk == d.hd.number && !slices.ContainsFunc(c.views, func(v store.VolumeView) bool { return v.Vol == k.vol }) {
			c.w.history.exempt[rottenJournal]++
			s.forget()
			s.rolled = true
		}
	}
}

// noticed ends the wait for a lie to be detected.
func (c *invariants) noticed(s *shadow) {
	c.lying = slices.DeleteFunc(c.lying, func(o *shadow) bool { return o == s })
}

// afterDisk checks all volumes of a disk that has done some work.
func (c *invariants) afterDisk(d *driver) {
	if d.disk.Failed() != nil || d.failed || !d.p.judged() { // a failed driver may have a successor
		return
	}
	c.views = d.disk.Inspect(c.views[:0])
	for _, v := range c.views {
		c.look(d, c.shadow(d.hd.number, v.Vol), v)
	}
}

// repeatsMigration reports whether a restored disk has made shards for a growth or a migration that
// has ended in the volume's newest state. Unlike a new disk, it then lacks committed batches.
func (c *invariants) repeatsMigration(d raid.DiskID, newest *membership.Volume) bool {
	return c.w.history.exempt.when(remadeImage, newest == nil || !newest.AllocatesOn(d))
}

func (c *invariants) look(d *driver, s *shadow, v store.VolumeView) {
	if c.w.history.exempt.when(remadeVolume, s.comes && v.Start == 0) { // what it had of the volume is gone
		image := s.rolled && d.hd.restored && c.repeatsMigration(d.id, c.w.newestState().Volume(s.vol))
		*s = shadow{disk: s.disk, vol: s.vol, fenceSaid: s.fenceSaid, rolled: image}
	}
	if s.left && v.Fence == 0 && v.Damaged { // its node has started anew with an older state, by which the disk lacks its shards
		c.w.history.exempt[leftVolume]++
		s.forget()
	}
	if s.seen && v.Start > s.view.Start { // it is the volume's again
		s.left, s.comes = false, false
	}
	was := s.view
	s.view, s.seen, s.origin = v, true, c.origins[s.vol]
	if v.Fence < was.Fence || v.Start < was.Start || v.Start > v.Fence {
		c.w.fail("I6: disk %d volume %d: fence %d, start %d after fence %d, start %d", s.disk, s.vol, v.Fence, v.Start, was.Fence, was.Start)
	}
	if v.Damaged {
		c.noticed(s)
		return
	}
	if v.Applied > v.Commit {
		c.w.fail("I5: disk %d volume %d: applied %d, durable commit point %d", s.disk, s.vol, v.Applied, v.Commit)
	}
	c.log = d.disk.InspectLog(s.vol, c.log[:0])
	at := 0
	for n := max(min(was.Applied, v.Applied), s.origin) + 1; int(n-s.origin) < len(s.held); n++ {
		for at < len(c.log) && c.log[at].Seq < n {
			at++
		}
		r := s.at(n)
		if r.epoch == 0 || at < len(c.log) && c.log[at].Seq == n {
			continue
		}
		end, closed := c.ended[ownerKey{s.vol, r.epoch}]
		void := closed && n > end && v.Start > was.Start
		if n <= v.Applied && n > was.Applied && !void {
			c.applied(s, n, r.epoch)
		} else if n > v.Applied {
			s.set(n, heldRecord{}) // a later epoch has declared it void, or it was never durable
		}
	}
	for _, r := range c.log {
		known := s.at(r.Seq)
		if known.epoch == r.Epoch && known.bid == r.BID {
			s.set(r.Seq, heldRecord{r.Epoch, r.BID, r.Durable})
		} else if b, ok := c.batches[batchKey{ownerKey{s.vol, r.Epoch}, r.Seq}]; !ok || b.bid != r.BID {
			c.w.fail("I9: disk %d volume %d has a record %d:%d that no owner sent", s.disk, s.vol, r.Epoch, r.Seq)
		}
		if r.Seq <= v.Applied {
			c.w.fail("disk %d volume %d: record %d:%d is not applied, though %d is", s.disk, s.vol, r.Epoch, r.Seq, v.Applied)
		}
		if known.epoch != r.Epoch || known.bid != r.BID {
			s.set(r.Seq, heldRecord{r.Epoch, r.BID, r.Durable})
		}
	}
}

// applied checks I3: nothing beyond the end of its epoch is ever applied, whether the end is already known or not.
func (c *invariants) applied(s *shadow, n raid.Seq, e raid.Epoch) {
	k := ownerKey{s.vol, e}
	if c.w.history.exempt.when(abandonedDisk, s.rolled && e < c.forcedIn[s.vol]) {
		return // a disk that was given up, and is back
	}
	if end, closed := c.ended[k]; c.w.history.exempt.when(voidEpoch, closed && end == 0 && c.begun != nil) {
		return // a disk that has gone on alone, and has yet to hear that this counts for nothing
	}
	c.appliedTo[k] = max(c.appliedTo[k], n)
	if end, ok := c.ended[k]; ok && n > end {
		c.w.fail("I3: disk %d applies record %d:%d of volume %d, whose epoch ended at %d", s.disk, e, n, s.vol, end)
	}
}

// asked is what stepped needs to know of a request.
type asked struct {
	raid.Envelope
	start, fill bool
	seq         raid.Seq // of the record that a Prepare brings; 0: it is none
	bid         uint64
}

// beforeStep notes the streams that a disk serves, and returns what it is asked, for stepped: the memory of requests from other nodes is used again as
// soon as they are executed.
func (c *invariants) beforeStep(d *driver, reqs []raid.DiskRequest) []asked {
	c.views = d.disk.Inspect(c.views[:0])
	for _, v := range c.views {
		c.shadow(d.hd.number, v.Vol).view.Stream = v.Stream
	}
	out := make([]asked, len(reqs))
	for i, r := range reqs {
		out[i].Envelope = *r.Env()
		switch r := r.(type) {
		case *raid.ReqStart:
			out[i].start = true
		case *raid.ReqFill, *raid.ReqInSyncList:
			out[i].fill = true
		case *raid.ReqShards:
			if mv := d.p.node.State().Volume(r.Vol); len(r.Shards) == 0 && mv != nil && mv.Data.Member(r.Disk) == nil {
				c.shadow(d.hd.number, r.Vol).left = true
			}
		case *raid.ReqMake:
			if r.New {
				c.shadow(d.hd.number, r.Vol).comes = true
			}
		case *raid.ReqPrepare:
			out[i].seq, out[i].bid = r.Rec.Seq, r.Rec.BID
		}
	}
	return out
}

// stepped checks I11: no record of a stream older than the one that a disk has started is accepted. It also records what answers promise.
func (c *invariants) stepped(d *driver, reqs []asked, replies []raid.DiskReply) {
	if !d.p.judged() {
		return
	}
	for _, q := range reqs {
		s := c.shadow(d.hd.number, q.Vol)
		started, filled, wiped := false, false, false
		for i := range replies {
			r := &replies[i]
			if r.Vol == q.Vol && r.ID == q.ID && r.Epoch == q.Epoch {
				started = started || r.Kind == raid.RepStarted
				filled = filled || r.Kind == raid.RepFilled
				wiped = wiped || r.Kind == raid.RepWiped
			}
		}
		switch {
		case q.start && started:
			s.view.Stream = q.Stream
		case q.Epoch != s.view.Start || q.Stream >= s.view.Stream:
		case q.fill && filled:
			c.w.fail("I11: disk %d volume %d takes a Fill of stream %d, it has started %d", s.disk, s.vol, q.Stream, s.view.Stream)
		case q.seq != 0 && s.at(q.seq).bid != q.bid && c.inLog(d, q) && !c.sentTwice(reqs, q, s.view.Stream):
			c.w.fail("I11: disk %d volume %d takes record %d:%d of stream %d, it has started %d", s.disk, s.vol, q.Epoch, q.seq, q.Stream, s.view.Stream)
		}
		if wiped {
			c.wiped = append(c.wiped, wipe{d.hd, q.Vol})
			c.noticed(s)
			s.forget()
		}
	}
	c.promised(d, replies)
	c.afterDisk(d)
}

func (c *invariants) inLog(d *driver, q asked) bool {
	c.log = d.disk.InspectLog(q.Vol, c.log[:0])
	for _, r := range c.log {
		if r.Seq == q.seq && r.BID == q.bid {
			return true
		}
	}
	return false
}

// sentTwice reports whether the same record also came on the right stream.
func (c *invariants) sentTwice(reqs []asked, q asked, stream raid.Stream) bool {
	for _, o := range reqs {
		if o.seq != 0 && o.Vol == q.Vol && o.Stream >= stream && o.bid == q.bid {
			return true
		}
	}
	return false
}

// promised notes what a disk has answered: that is durable. What it reports may not lie beyond the end of a closed epoch for good,
// which reconciliation judges; what it acknowledges is held.
func (c *invariants) promised(d *driver, replies []raid.DiskReply) {
	if !d.p.judged() {
		return
	}
	for i := range replies {
		r := &replies[i]
		s := c.shadow(d.hd.number, r.Vol)
		switch r.Kind {
		case raid.RepReport:
			s.fenceSaid = max(s.fenceSaid, r.Epoch)
		case raid.RepStarted:
			s.fenceSaid, s.startSaid = max(s.fenceSaid, r.Epoch), max(s.startSaid, r.Epoch)
		case raid.RepWiped:
			s.held, s.verified = nil, 0
			s.view.Applied, s.view.Commit, s.view.Base = 0, 0, 0
		}
	}
}
