package owner

import "clade/raid"

// Reading ahead. Initiators read large amounts in small frames, one after the other, so disks would
// be asked for a few blocks at a time. When reads follow each other and the cache lacks their data,
// the next blocks are fetched in long runs before they are requested. These fetches follow the same
// rules as all others (A.4.6).

const (
	sequencesMax   = 16      // sequences of one volume that are tracked at a time
	aheadBytesMax  = 2 << 20 // the most that is read ahead
	gapBytesMax    = 4 << 20 // a stream may skip this much, such as a block map's own blocks
	aheadCachePart = 32      // each sequence gets this part of the cache, so all together at most half
	longCachePart  = 4       // a sequence is long once it has read this part of the cache
)

// sequence is a series of reads that each begin where the last one ended.
type sequence struct {
	next   uint64 // where the next read would begin
	length uint64 // bytes read so far
	ahead  uint64 // end of what was read ahead; 0: the cache had everything
	usedAt uint64 // admission number of its last read

	last      raid.Span // of its last read
	beforeGap uint64    // length of a sequence that it probably continues
}

// sequences holds the most recent sequences.
type sequences struct {
	list [sequencesMax]sequence
	due  []*sequence // those that got further in this turn

	after uint64      // bytes read in order before reading ahead begins
	spans []raid.Span // of what is being looked at
}

// follow notes a read of n bytes at off, the one with that admission number, and returns its
// sequence.
func (q *sequences) follow(off uint64, n int, order uint64) *sequence {
	oldest := &q.list[0]
	var beforeGap uint64
	for i := range q.list {
		s := &q.list[i]
		if s.length > 0 && s.next == off {
			s.next += uint64(n)
			s.length = max(s.length, s.beforeGap) + uint64(n)
			s.usedAt = order
			if len(q.due) == 0 || q.due[len(q.due)-1] != s {
				q.due = append(q.due, s)
			}
			return s
		}
		if s.length > gapBytesMax && off-s.next <= gapBytesMax {
			beforeGap = max(beforeGap, s.length)
		}
		if s.usedAt < oldest.usedAt {
			oldest = s
		}
	}
	*oldest = sequence{next: off + uint64(n), length: uint64(n), beforeGap: beforeGap, usedAt: order}
	return oldest
}

// longerThan counts the sequences that have read more than the given number of bytes.
func (q *sequences) longerThan(bytes uint64) (n int) {
	for i := range q.list {
		if q.list[i].length > bytes {
			n++
		}
	}
	return n
}

// wants returns the range to read ahead, for a window of the given size. due is false while at
// least half of the window has been read ahead.
func (s *sequence) wants(window, size uint64) (from, to uint64, due bool) {
	return max(s.ahead, s.next), min(s.next+window, size), s.ahead <= s.next+window/2
}

// readAhead fetches what will probably be read next of a volume of this size. It runs after the
// reads of this turn have requested the blocks that they lack. It stops when it has used the
// budget, and returns the bytes that it has used.
func (l *reader) readAhead(size uint64, budget int) (used int) {
	q := &l.ahead
	for _, s := range q.due {
		if s.length < q.after || (s.ahead == 0 && !l.lacking(s.last)) || len(l.stuck) > 0 || used >= budget {
			continue
		}
		cacheBytes := uint64(l.cache.limit) * raid.BlockBytes
		window, long := min(s.length, aheadBytesMax, cacheBytes/aheadCachePart), cacheBytes/longCachePart
		if from, to, due := s.wants(window, size); due {
			l.cache.streamedMin = q.longerThan(long) * int(2*window/raid.BlockBytes)
			s.ahead = 0
			if from < to && l.fetchRange(from, int(to-from), s.length > long, l.cache.isStream(s.length)) {
				s.ahead = to
				used += int(to - from)
			}
		}
	}
	q.due = q.due[:0]
	return used
}

// lacking reports whether a block is still being fetched.
func (l *reader) lacking(s raid.Span) bool {
	x := l.cache.rows[s.Key]
	return (x != nil && x.fetch != nil) || l.runs.find(s.Key, s.Role) != nil
}

// fetchRange starts to fetch the blocks of a range that the cache lacks, and reports whether there
// are any.
func (l *reader) fetchRange(off uint64, n int, long, stream bool) (any bool) {
	l.ahead.spans = l.shards.geo.Spans(l.ahead.spans[:0], off, n)
	if l.mayBypass(l.ahead.spans, stream) && l.bypass(l.ahead.spans) {
		return true
	}
	for _, s := range l.ahead.spans {
		x := l.cache.rows[s.Key]
		if x == nil || !x.streamed { // reading ahead must not make a streamed row count as consumed
			isNew := x == nil
			x = l.cache.get(s.Key)
			if isNew && long {
				x.streamed, l.cache.streamed = true, append(l.cache.streamed, s.Key)
			}
		}
		if x.comm[s.Role] == nil && (x.fetch == nil || !(x.fetch.want | x.fetch.more).Has(s.Role)) {
			l.fetch(x, raid.Roles(0).With(s.Role))
			any = true
		}
	}
	return any
}
