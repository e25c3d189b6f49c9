package owner

import "clade/raid"

// company is an adaptive group-commit delay. After a commit, initiators usually send their next writes within moments. If the first of these became a
// batch of its own, all others would wait behind it, and there would be many small batches. So while no batch is in flight, the first writes wait
// until about as many have arrived as the last time, but never long.
type company struct {
	expected int   // number of writes in the last batch and behind it when it committed
	untilNs  int64 // when the wait ends
	waiting  bool  // writes are waiting now
	first    int   // number of writes when the wait began; 0: the last wait has been evaluated
	vain     int   // waits in a row during which no write arrived
	alone    int   // number of further batches that do not wait at all
}

const (
	companyLongestNs  = 300_000   // initiators that take longer are busy otherwise
	companyShortestNs = 40_000    // shorter waits, with disks as fast as memory, are useless
	companyBytesMax   = 128 << 10 // the cost of larger batches depends on their bytes, not on their number
	companyVainMax    = 4
	companyAlone      = 256
)

// committed notes the commit of a batch, how long it took since it was formed, and the number of writes in it and behind it. The wait is at most half
// as long as the batch took.
func (c *company) committed(nowNs, tookNs int64, writes, bytes int) {
	c.expected, c.untilNs = writes, nowNs
	if d := min(tookNs/2, companyLongestNs); d >= companyShortestNs && bytes <= companyBytesMax {
		c.untilNs += d
	}
}

// awaited reports whether this many writes, which could go now, should wait for more. Seven eighths of the expected number suffice, as the last ones
// may never come.
func (c *company) awaited(nowNs int64, writes int) bool {
	if c.alone == 0 && nowNs < c.untilNs && writes < c.expected-c.expected/8 {
		if c.waiting = true; c.first == 0 {
			c.first = writes
		}
		return true
	}
	c.waiting = false
	c.alone = max(c.alone-1, 0)
	if c.first != 0 {
		c.learn(writes > c.first)
	}
	return false
}

// learn evaluates a wait. For initiators that never return at once, most batches do not wait.
func (c *company) learn(came bool) {
	c.first = 0
	if came {
		c.vain = 0
		return
	}
	if c.vain++; c.vain >= companyVainMax {
		c.vain, c.alone = companyVainMax-1, companyAlone // after these, a single wait shows whether that has changed
	}
}

// over reports once that the wait has ended.
func (c *company) over(nowNs int64) bool {
	if !c.waiting || nowNs < c.untilNs {
		return false
	}
	c.waiting = false
	return true
}

// stream tracks writes that each begin where the last one ended, as when a large file is written. A batch that ends within a stripe has to encode
// parity that the next batch encodes again, perhaps after reading old blocks. So the writes of an incomplete last stripe are left for the next batch,
// once, if there are other writes.
type stream struct {
	from, next uint64 // offsets in the volume
	stripe     uint64 // start of the stripe in which next lies
}

func (s *stream) follow(offset uint64, bytes int) {
	if offset != s.next {
		s.from = offset
	}
	s.next = offset + uint64(bytes)
}

// unfinished reports whether the stream has written a whole stripe and is in the middle of the next one.
func (s *stream) unfinished(g *raid.Geometry) bool {
	if g.Layout.K == 1 || g.Layout.M == 0 {
		return false
	}
	bytes := uint64(g.Layout.K) * uint64(g.Layout.UnitBytes)
	start := g.Starts[g.ExtentAt(s.next)]
	s.stripe = start + (s.next-start)/bytes*bytes
	return s.stripe < s.next && s.from+bytes <= s.stripe
}

// awaits reports whether the rest of a write's rows is still to come. Call unfinished first.
func (s *stream) awaits(g *raid.Geometry, r *request) bool {
	unit := uint64(g.Layout.UnitBytes)
	if r.left || r.offset < s.stripe || r.offset+uint64(r.bytes) > s.next || uint64(r.bytes) > unit {
		return false
	}
	last := s.stripe + g.RowSpread() + (r.offset-s.stripe)%unit // the corresponding place in the rows' last data blocks
	return last+uint64(r.bytes) > s.next
}
