package owner

import (
	"math/bits"
	"slices"

	"clade/raid"
)

// Streams and transfers bypass the cache, and so do other long reads once it is nearly full. Their
// blocks would only pass through it, at the cost of a row, a fetch and a copy each. Instead the
// owner keeps the disks' replies as runs, and answers point into them. Reading ahead makes runs
// too. The run of a missing disk is decoded from other runs (degradedruns.go).
//
// A run always equals the committed view: none begins while a write of its rows is unfinished, and
// the admission of such a write ends it (A.4.6). Ending a run is always safe, because a read whose
// blocks are not all in runs takes the usual path. That path also deals with every fault.

const (
	bypassCachePart = 4 // runs may take this part of the cache's memory
	runLifeNs       = second
	sampledBlocks   = 16 // recentBlocks remembers one of this many

	// Disks and links take a Read of a whole region for background work, and serve it more slowly.
	// So runs end at multiples of this, alike for all roles. Runs with gaps seldom span a region.
	runBlocksMax = raid.BlocksPerRegion / 2
)

// run is the data of one Read: consecutive blocks of one role, within one region. It may have
// gaps, which it does not hold: they are read only to save a Read, or to decode another run.
type run struct {
	first  raid.RowKey
	role   int
	count  uint32
	held   [raid.BlocksPerRegion / 64]uint64 // by block of the region
	unread int                               // bytes; the run ends when hosts have had them all
	atNs   int64
	sent   bool
	ended  bool
	blocks [][]byte // nil: the reply has not arrived
	done   func()   // of the reply; may be nil

	asOf    raid.Seq // of its Read, or of its sources' Reads
	sources []*run   // from which it has yet to be decoded
	targets []*run   // that have it among their sources
}

func (r *run) holds(key raid.RowKey, role int) bool {
	return r.role == role && r.first.Extent == key.Extent && r.wants(key.Block-r.first.Block)
}

// wants reports whether the run holds its block number i.
func (r *run) wants(i uint32) bool {
	at := (r.first.Block + i) % raid.BlocksPerRegion
	return i < r.count && r.held[at/64]>>(at%64)&1 != 0
}

func (r *run) hold(block uint32) {
	at := block % raid.BlocksPerRegion
	r.held[at/64] |= 1 << (at % 64)
}

// limit returns the block that follows the run.
func (r *run) limit() uint32 { return r.first.Block + r.count }

// runs are the runs that have not ended.
type runs struct {
	cache     *cache
	allowed   bool // the volume is not forced
	blocksMin int  // of a range that bypasses the cache
	byRegion  map[raid.RegionKey][]*run
	byAge     []*run // it may include ended ones
	unsent    []*run
	last      [raid.ShardsMax]*run // that was found, by role
	recent    recentBlocks
	reserved  int         // blocks for the sources that this turn's runs may need
	spans     []raid.Span // of the reads that are being judged
	judged    uint64      // admission number of the last read that was judged
}

func (t *runs) find(key raid.RowKey, role int) *run {
	if r := t.last[role]; r != nil && r.holds(key, role) {
		return r
	}
	for _, r := range t.byRegion[key.Region()] {
		if r.holds(key, role) {
			t.last[role] = r
			return r
		}
	}
	return nil
}

// add puts a block that is in no run into one that has yet to be sent, and that ends at most gapMax
// blocks before it.
func (t *runs) add(nowNs int64, s raid.Span, gapMax uint32) {
	var r *run
	for back := uint32(1); r == nil && back <= min(gapMax+1, s.Key.Block%raid.BlocksPerRegion); back++ {
		r = t.find(raid.RowKey{Extent: s.Key.Extent, Block: s.Key.Block - back}, s.Role)
	}
	if r == nil || r.sent || r.limit() > s.Key.Block || (gapMax == 0 && s.Key.Block%runBlocksMax == 0) {
		r = t.begin(nowNs, s.Key, s.Role)
	}
	t.extend(r, s.Key.Block, s.Key.Block+1)
	r.hold(s.Key.Block)
	r.unread += raid.BlockBytes
	t.recent.add(s)
}

// begin returns a new, empty run.
func (t *runs) begin(nowNs int64, first raid.RowKey, role int) *run {
	r := &run{first: first, role: role, atNs: nowNs}
	if t.byRegion == nil {
		t.byRegion = map[raid.RegionKey][]*run{}
	}
	region := first.Region()
	t.byRegion[region] = append(t.byRegion[region], r)
	t.byAge = append(t.byAge, r)
	t.unsent = append(t.unsent, r)
	return r
}

// extend adds gaps to an unsent run until it includes the blocks from first up to limit.
func (t *runs) extend(r *run, first, limit uint32) {
	first, limit = min(first, r.first.Block), max(limit, r.limit())
	t.cache.inRuns += int(limit - first - r.count)
	r.first.Block, r.count = first, limit-first
}

// end forgets a run. Answers that are still unsent may refer to its blocks.
func (t *runs) end(r *run) {
	if r.ended {
		return
	}
	region := r.first.Region()
	t.byRegion[region] = slices.DeleteFunc(t.byRegion[region], func(x *run) bool { return x == r })
	if len(t.byRegion[region]) == 0 {
		delete(t.byRegion, region)
	}
	t.cache.inRuns -= int(r.count)
	t.last[r.role] = nil
	if r.done != nil {
		t.cache.memory.DoneLater(r.done)
	}
	r.ended, r.blocks, r.done = true, nil, nil
	for len(r.targets) > 0 {
		t.end(r.targets[0]) // which removes it from the list
	}
	t.releaseSources(r)
}

// endIfUnused ends a run that neither hosts nor other runs need any more.
func (t *runs) endIfUnused(r *run) {
	if r.unread <= 0 && len(r.targets) == 0 {
		t.end(r)
	}
}

func (t *runs) endAll() {
	for _, r := range t.byAge {
		t.end(r)
	}
}

// overwritten ends the runs that a new write changes.
func (t *runs) overwritten(spans []raid.Span) {
	if len(t.byRegion) == 0 {
		return
	}
	for _, s := range spans {
		if r := t.find(s.Key, s.Role); r != nil {
			t.end(r)
		}
	}
}

// expire ends the runs that were read ahead in vain.
func (t *runs) expire(nowNs int64) {
	for len(t.byAge) > 0 && (t.byAge[0].ended || nowNs-t.byAge[0].atNs >= runLifeNs) {
		t.end(t.byAge[0])
		t.byAge = t.byAge[1:]
	}
	t.recent.limit(t.cache.limit)
}

// answered keeps the blocks of a reply, if they are all good.
func (t *runs) answered(r *run, reply *raid.DiskReply, commit raid.Seq) {
	bad := false
	for i, b := range reply.Blocks {
		bad = bad || (len(b) != raid.BlockBytes && r.wants(uint32(i)))
	}
	if bad || reply.R > commit {
		t.end(r)
	}
	if !r.ended {
		r.blocks, r.done = reply.Blocks, reply.Done
	} else if reply.Done != nil {
		reply.Done()
	}
}

// cover reports whether all blocks of a read are in runs, and whether these have arrived.
func (t *runs) cover(spans []raid.Span) (covered, arrived bool) {
	arrived = true
	for _, s := range spans {
		r := t.find(s.Key, s.Role)
		if r == nil {
			return false, false
		}
		arrived = arrived && r.blocks != nil
	}
	return true, arrived
}

// gather is Effects.gather for a read whose runs have arrived.
func (t *runs) gather(e *Effects, spans []raid.Span) [][]byte {
	at := len(e.parts)
	var consumed []*run // a later span may need them
	for _, s := range spans {
		r := t.find(s.Key, s.Role)
		e.parts = append(e.parts, r.blocks[s.Key.Block-r.first.Block][s.Off:s.Off+s.Bytes])
		r.unread -= s.Bytes
		if r.unread <= 0 {
			consumed = append(consumed, r)
		}
	}
	for _, r := range consumed {
		t.endIfUnused(r)
	}
	return e.parts[at:len(e.parts):len(e.parts)]
}

// isStream reports whether sequential I/O of this length is a stream: 16 MiB, or less if it would
// displace much of the cache.
func (c *cache) isStream(bytes uint64) bool {
	return bytes > min(16<<20, uint64(c.limit)*raid.BlockBytes/longCachePart)
}

// mayBypass reports whether new runs may begin. once says that the data is unlikely to be read
// again. The cache keeps all other data while it has free space.
func (l *reader) mayBypass(spans []raid.Span, once bool) bool {
	unwanted := l.cache.nearlyFull() || once
	return l.runs.allowed && len(spans) >= l.runs.blocksMin && unwanted
}

// bypassNewReads begins runs for the long reads that were admitted since the last turn. AoE splits
// a long read into frames, so short reads that continue each other are judged as one.
func (l *reader) bypassNewReads(reads []*request) {
	first := len(reads)
	for first > 0 && reads[first-1].order > l.runs.judged {
		first--
	}
	for reads = reads[first:]; len(reads) > 0; {
		n := l.runs.piecesOfFirst(reads)
		last := reads[n-1]
		spans := l.runs.uncovered(reads[:n])
		if l.mayBypass(spans, last.read.once) {
			if last.read.scattered {
				sortByRow(spans)
			}
			l.bypass(spans, last.read.scattered)
		}
		l.runs.judged, reads = last.order, reads[n:]
	}
}

// piecesOfFirst returns how many reads count as one with the first.
func (t *runs) piecesOfFirst(reads []*request) int {
	short := func(r *request) bool { return len(r.spans) < t.blocksMin }
	n := 1
	for n < len(reads) && reads[n].read.continues && short(reads[n-1]) && short(reads[n]) {
		n++
	}
	return n
}

// uncovered lists the blocks of those reads that runs do not cover, until its next call.
func (t *runs) uncovered(reads []*request) []raid.Span {
	t.spans = t.spans[:0]
	for _, r := range reads {
		if covered, _ := t.cover(r.spans); !covered {
			t.spans = append(t.spans, r.spans...)
		}
	}
	return slices.CompactFunc(t.spans, func(a, b raid.Span) bool { return a.Key == b.Key && a.Role == b.Role })
}

// fromRuns answers a read from runs, or lets it wait for them. If it does neither, the read has to
// go through the cache.
func (o *Owner) fromRuns(r *request) (answered, waiting bool) {
	covered, arrived := o.reads.runs.cover(r.spans)
	answered = arrived && o.confirmed(r)
	if answered {
		o.queue.finish(r, raid.DoneRead, o.reads.runs.gather(&o.fx, r.spans))
	}
	return answered, covered && !answered
}

// bypass puts all blocks of a range into runs, or none, and reports which. The runs of scattered
// blocks may have gaps.
func (l *reader) bypass(spans []raid.Span, scattered bool) bool {
	free := l.cache.limit/bypassCachePart - l.cache.inRuns - l.runs.reserved - len(spans)
	if free < 0 {
		return false
	}
	popular, sources := 0, 0
	var missing raid.Roles
	for i, s := range spans {
		if i == 0 || s.Key.Region() != spans[i-1].Key.Region() {
			var ok bool
			if missing, ok = l.missingRoles(s.Key); !ok {
				return false
			}
		}
		if missing.Has(s.Role) {
			sources += l.shards.geo.Layout.K
		}
		x := l.cache.rows[s.Key]
		switch {
		case x != nil && (len(x.queued) > 0 || x.pendSeq > l.commit):
			return false
		case x != nil && (x.comm[s.Role] != nil || x.fetch != nil):
			popular++
		case l.runs.recent.has(s) && l.runs.find(s.Key, s.Role) == nil:
			popular += sampledBlocks
		}
	}
	if 2*popular >= len(spans) || sources > free {
		return false
	}
	l.runs.reserved += sources
	for _, s := range spans {
		var gapMax uint32
		if scattered && l.cache.inRuns < l.cache.limit/bypassCachePart {
			gapMax = gapRowsMax
		}
		if l.runs.find(s.Key, s.Role) == nil {
			l.runs.add(l.now, s, gapMax)
		}
	}
	return true
}

// missingRoles returns the roles of a region whose disks cannot be read now, and whether runs can
// do without them. It excludes hard disks because they are slower than the cache's work per block,
// and would pay dearly for a run that ends unread.
func (l *reader) missingRoles(key raid.RowKey) (missing raid.Roles, ok bool) {
	layout := l.shards.geo.Layout
	for role := range layout.Width() {
		x := l.shards.disk(key, role)
		if x.drive.hard {
			return 0, false
		}
		if !l.answers(x) {
			missing = missing.With(role)
		}
	}
	return missing, bits.OnesCount64(uint64(missing)) <= layout.M
}

// sendRuns sends the Reads of this turn's new runs, all as of one seq.
func (o *Owner) sendRuns() {
	l := &o.reads
	l.planDecoding()
	for _, r := range l.runs.unsent {
		r.sent, r.asOf = true, o.commit
		if len(r.sources) > 0 {
			continue
		}
		out := l.free.out()
		out.run, out.ext, out.first, out.role = r, r.first.Extent, r.first.Block, r.role
		if l.mirrored && r.role == 0 {
			out.role = l.nearestCopy(r.first, 0)
		}
		out.x = l.shards.disk(r.first, out.role)
		o.sendRead(out, r.count, r.asOf)
	}
	l.runs.unsent, l.runs.reserved = l.runs.unsent[:0], 0
}

// recentBlocks is a sample of the blocks that have bypassed the cache, in two generations. Data
// that hosts read again soon belongs in the cache after all.
type recentBlocks struct{ newer, older map[sampledBlock]bool }

type sampledBlock struct {
	key  raid.RowKey
	role int
}

func (r *recentBlocks) add(s raid.Span) {
	if s.Key.Block%sampledBlocks != 0 {
		return
	}
	if r.newer == nil {
		r.newer = map[sampledBlock]bool{}
	}
	r.newer[sampledBlock{s.Key, s.Role}] = true
}

func (r *recentBlocks) has(s raid.Span) bool {
	b := sampledBlock{s.Key, s.Role}
	return s.Key.Block%sampledBlocks == 0 && (r.newer[b] || r.older[b])
}

// limit forgets what a cache of the given size would not have kept.
func (r *recentBlocks) limit(cacheBlocks int) {
	if len(r.newer)*sampledBlocks >= cacheBlocks/2 {
		r.older, r.newer = r.newer, nil
	}
	if len(r.older)*sampledBlocks > cacheBlocks {
		r.older = nil
	}
}
