package owner

import (
	"slices"

	"clade/raid"
)

// jobKind says what a fillJob is for.
type jobKind uint8

const (
	jobRepair   jobKind = iota + 1 // rebuilds bad blocks that a read or a scrub has found (A.4.7)
	jobMarkLost                    // marks parity blocks as lost, and reads nothing: see keepOld
	jobScrub                       // reads a region from all disks to compare them, and sends nothing
	jobResync                      // rebuilds a region for a joining disk (A.4.5)
	jobMigrate                     // copies a region to a destination shard
	jobRelayout                    // a Fill that the recoder has sent; only its reply is awaited
	jobSalvage                     // reads a region from all in-sync disks: see repairParity
)

// bulk reports whether jobs of this kind fill whole shards, as opposed to fixing or checking
// blocks.
func (k jobKind) bulk() bool { return k == jobResync || k == jobMigrate || k == jobRelayout }

// fillJob is background work on one region. Most kinds read the region from other disks, rebuild
// the blocks of disk x, and send them to x as a Fill.
type fillJob struct {
	kind       jobKind
	x          *disk          // nil for jobScrub
	join       *join          // jobResync, and jobMarkLost: the resync that waits for it
	move       *pendingRegion // jobMigrate and jobRelayout
	sourceRole raid.Roles     // jobMigrate: the role of the source shard, whose good blocks are copied directly
	key        raid.RegionKey
	first      uint32
	count      uint32
	only       []uint32     // exactly these block numbers; nil: all
	ranges     []blockRange // what a join knows its disk to have missed; nil: first and count
	seeks      bool         // each range costs a hard disk a seek
	s          raid.Seq
	src        raid.Roles
	lost       raid.Roles // roles of which a block was bad or whose disk did not answer
	got        [][][]byte
	read       []func()   // Done functions of the replies in got
	loan       *raid.Loan // pooled memory of the Fill; nil: left to the garbage collector
	wait       int
	locked     bool
	ended      bool // cancelled
	filled     bool // the disk has it
	damage     damage
	sent       sentFill

	ticket ticket // jobResync and jobMigrate
}

// sentFill is the request with which a job writes its blocks.
type sentFill struct {
	id   uint64
	atNs int64
}

// damage is what a disk has reported about the blocks that a job repairs.
type damage struct {
	why    string // may be empty
	blocks int    // that it could not read, or not as they were written

	reported bool // one event covers all repairs after a power cut
}

// regionJob returns a job for a whole region.
func regionJob(kind jobKind, x *disk, k raid.RegionKey) *fillJob {
	return &fillJob{kind: kind, x: x, key: k, first: k.Row(0).Block, count: raid.BlocksPerRegion}
}

// copies are the jobs in progress.
type copies []*fillJob

// to returns the jobs for a disk, in a new slice.
func (l copies) to(x *disk) (out copies) {
	for _, c := range l {
		if c.x == x {
			out = append(out, c)
		}
	}
	return out
}

// sent returns the job whose Fill to x has this id, nil if there is none.
func (l copies) sent(x *disk, id uint64) *fillJob {
	// 0: the Fill is not sent yet.
	i := slices.IndexFunc(l, func(c *fillJob) bool { return c.x == x && c.sent.id == id && id != 0 })
	if i < 0 {
		return nil
	}
	return l[i]
}

// repairs reports whether a bad block of x needs no further job: it is being rebuilt, or there are
// too many jobs.
func (l copies) repairs(x *disk, k raid.RowKey) bool {
	n := 0
	for _, c := range l {
		if !c.kind.bulk() {
			n++
		}
		if c.kind != jobResync && c.x == x && c.key == k.Region() && slices.Contains(c.only, k.Block) {
			return true
		}
	}
	return n >= repairsMax
}

const repairsMax = 16

// narrow restricts a copy to some ranges of its region.
func (c *fillJob) narrow(ranges []blockRange) {
	c.ranges = ranges
	c.seeks = c.x != nil && c.x.drive.hard
	for _, r := range ranges {
		for i := range r.count {
			c.only = append(c.only, r.first+i)
		}
	}
}

// rangeCost is the overhead of each range, in blocks.
const rangeCost = 4

// cost returns the size of a copy in blocks, with its overhead.
func (c *fillJob) cost() int {
	if c.ranges == nil {
		return raid.BlocksPerRegion
	}
	if c.seeks {
		return min(len(c.only)+seekCost*len(c.ranges), raid.BlocksPerRegion)
	}
	return len(c.only) + rangeCost*len(c.ranges)
}

func (c *fillJob) toRead() []blockRange {
	if c.ranges != nil {
		return c.ranges
	}
	return []blockRange{{c.first, c.count}}
}

// blocks returns the block numbers that the Fill will carry.
func (c *fillJob) blocks() []uint32 {
	if c.only != nil {
		return c.only
	}
	out := make([]uint32, c.count)
	for i := range out {
		out[i] = c.first + uint32(i)
	}
	return out
}

// lacks reports whether the disk may lack the current version of a block. Blocks between the missed
// ones are copied too, although the disk may hold their only good copy.
func (c *fillJob) lacks(no uint32) bool {
	if c.kind != jobResync || c.join.missed == nil {
		return true
	}
	set := c.join.missed.rows.region(c.key)
	return set.has(no)
}

// source returns a further role to read; ok is false if there is none.
func (c *fillJob) source(at *shardMap) (role int, ok bool) {
	for _, itself := range []bool{true, false} {
		for role := range at.geo.Layout.Width() {
			x := at.disk(raid.RowKey{Extent: c.key.Extent, Block: c.first}, role)
			if c.sourceRole.Has(role) == itself && x != c.x && !c.src.Has(role) &&
				(!c.lost.Has(role) || c.got[role] != nil) && x.readable() {
				c.src = c.src.With(role)
				return role, true
			}
		}
	}
	return 0, false
}

// take keeps the blocks of a reply.
func (c *fillJob) take(out *readOut, r *raid.DiskReply) {
	if r.Done != nil {
		c.read = append(c.read, r.Done)
	}
	if c.sourceRole.Has(out.role) {
		c.move.corrupt = r.Seq == raid.ReadCorrupt
	}
	if c.ranges == nil {
		c.got[out.role] = r.Blocks
		return
	}
	if c.got[out.role] == nil {
		c.got[out.role] = make([][]byte, c.count)
	}
	copy(c.got[out.role][out.first-c.first:], r.Blocks)
}

// lose drops a source: what it has returned does not count, and its other replies are not waited
// for.
func (c *fillJob) lose(role int, reads *outs) {
	c.lost, c.got[role] = c.lost.With(role), nil
	c.wait -= reads.forget(c, role)
}

// forgetRead releases the blocks that were read.
func (c *fillJob) forgetRead() {
	c.got = nil
	for _, done := range c.read {
		done()
	}
	c.read = nil
}

// allReplied reports whether every in-sync disk has replied.
func (c *fillJob) allReplied(at *shardMap) bool {
	for role := range c.got {
		if x := at.disk(raid.RowKey{Extent: c.key.Extent, Block: c.first}, role); x != c.x && x.inSync &&
			c.got[role] == nil {
			return false
		}
	}
	return true
}

// lostAfterNs is how long a joining disk waits for blocks that its sources cannot read: a disk may
// be unreadable for a while.
const lostAfterNs = 40 * second

// lostPermanently reports whether blocks for a joining disk are lost: every in-sync disk has been
// asked, repeatedly. One corrupt block on a source must not keep the disk from its redundancy.
func (c *fillJob) lostPermanently(at *shardMap, nowNs int64) bool {
	if c.kind == jobMigrate { // the source shard stays while it may still return the blocks (T14)
		absent := func(blocks [][]byte) bool { return blocks == nil }
		return c.move.corrupt && c.move.fails >= failuresConfirmLoss && !slices.ContainsFunc(c.got, absent)
	}
	return c.kind == jobResync && c.join.lacking[c.key] != 0 && nowNs-c.join.lacking[c.key] >= lostAfterNs &&
		c.allReplied(at)
}

// good puts the good blocks of a row that were read into shards, by role, at most k. It returns
// their number.
func (c *fillJob) good(no uint32, shards [][]byte, k int) (n int) {
	clear(shards)
	for role, blocks := range c.got {
		if n < k && blocks != nil && len(blocks[no-c.first]) == raid.BlockBytes {
			shards[role] = blocks[no-c.first]
			n++
		}
	}
	return n
}

// shortBy returns how many further sources the row with the fewest good blocks needs.
func (c *fillJob) shortBy(k int) (worst int) {
	shards := make([][]byte, len(c.got))
	for _, no := range c.blocks() {
		if !c.lacks(no) {
			continue
		}
		n := c.good(no, shards, k)
		for role := range shards {
			if c.sourceRole.Has(role) && shards[role] != nil {
				n = k
			}
		}
		worst = max(worst, k-n)
	}
	return worst
}

// repairsFromCache reports whether this is a repair, and the cache has all that its sources lack.
func (c *fillJob) repairsFromCache(at *shardMap, code *raid.Coder, cache *cache) bool {
	if c.kind != jobRepair {
		return false
	}
	_, lost := c.fill(at, code, cache, nil)
	return len(lost) == 0
}

var lostData = make([]byte, raid.BlockBytes)

// fill returns the message that brings the disk its blocks, rebuilt from what was read and from the
// cache, and the numbers of those that are lost. For whole regions the memory is lent.
func (c *fillJob) fill(at *shardMap, code *raid.Coder, cache *cache,
	lend func(bytes int) *raid.Loan) (req *raid.ReqFill, lost []uint32) {
	role, gen := at.geo.Held(c.x.id, c.key)
	req = &raid.ReqFill{S: c.s, R: c.s, Extent: c.key.Extent, Gen: gen, Region: c.key.Region}
	var given touched
	if c.kind == jobResync {
		req.Resync, req.Touch = true, c.join.changed.get(c.key).sure
		given = c.join.touched[c.key]
		req.R = min(max(c.join.changed.get(c.key).any, given.last), c.s) // a damaged page answers the largest seq
	}
	// Later changes are in records of the destination disk, or were resynced.
	if c.kind == jobMigrate && c.move.last > 0 {
		req.R = min(c.move.last, c.s)
	}
	shards, blocks := make([][]byte, code.K+code.M), c.blocks()
	var buffer []byte
	if bytes := len(blocks) * raid.BlockBytes; bytes != raid.RegionBytes || !c.kind.bulk() || lend == nil {
		buffer = make([]byte, bytes)
	} else {
		c.loan = lend(bytes)
		buffer = c.loan.Bytes
	}
	req.Blocks = make([]raid.Block, 0, len(blocks))
	for i, no := range blocks {
		have := c.good(no, shards, code.K)
		if have < code.K {
			have += addCached(shards, cache.rows[raid.RowKey{Extent: c.key.Extent, Block: no}])
		}
		if have < code.K {
			have += addUnused(shards, at.geo, raid.RowKey{Extent: c.key.Extent, Block: no})
		}
		if have < code.K && shards[role] == nil {
			if !given.written.has(no) && c.lacks(no) { // otherwise the disk has the current version
				req.Blocks = append(req.Blocks,
					raid.Block{Extent: c.key.Extent, Gen: gen, No: no | raid.LostBlock, Data: lostData})
				lost = append(lost, no)
			}
			continue
		}
		own := buffer[i*raid.BlockBytes : i*raid.BlockBytes : (i+1)*raid.BlockBytes]
		if shards[role] == nil {
			shards[role] = own
			code.Rebuild(shards, raid.Roles(0).With(role))
		} else { // from the cache, whose memory may be reused before the disk gets this
			shards[role] = append(own, shards[role]...)
		}
		req.Blocks = append(req.Blocks, raid.Block{Extent: c.key.Extent, Gen: gen, No: no,
			Sum: raid.ChecksumOf(shards[role]), Data: shards[role]})
	}
	return req, lost
}

// addUnused adds the blocks of a row that have no address, and returns their number. They are
// zeros, and must never be marked as lost: no host could write them again.
func addUnused(shards [][]byte, g *raid.Geometry, key raid.RowKey) (n int) {
	for role := range g.Layout.K {
		if shards[role] == nil && !g.Holds(key.Extent, key.Block, role) {
			shards[role] = lostData
			n++
		}
	}
	return n
}

// addCached adds cached blocks of a row to the good ones, and returns their number. While the
// region is locked these are the committed versions.
func addCached(shards [][]byte, x *row) (n int) {
	if x == nil {
		return 0
	}
	for role, b := range x.comm {
		if shards[role] == nil && b != nil {
			shards[role] = b
			n++
		}
	}
	return n
}
