package owner

import (
	"clade/raid"
	"clade/raid/rule"
)

// A stream of writes passes through a nearly full cache without staying there. So it does not evict
// the data that hosts use often, and its next blocks reuse memory that the CPU has still cached.
// Until they commit, its rows are like all others, so ordering and faults need no further rules.

// writeAround lists the rows of a committed batch that the current stream has left behind.
func (o *Owner) writeAround(b *batch) {
	s := &o.forming.stream
	streamed := b.bytes >= o.cfg.LongBytes && o.cache.isStream(s.next-s.from)
	if !streamed || !o.cache.nearlyFull() || rule.Off("WRITE_AROUND") {
		return
	}
	for _, br := range b.rows {
		end := o.geo.Address(br.row.key, o.cache.k-1) + raid.BlockBytes
		if s.from < end && end <= s.next {
			o.cache.written = append(o.cache.written, br.row.key)
		}
	}
}

// evictWritten evicts the rows that writeAround has listed, unless they are in use again.
func (c *cache) evictWritten(commit raid.Seq) {
	for _, key := range c.written {
		if r := c.rows[key]; r != nil && !r.pinned(commit) {
			c.forget(r)
		}
	}
	c.written = c.written[:0]
}
