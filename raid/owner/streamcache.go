package owner

import "clade/raid"

// A stream passes through a nearly full cache without staying there: each row that it has finished
// reading or writing is evicted first. So a stream does not displace the data that hosts use often,
// and its next blocks reuse memory that the CPU has still cached. Until then, its rows are like all
// others, so ordering and faults need no further rules.

// demote makes a row the next one to be evicted, unless it is used again.
func (c *cache) demote(r *row) {
	r.unlink()
	r.prev, r.next = c.head.prev, &c.head
	r.prev.next, r.next.prev = r, r
	r.used, r.demoted = false, true
}

// demoteWritten demotes the rows of a committed batch that the current stream has left behind.
func (o *Owner) demoteWritten(b *batch) {
	for _, r := range b.reqs {
		o.cache.demoteUncached(r)
	}
	s := &o.forming.stream
	if b.bytes < o.cfg.LongBytes || !o.cache.isStream(s.next-s.from) {
		return
	}
	for _, br := range b.rows {
		end := o.geo.Address(br.row.key, o.cache.k-1) + raid.BlockBytes
		if s.from < end && end <= s.next {
			o.cache.demote(br.row)
		}
	}
}

// demoteUncached demotes the rows that the uncached part of a write has completed. A block map
// allocates row by row, so the next write may still need a row whose last block is unwritten.
func (c *cache) demoteUncached(r *request) {
	for i, s := range r.spans {
		if s.At < r.hints.uncached && s.Role == c.k-1 {
			c.demote(r.rows[i])
			r.rows[i].unwanted = true
		}
	}
}

// demoteRead demotes the rows in which a read has consumed the last block that was read ahead.
func (c *cache) demoteRead(r *request) {
	for i, x := range r.rows {
		s := r.spans[i]
		if !x.ahead.Has(s.Role) || s.Off+s.Bytes < raid.BlockBytes {
			continue
		}
		x.ahead &^= raid.Roles(0).With(s.Role)
		if x.ahead == 0 && x.commSeq == 0 {
			c.demote(x)
		}
	}
}
