package owner

import (
	"fmt"
	"maps"
	"slices"

	"clade/raid"
	"clade/raid/backoff"
)

// joinStep is the state of a joining disk (A.4.5).
type joinStep uint8

const (
	joinResuming joinStep = iota + 1 // asking the disk what an earlier resync has left
	joinWiping
	joinSettling // waiting until the batches formed without it have committed
	joinAsking   // asking all in-sync disks which regions have changed
	joinPlanning // all have replied; finding out which of the remaining regions to copy
	joinCopying
	joinClosing // waiting for the last Fill
	joinCatching
)

// join is the resync of one disk: the regions that have changed since it went stale, and how many
// are copied. The owner sends what it asks for.
type join struct {
	x        *disk
	step     joinStep
	stale    raid.Seq                 // S[d] at the beginning
	j        raid.Seq                 // first batch that was formed with it
	asks     []regionsAsk             // questions that have yet to be asked
	asked    map[uint64]regionsAsk    // questions that have yet to be answered, by request
	held     regionSeqs               // as of when an earlier resync filled each region, as the disk reports
	replies  map[uint32]regionReplies // replies by extent, until the copies are planned
	planning planning
	changed  lastChanges                // last change of each region to copy, before j
	touched  map[raid.RegionKey]touched // changes by batches since j
	todo     regionQueue
	missed   *missed                  // the blocks to copy of these regions; nil: all
	lacking  map[raid.RegionKey]int64 // since when all sources of a region have replied without sufficing
	slow     map[raid.RegionKey]int   // how often a source has not replied in time
	inFlight int                      // size of the copies in progress, see cost
	// No copy begins before this time, because the last one found too few sources; while disks are
	// being asked: when to repeat that.
	againNs int64
	repeats int  // how often the disks were asked again which regions changed
	stuck   bool // sources have been insufficient

	parities outdatedParities
	lost     lostBlocks // rows of which the disk has no block any more
	done     int
	total    int
	id       uint64 // of the Wipe or last Fill
}

// planning is the position of a join in the shards whose copies it plans.
type planning struct {
	shards  []raid.ShardRef // those that remain
	region  uint32          // the next one of the first of them
	total   int             // shards at the beginning
	awaited map[uint32]int  // by extent: replies that have not arrived
}

// touched says what batches have changed in a region since the disk takes part.
type touched struct {
	last    raid.Seq
	written blockSet // blocks that they have brought to the disk
}

// regionsAsk is a question to a disk about one of its shards: when its regions last changed, as of
// s, or which of them a resync since s has filled.
type regionsAsk struct {
	x     *disk
	shard raid.ShardRef
	s     raid.Seq
	held  bool
	only  []uint32 // the regions that matter, in any order; nil: all
}

func (a *regionsAsk) request() raid.DiskRequest {
	if a.held {
		return &raid.ReqHeld{Stale: a.s, Extent: a.shard.Extent, Gen: a.shard.Gen}
	}
	return &raid.ReqRegions{S: a.s, Touch: a.x.chain.touch, Extent: a.shard.Extent, Gen: a.shard.Gen,
		Only: slices.Sorted(slices.Values(a.only))}
}

// joins are the disks that are being resynced.
type joins []*join

// of returns the join of a disk, or nil.
func (l joins) of(x *disk) *join {
	if i := slices.IndexFunc(l, func(j *join) bool { return j.x == x }); i >= 0 {
		return l[i]
	}
	return nil
}

// asking returns the join that waits for x to answer this question, or nil.
func (l joins) asking(x *disk, id uint64) *join {
	if i := slices.IndexFunc(l, func(j *join) bool { return j.asked[id].x == x }); i >= 0 {
		return l[i]
	}
	return nil
}

// restartAsking restarts the joins that are asking which regions changed, because one of the asked
// disks is gone.
func (l joins) restartAsking() {
	for _, j := range l {
		if j.step == joinAsking {
			j.x.away.restoreMissed(j.missed)
			j.step, j.asks, j.asked, j.missed = joinSettling, nil, nil, nil
		}
	}
}

// touched notes for all joins that a batch changes a row.
func (l joins) touched(br *batchRow, n raid.Seq, at *shardMap) {
	for _, j := range l {
		k := br.row.key
		t := j.touched[k.Region()]
		t.last = n
		for role, block := range br.fresh {
			if block != nil && !isNoParity(block) && j.x.inJ && at.on(j.x, k, role) {
				t.written.add(k.Block)
			}
		}
		j.touched[k.Region()] = t
	}
}

func newJoin(x *disk, stale raid.Seq) *join {
	return &join{x: x, stale: stale, touched: map[raid.RegionKey]touched{}, lacking: map[raid.RegionKey]int64{},
		slow: map[raid.RegionKey]int{}, parities: outdatedParities{stale: map[*disk]*rowSet{}}}
}

// heldAgainNs is the time after which a disk is asked again what it holds. It may be busy, so its
// silence does not mean that it holds nothing: then it would be wiped.
const heldAgainNs = 10 * second

// changedAgainNs is the time without replies after which the disks are asked again; it doubles each
// time. A large shard takes minutes.
const changedAgainNs = 10 * second

var changedRetries = backoff.New(changedAgainNs, 64*changedAgainNs)

// asksMax is how many questions of a join are open at a time, because a disk's queue is limited. It
// also bounds the extents whose replies are kept in memory.
const asksMax = 64

// wantsToAsk reports whether a further question is due. Questions are sorted by extent, so those on
// which planning waits have been asked before the replies reach their limit.
func (j *join) wantsToAsk() bool {
	return len(j.asks) > 0 && len(j.asked) < asksMax && len(j.replies) < asksMax
}

// ask returns the next question, which is sent with the given id.
func (j *join) ask(id uint64, nowNs int64) regionsAsk {
	a := j.asks[0]
	j.asks = j.asks[1:]
	if len(j.asked) == 0 { // the wait for the budget is not the disk's silence
		j.againNs = max(j.againNs, nowNs+changedAgainNs)
	}
	j.asked[id] = a
	return a
}

// askHeld returns the questions to the disk about what an interrupted resync has left. Disks of the
// first release refuse, as they do not keep that.
func (j *join) askHeld(nowNs int64) (asks []regionsAsk) {
	j.step, j.againNs, j.held = joinResuming, nowNs+heldAgainNs, regionSeqs{}
	var missed map[uint32][]uint32
	if m := j.x.away.missed; m.covers(j.stale) {
		missed = m.rows.regionsByExtent()
	}
	for i, s := range j.x.resyncShards {
		// The first question also tells the disk that a resync begins.
		if i == 0 || missed == nil || missed[s.Extent] != nil {
			asks = append(asks, regionsAsk{x: j.x, shard: s, s: j.stale, held: true})
		}
	}
	return asks
}

// askChanged returns the questions when each region last changed, to every in-sync disk of the
// extents of which the disk has missed something. ready is false if one of its sources cannot be
// asked: then the join waits until that returns, or leaves the in-sync set.
func (j *join) askChanged(commit raid.Seq, nowNs int64, at *shardMap) (asks []regionsAsk, ready bool) {
	shards := j.x.resyncShards
	if j.x.away.complete(j.stale) {
		shards = nil // there is nothing to copy
	}
	for _, s := range shards {
		for pos, y := range at.extent(s.Extent) {
			if y == j.x || !y.inSync {
				continue
			}
			if !y.readable() {
				return nil, false
			}
			shard := raid.ShardRef{Extent: s.Extent, Gen: at.geo.Extents[s.Extent].Shards[pos].Gen, Regions: s.Regions}
			asks = append(asks, regionsAsk{x: y, shard: shard, s: min(commit, j.j-1)})
		}
	}
	j.missed = j.x.away.takeMissed(j.stale)
	if j.missed != nil { // to answer, a disk reads the checksums of each region
		missed := j.missed.rows.regionsByExtent()
		asks = slices.DeleteFunc(asks, func(a regionsAsk) bool { return missed[a.shard.Extent] == nil })
		shards = slices.DeleteFunc(slices.Clone(shards), func(s raid.ShardRef) bool { return missed[s.Extent] == nil })
		for i := range asks {
			if only := missed[asks[i].shard.Extent]; len(only) <= int(asks[i].shard.Regions)/2 {
				asks[i].only = only
			}
		}
	}
	j.planning = planning{shards: shards, total: len(shards), awaited: map[uint32]int{}}
	for _, a := range asks {
		j.planning.awaited[a.shard.Extent]++
	}
	j.todo = regionQueue{}
	j.step, j.changed, j.replies = joinAsking, newLastChanges(), map[uint32]regionReplies{}
	j.againNs, j.repeats = nowNs+changedAgainNs, 0
	return asks, true
}

// repeat returns the first unanswered question to each disk, by request: of two replies the first
// counts. A disk that no longer knows its stream says so, and then the stream is opened again.
func (j *join) repeat(nowNs int64) (ids []uint64) {
	j.repeats++
	j.againNs = nowNs + changedRetries.After(j.repeats)
	var asked raid.DiskSet
	for _, id := range slices.Sorted(maps.Keys(j.asked)) {
		if d := j.asked[id].x.id; !asked.Has(d) {
			asked = asked.With(d)
			ids = append(ids, id)
		}
	}
	return ids
}

// answered takes the reply to a question. It returns why the join must be aborted, if so: a region
// that an in-sync disk omits would not be copied.
func (j *join) answered(r *raid.DiskReply, nowNs int64) (why string) {
	a := j.asked[r.ID]
	delete(j.asked, r.ID)
	if a.held {
		j.againNs = nowNs + heldAgainNs
	}
	fits := r.Extent == a.shard.Extent && len(r.Regions) == int(a.shard.Regions)
	switch {
	case a.held && fits:
		for i, s := range r.Regions {
			if s > 0 {
				j.held.set(raid.RegionKey{Extent: r.Extent, Region: uint32(i)}, s)
			}
		}
	case a.held:
	case !fits:
		return fmt.Sprintf("disk %d does not report the changes of all regions of extent %d", a.x.id, a.shard.Extent)
	default:
		j.againNs = nowNs + changedRetries.After(j.repeats)
		j.replies[r.Extent] = append(j.replies[r.Extent], regionReply{a.x.id, a.s, r.Regions})
		j.planning.awaited[r.Extent]--
	}
	return ""
}

// enter makes the disk take part in every batch from next on.
func (j *join) enter(next raid.Seq) {
	j.x.inJ, j.x.chain.known, j.x.chain.from = true, true, next
	j.j, j.step = next, joinSettling
}

// planMax is how many regions are planned in one turn: a disk may have millions, and the node has a
// lease to renew.
const planMax = 1 << 12

// plannable reports whether plan has work to do.
func (j *join) plannable() bool {
	p := &j.planning
	return j.step == joinPlanning || (j.step == joinAsking && len(p.shards) > 0 && p.awaited[p.shards[0].Extent] == 0)
}

// plan lists the regions to copy: those that changed after the disk went stale, and after an
// earlier resync filled them. For an empty disk (S = 0, wiped) these are all regions that ever
// changed. A region that no in-sync disk saw change is zeros on both sides. Each extent is planned
// when its replies have arrived, because the replies for a whole disk can take gigabytes.
func (j *join) plan(geo *raid.Geometry, doubted raid.DiskSet, commit raid.Seq) {
	p := &j.planning
	for n := 0; len(p.shards) > 0; p.shards, p.region = p.shards[1:], 0 {
		s := &p.shards[0]
		if p.awaited[s.Extent] > 0 || n >= planMax {
			return
		}
		if p.region == 0 && len(doubted) == 0 && j.replies[s.Extent].unchanged(geo.Layout.K, j.stale) {
			p.region = s.Regions
			n += int(s.Regions) / 32 // comparing is that much faster than planning
		}
		for ; p.region < s.Regions; p.region++ {
			n++
			if n > planMax {
				return
			}
			k := raid.RegionKey{Extent: s.Extent, Region: p.region}
			if j.missed != nil && j.missed.nothingOf(k) {
				continue // only other disks' blocks have changed
			}
			has := max(j.stale, j.held.get(k))
			c := j.replies[s.Extent].last(geo, k, has, doubted)
			if (has > 0 || c.any > 0) && j.mayMeetOldData(geo, k, c.any, doubted) {
				c = lastChange{unknownChange, unknownChange}
			}
			if c.any > has && commit > 0 {
				j.todo.push(k)
				j.changed.set(k, c)
			}
		}
		delete(j.replies, s.Extent)
	}
	j.step, j.againNs, j.total = joinCopying, 0, j.todo.len
}

// status returns the progress of the resync.
func (j *join) status() raid.ResyncStatus {
	s := raid.ResyncStatus{Disk: j.x.id, Done: j.done, Total: j.total, Scanning: j.step < joinCopying}
	if p := &j.planning; s.Scanning && j.step >= joinAsking {
		s.ScannedPercent = 100 * (p.total - len(p.shards)) / max(p.total, 1)
	}
	return s
}

// missedNothing reports whether a joining disk already has all of a region that was to be copied.
// Its copy is then as good as that of the sources.
func (j *join) missedNothing(k raid.RegionKey) bool {
	return j.changed.get(k).sure <= max(j.stale, j.held.get(k))
}

// more reports whether there is more to copy, and fewer than window regions are in flight.
func (j *join) more(window int) bool {
	return j.step == joinCopying && j.todo.len > 0 && j.inFlight < window*raid.BlocksPerRegion
}

// next returns the copy of the region that is next.
func (j *join) next() *fillJob {
	k := j.todo.pop()
	c := regionJob(jobResync, j.x, k)
	c.join = j
	if j.missed != nil {
		c.narrow(j.missed.ranges(k))
	}
	return c
}

// filled reports whether all regions are copied.
func (j *join) filled() bool { return j.inFlight == 0 && j.todo.len == 0 && j.parities.marking == 0 }

// copied notes that the disk has a region.
func (j *join) copied(k raid.RegionKey) {
	j.done++
	delete(j.lacking, k)
}

// failed notes that a region could not be copied now; allReplied says that every source has
// replied. It is copied later. What the disk has got so far stays good, since it takes part in
// every batch. The first time failed reports true.
func (j *join) failed(k raid.RegionKey, heardAll bool, nowNs int64) (first bool) {
	j.todo.push(k)
	switch {
	case !heardAll:
		delete(j.lacking, k) // a disk that was away may take as long to become readable again
	case j.lacking[k] == 0:
		j.lacking[k] = nowNs
	}
	if !heardAll || len(j.lacking) >= j.todo.len { // else the others come first
		j.againNs = nowNs + second
	}
	first, j.stuck = !j.stuck, true
	return first
}

// refused takes a disk's refusal of a copy. It reports whether the copy was of a part of a region:
// then the whole region is copied, because the disk has lost the checksums of the rest.
func (j *join) refused(c *fillJob, nowNs int64) bool {
	if j.missed == nil {
		return false
	}
	if c.ranges == nil {
		j.missed.noteRefusal(c.key, nowNs)
		return false
	}
	j.missed.copyWhole(c.key)
	j.todo.push(c.key)
	return true
}

// lastChange bounds when a region last changed.
type lastChange struct {
	any raid.Seq // not later than this, by all replies
	// Nor later than this, by a disk that knows every change. A damaged page elsewhere raises any,
	// not this.
	sure raid.Seq
}

// unknownChange is the last change of a region if no remaining disk can know it.
const unknownChange = raid.Seq(1) << 62

// regionReplies is what in-sync disks reply about the regions of one extent. A single one would not
// do: a disk that was rebuilt recently, or was out of sync at the time, may not know of a change
// (B: C16).
type regionReplies []regionReply

// regionReply is one disk's reply: when the regions of the extent last changed, as of s.
type regionReply struct {
	disk    raid.DiskID
	s       raid.Seq
	changed []raid.Seq
}

// complete reports whether the disks that are not doubted know all changes of a region: one parity
// does, as it takes part in every change, or all data together (B: C24).
func (l regionReplies) complete(geo *raid.Geometry, k raid.RegionKey, doubted raid.DiskSet) bool {
	data := 0
	for i := range l {
		if doubted.Has(l[i].disk) {
			continue
		}
		if geo.RoleOn(l[i].disk, k.Extent, k.Region) >= geo.Layout.K {
			return true
		}
		data++
	}
	return data >= geo.Layout.K
}

// unchanged reports whether no region has changed since a seq. Any k disks know all changes.
func (l regionReplies) unchanged(k int, since raid.Seq) bool {
	return len(l) >= k && !slices.ContainsFunc(l, func(r regionReply) bool { return slices.Max(r.changed) > since })
}

// last returns when a region last changed. has is the seq up to which the resyncing disk has the
// region. A reply of s itself may mean that its page is damaged.
func (l regionReplies) last(geo *raid.Geometry, k raid.RegionKey, has raid.Seq, doubted raid.DiskSet) (c lastChange) {
	if !l.complete(geo, k, nil) {
		return lastChange{unknownChange, unknownChange}
	}
	known := false
	for i := range l {
		seq := l[i].changed[k.Region]
		c.any = max(c.any, seq)
		if seq < l[i].s && geo.RoleOn(l[i].disk, k.Extent, k.Region) >= geo.Layout.K {
			c.sure, known = max(c.sure, seq), true
		}
	}
	if !known {
		c.sure = c.any
	}
	if len(doubted) > 0 && !l.complete(geo, k, doubted) { // it may have changed later
		c.sure = unknownChange
		// Any copy of a mirror may have been kept as old data, even one from an older image.
		mayBeImage := geo.Layout.K == 1
		if (c.any == has || mayBeImage) && has > 0 {
			c.any = unknownChange
		}
	}
	return c
}

// doubted returns the disks whose region tables cannot be trusted for the resync of disk d. If d
// was stale when the volume was forced, other disks may have been resynced since from sources that
// lacked changes. They report that such a region changed at the commit point of that resync, and d
// may appear to be complete up to that point. f are the disks with which this epoch began.
func doubted(v *raid.Volume, d raid.DiskID, f raid.DiskSet) raid.DiskSet {
	switch {
	case v.Member(d).Since >= v.ForcedIn:
		return nil
	case v.ForcedIn != v.Epoch:
		return v.Disks()
	}
	return v.Disks().Minus(f)
}
