package owner

import "clade/raid"

// groupCommit is an adaptive group-commit delay. After a commit, initiators usually send their next
// writes within moments. If the first write became a batch of its own, the others would wait behind
// it, and batches would stay small. So while no batch is in flight, the first writes wait until
// about as many have arrived as the last time, but never long.
type groupCommit struct {
	expected   int   // number of writes in the last batch and behind it when it committed
	untilNs    int64 // when the wait ends
	waiting    bool  // writes are waiting now
	startCount int   // number of writes when the wait began; 0: the last wait has been evaluated
	fruitless  int   // consecutive waits during which no write arrived
	skip       int   // number of further batches that do not wait at all
}

const (
	groupDelayMaxNs    = 300_000   // initiators that take longer are busy with other work
	groupDelayMinNs    = 40_000    // shorter waits, with disks as fast as memory, are useless
	groupBytesMax      = 128 << 10 // the cost of larger batches depends on their bytes, not on their number
	fruitlessWaitsMax  = 4
	batchesWithoutWait = 256
)

// committed notes the commit of a batch, how long it took since it was formed, and the number of
// writes in it and behind it. The wait is at most half as long as the batch took.
func (c *groupCommit) committed(nowNs, tookNs int64, writes, bytes int) {
	c.expected, c.untilNs = writes, nowNs
	if d := min(tookNs/2, groupDelayMaxNs); d >= groupDelayMinNs && bytes <= groupBytesMax {
		c.untilNs += d
	}
}

// shouldWait reports whether the writes that are ready should wait for more. Seven eighths of the
// expected number suffice, as the last ones may never come.
func (c *groupCommit) shouldWait(nowNs int64, writes int) bool {
	if c.skip == 0 && nowNs < c.untilNs && writes < c.expected-c.expected/8 {
		c.waiting = true
		if c.startCount == 0 {
			c.startCount = writes
		}
		return true
	}
	c.waiting = false
	c.skip = max(c.skip-1, 0)
	if c.startCount != 0 {
		c.learn(writes > c.startCount)
	}
	return false
}

// learn evaluates a wait. If initiators never send their next write promptly, most batches skip the
// delay.
func (c *groupCommit) learn(arrived bool) {
	c.startCount = 0
	if arrived {
		c.fruitless = 0
		return
	}
	c.fruitless++
	if c.fruitless >= fruitlessWaitsMax {
		// After these, a single wait shows whether that has changed.
		c.fruitless, c.skip = fruitlessWaitsMax-1, batchesWithoutWait
	}
}

// expired reports once that the wait has ended.
func (c *groupCommit) expired(nowNs int64) bool {
	if !c.waiting || nowNs < c.untilNs {
		return false
	}
	c.waiting = false
	return true
}

// stream tracks writes that each begin where the last one ended, as when a large file is written. A
// batch that ends within a stripe has to encode parity that the next batch encodes again, perhaps
// after reading old blocks. So the writes of an incomplete last stripe are left for the next batch,
// once, if there are other writes.
type stream struct {
	from, next uint64 // offsets in the volume
	stripe     uint64 // start of the stripe that contains next
	wait       stripeWait
}

func (s *stream) follow(offset uint64, bytes int) {
	if offset != s.next {
		s.from = offset
	}
	s.next = offset + uint64(bytes)
	s.wait.admitted(bytes)
}

// unfinished reports whether the stream has written a whole stripe and is in the middle of the next
// one.
func (s *stream) unfinished(g *raid.Geometry) bool {
	if g.Layout.K == 1 || g.Layout.M == 0 {
		return false
	}
	bytes := uint64(g.Layout.K) * uint64(g.Layout.UnitBytes)
	s.stripe = stripeStart(g, s.next)
	return s.stripe < s.next && s.from+bytes <= s.stripe
}

// stripeStart returns the start of the stripe that contains an offset.
func stripeStart(g *raid.Geometry, offset uint64) uint64 {
	bytes := uint64(g.Layout.K) * uint64(g.Layout.UnitBytes)
	start := g.Starts[g.ExtentAt(offset)]
	return start + (offset-start)/bytes*bytes
}

// awaits reports whether the rest of a write's rows is still to come. Call unfinished first.
func (s *stream) awaits(g *raid.Geometry, r *request) bool {
	unit := uint64(g.Layout.UnitBytes)
	if r.deferred || r.offset < s.stripe || r.offset+uint64(r.bytes) > s.next || uint64(r.bytes) > unit {
		return false
	}
	last := s.stripe + g.RowSpread() + (r.offset-s.stripe)%unit // the corresponding place in the rows' last data blocks
	return last+uint64(r.bytes) > s.next
}
