package owner

import (
	"fmt"
	"slices"

	"clade/raid"
)

// recoder fills the destination shards of a layout change. One of their regions is k MiB of the
// volume, spread over all their disks. It is read through the cache like a host's read, which takes
// care of bad blocks and missing disks. The source regions with those addresses are then locked
// until the Fills are sent.
//
// A layout change is one migration (see migration.go) in which every extent gets a destination
// shard for each shard of the new layout, also on disks that hold its present shards. The owner
// reads k MiB at a time, encodes them, and fills one region on each of the k+m disks. The cutover
// replaces all shards and the layout together. An extent keeps its addresses: if k does not divide
// its size, the rest is zeros, and is never marked as lost. The destination is no block-by-block
// copy of the source, so it is kept up to date differently:
//
//   - A batch sends the destination shards each block that it changes, and the parities of that
//     block's new row. The row's other data is read from the present layout (T16).
//   - If that data cannot be read, the write skips the destination shards, and the region is copied
//     again. The write first waits until the progress in Raft is below that region, and no proposal
//     can raise it, or the next owner would count the region as copied (T17).
//   - A resync skips these destination shards. Instead the copying restarts in the next epoch, and
//     skips the copied regions that have not changed since the disk fell behind. Progress counts
//     only while all destination disks are in sync. After a recovery of the cluster, everything is
//     copied again (T18).
//   - A volume that grows meanwhile gets extents with its present layout, and a further migration
//     adds their destination shards. The cutover waits for both (T19).
type recoder struct {
	rewriter
	running bool // see raid.Volume.MayRecode
	jobs    []*recodeJob
}

// recodeJob is the copy of one region.
type recodeJob struct {
	r      *pendingRegion
	blocks []neighbour // its data by role, then by row; without a row: zeros
	have   int         // how many of them are in the cache
	locks  []*recodeLock
	fills  int  // Fills that have not been answered
	failed bool // a Fill was lost, or a later write has skipped the destination shards
	ticket ticket
}

// recodeLock is a lock that a job has asked for.
type recodeLock struct {
	key      raid.RegionKey
	granted  bool
	released bool // the job does not need it any more
}

// newRecoder returns the recoder for an owner that has just become active.
func newRecoder(v *raid.Volume, old *raid.Geometry, cache *cache, disks disks, moves *migrator) *recoder {
	l := v.Recoding.Layout
	geo := raid.NewGeometry(&raid.Volume{Layout: l, Extents: v.DestExtents()})
	c := &recoder{rewriter: rewriter{
		old: old, geo: geo, code: raid.NewCoder(l), cache: cache, disks: disks, moves: moves,
		seen: map[raid.RowKey]bool{},
	}}
	c.follow(v)
	return c
}

// follow notes the volume's state after an applied command.
func (c *recoder) follow(v *raid.Volume) {
	c.rewriter.follow(v)
	c.running = v.MayRecode() && !v.Holes
}

// step tells Raft the progress, continues the jobs, and begins further ones.
func (c *recoder) step(o *Owner) {
	for _, j := range slices.Clone(c.jobs) {
		c.advance(o, j)
	}
	if o.release.on {
		return
	}
	m := c.moves
	n, due := m.progressDue(o.v, o.now)
	if ((due && c.running) || n < c.claimed) && o.mayPropose() {
		reported := n
		if !c.running {
			reported = min(n, o.v.Copied)
		}
		if command, news := o.copiedCommand(reported); news {
			m.proposedNs, c.claimed = o.now, max(c.claimed, n)
			o.propose(command)
		}
	}
	window := max(o.cfg.Scheduler.volumeWindow(2*o.cfg.ResyncWindow)/c.code.K, 1)
	for c.running && !o.cfg.Scheduler.Stopped && o.suspendedNs == 0 && len(o.joins) == 0 && len(c.jobs) < window {
		r := c.choose(o)
		if r == nil || !o.cfg.Scheduler.budgets.mayCopy(len(c.jobs) == 0) ||
			!o.cfg.Scheduler.may(o.now, urgencyRoutine, jobRelayout, m.left(), o.queue.hosts.disks) {
			return
		}
		c.begin(o, r)
	}
}

// sources returns the first and the last region of the present layout that have addresses of a
// region of the destination shards.
func (c *recoder) sources(k raid.RegionKey) (first, last uint32) {
	from, to := uint64(c.old.Layout.K), uint64(c.code.K)
	return uint32(uint64(k.Region) * to / from),
		min(uint32((uint64(k.Region+1)*to-1)/from), c.old.Extents[k.Extent].Regions-1)
}

// recodeSkipsMax is how many written regions, which an earlier pass has copied, one turn skips.
const recodeSkipsMax = 1 << 14

// choose returns the region that is to be copied next, or nil. It skips those that were never
// written, or that the destination shards have from an earlier pass.
func (c *recoder) choose(o *Owner) *pendingRegion {
	m := c.moves
	for _, r := range m.pending {
		if r.recode == nil && o.now >= r.dueNs {
			return r
		}
	}
	for i := 0; i < recodeSkipsMax && m.left() > 0 && len(m.pending) < pendingRegionsMax; i++ {
		k := c.geo.RegionAt(uint64(m.next))
		if !m.table.knows(k.Extent) {
			if m.table.due(o.now, k.Extent) {
				o.askRegions(&m.table, k.Extent)
			}
			return nil
		}
		if skip := c.unwritten(k); skip > 0 {
			m.next += skip
			continue
		}
		has := raid.Seq(0)
		if m.next < o.v.Recoding.Had {
			has = o.v.Recoding.AsOf
		}
		m.next++
		if first, last := c.sources(k); slices.Max(m.table.changed[first:last+1]) > has {
			if r := m.open(k); r.recode == nil {
				return r
			}
		}
	}
	return nil
}

// unwritten returns how many consecutive regions of the destination shards, starting at k, have
// only sources that were never written.
func (c *recoder) unwritten(k raid.RegionKey) uint32 {
	first, _ := c.sources(k)
	written := first + c.moves.table.unwritten(first)
	if written == c.old.Extents[k.Extent].Regions {
		return c.geo.Extents[k.Extent].Regions - k.Region
	}
	next := uint32(uint64(written) * uint64(c.old.Layout.K) / uint64(c.code.K))
	return max(next, k.Region) - k.Region
}

// readingBytes returns the size of the data that the jobs have yet to send. It works for nil, too.
func (c *recoder) readingBytes() (bytes int) {
	if c == nil {
		return 0
	}
	for _, j := range c.jobs {
		bytes += len(j.blocks) * raid.BlockBytes
	}
	return bytes
}

// begin starts to read the data of a region.
func (c *recoder) begin(o *Owner, r *pendingRegion) {
	j := &recodeJob{r: r, blocks: make([]neighbour, c.code.K*raid.BlocksPerRegion)}
	j.ticket = o.cfg.Scheduler.begin(urgencyRoutine, len(j.blocks))
	o.cfg.Scheduler.budgets.copies.add(&o.claims.copies, len(j.blocks)*raid.BlockBytes, o.now)
	r.recode, c.jobs = j, append(c.jobs, j)
	for i := range j.blocks {
		if s, ok := c.sourceOf(r.key.Row(uint32(i%raid.BlocksPerRegion)), i/raid.BlocksPerRegion); ok {
			x := c.cache.get(s.Key)
			x.refs++
			j.blocks[i] = neighbour{row: x, role: s.Role}
		}
	}
	wanted := map[*row]raid.Roles{}
	for _, b := range j.blocks {
		if b.row != nil && b.row.comm[b.role] == nil {
			wanted[b.row] = wanted[b.row].With(b.role)
		}
	}
	for _, b := range j.blocks { // fetch a row's blocks together: rebuilding one of them needs the others
		if want := wanted[b.row]; want != 0 {
			delete(wanted, b.row)
			o.reads.fetch(b.row, want)
		}
	}
	c.advance(o, j)
}

// advance continues a job as far as is possible now.
func (c *recoder) advance(o *Owner, j *recodeJob) {
	if j.fills > 0 {
		return
	}
	for ; j.have < len(j.blocks); j.have++ {
		switch b := j.blocks[j.have]; {
		case b.row == nil || b.row.comm[b.role] != nil:
		case b.row.fetch != nil:
			return
		default: // nothing is marked as lost in order to migrate it (T14)
			c.end(o, j, false)
			if j.r.fails == 1 {
				o.event(raid.OwnerEvent{Kind: raid.EventUnreadable, Text: fmt.Sprintf(
					"the block at volume offset %d cannot be read, so it cannot get the new layout now",
					c.old.Address(b.row.key, b.role))})
			}
			return
		}
	}
	if j.locks == nil { // all together, so that two jobs do not wait for each other
		first, last := c.sources(j.r.key)
		for region := first; region <= last; region++ {
			l := &recodeLock{key: raid.RegionKey{Extent: j.r.key.Extent, Region: region}}
			j.locks = append(j.locks, l)
			l.ask(o)
		}
	}
	if j.locked() {
		c.send(o, j)
	}
}

func (l *recodeLock) ask(o *Owner) {
	o.locks.lock(l.key, func() {
		l.granted = true
		if l.released {
			o.queue.dirty = o.locks.unlock(l.key) || o.queue.dirty
		}
	})
}

// release ends the lock, now or when it is granted.
func (l *recodeLock) release(o *Owner) {
	if l.granted && !l.released {
		o.queue.dirty = o.locks.unlock(l.key) || o.queue.dirty
	}
	l.released = true
}

// locked reports whether a job has its data, which no batch in flight changes, and has yet to send
// it.
func (j *recodeJob) locked() bool {
	return len(j.locks) > 0 && !slices.ContainsFunc(j.locks, func(l *recodeLock) bool { return !l.granted })
}

// ready reports whether a job could continue: writes wait for it. It works for nil, too.
func (c *recoder) ready() bool { return c != nil && slices.ContainsFunc(c.jobs, (*recodeJob).locked) }

// send encodes a region, and sends each disk its part on the stream of its Prepares: later records
// follow it (B: C13).
func (c *recoder) send(o *Owner, j *recodeJob) {
	k := j.r.key
	first := raid.RowKey{Extent: k.Extent, Block: k.Region * raid.BlocksPerRegion}
	if slices.ContainsFunc(c.geo.Extents[k.Extent].Shards,
		func(p raid.Placement) bool { return !c.disks.find(p.Disk).readable() }) {
		c.end(o, j, false)
		j.r.fails = 0 // its blocks are not the cause
		return
	}
	shards, fills := make([][]byte, c.code.K+c.code.M), make([]*fillJob, c.code.K+c.code.M)
	for role := range shards {
		x := c.disks.find(c.geo.Placement(first, role).Disk)
		fills[role] = &fillJob{kind: jobRelayout, x: x, move: j.r, key: k}
		if o.cfg.Lend == nil {
			shards[role] = make([]byte, raid.RegionBytes)
		} else {
			fills[role].loan = o.cfg.Lend(raid.RegionBytes)
			shards[role] = fills[role].loan.Bytes[:raid.RegionBytes]
		}
	}
	for i, b := range j.blocks {
		to := shards[i/raid.BlocksPerRegion][i%raid.BlocksPerRegion*raid.BlockBytes:][:raid.BlockBytes]
		if b.row == nil {
			clear(to)
		} else {
			copy(to, b.row.comm[b.role])
		}
	}
	c.code.Encode(shards)
	for role, f := range fills {
		req := &raid.ReqFill{S: o.commit, R: o.commit, Extent: k.Extent, Gen: c.geo.Placement(first, role).Gen,
			Region: k.Region}
		req.Blocks = make([]raid.Block, raid.BlocksPerRegion)
		for i := range req.Blocks {
			data := shards[role][i*raid.BlockBytes : (i+1)*raid.BlockBytes : (i+1)*raid.BlockBytes]
			req.Blocks[i] = raid.Block{Extent: k.Extent, Gen: req.Gen, No: first.Block + uint32(i),
				Sum: raid.ChecksumOf(data), Data: data}
		}
		f.sent, o.copies = sentFill{o.newID(), o.now}, append(o.copies, f)
		o.ask(f.x, f.sent.id, req)
	}
	j.fills, j.failed = len(fills), false
	c.release(o, j)
}

// release releases a job's locks and rows. Rows that no batch has changed leave the cache
// immediately, or the copying would push out all that hosts need.
func (c *recoder) release(o *Owner, j *recodeJob) {
	for _, l := range j.locks {
		l.release(o)
	}
	for _, b := range j.blocks {
		if x := b.row; x != nil {
			x.refs--
			if x.commSeq == 0 && !x.pinned(o.commit) {
				c.cache.forget(x)
			}
		}
	}
	j.locks, j.blocks = nil, nil
}

// filled takes the end of one of a job's Fills.
func (c *recoder) filled(o *Owner, f *fillJob) {
	j := f.move.recode
	j.failed = j.failed || !f.filled
	j.fills--
	if j.fills == 0 {
		c.end(o, j, !j.failed)
		j.r.fails = 0
	}
}

// end ends a job. A region that is not full is tried again.
func (c *recoder) end(o *Owner, j *recodeJob, full bool) {
	c.release(o, j)
	c.jobs = slices.DeleteFunc(c.jobs, func(x *recodeJob) bool { return x == j })
	j.r.recode = nil
	c.moves.ended(j.r, full, o.now)
	o.cfg.Scheduler.end(o.now, j.ticket, full)
}
