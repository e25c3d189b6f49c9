package owner

import (
	"cmp"
	"math/bits"
	"slices"

	"clade/raid"
)

// Reading ahead. Initiators read large amounts in small frames, one after the other, so disks would
// be asked for a few blocks at a time. When reads follow each other and the cache lacks their data,
// the next blocks are fetched in long runs before they are requested. These fetches follow the same
// rules as all others (A.4.6).
//
// Hosts also split a single long request into frames or commands. Reading ahead of those would
// double the disks' work for random reads, so it needs evidence that one request cannot give.
//
// Sequences follow the hosts' addresses. If the volume has a block map, that says where the data
// is. A whole window is then fetched in physical order, and Reads continue through short gaps.

const (
	sequencesMax   = 16      // sequences of one volume that are tracked at a time
	aheadBytesMax  = 2 << 20 // the most that is read ahead
	aheadCachePart = 32      // each sequence gets this part of the cache, so all together at most half
	longCachePart  = 4       // a sequence is long once it has read this part of the cache

	// A sequence is more than one request if its host has waited for an answer this often, or if it
	// is this many times longer than Config.AheadAfter: by default, 2 MiB.
	scanWaits, scanFactor = 2, 64

	// A fast stream that bypasses the cache would use up its window before the disks answer. It is
	// read further ahead, by a part of its length, which is wasted when the stream ends.
	leadBytesMax   = 8 << 20
	leadLengthPart = 16
	fastStreamNs   = 10 * ms // between two windows. A slow stream's runs would expire unread
)

// sequence is a series of reads that each begin where the last one ended.
type sequence struct {
	next   uint64 // where the next read would begin
	length uint64 // bytes read so far
	ahead  uint64 // end of what was read ahead; 0: the cache had everything
	usedAt uint64 // admission number of its last read

	fastUntilNs int64 // it is a fast stream if it needs its next window before then

	last     raid.Span // of its last read
	previous uint64    // admission number of the read before that; 0: none
	waits    int       // how often a read has arrived after the previous one was answered

	locator   raid.Locator // nil: the volume has no block map
	snapshot  uint32
	skipped   uint64 // bytes that it has passed over, less those that it has read since
	skippedTo uint64 // the end of the last range that it passed over
}

// sequences holds the most recent sequences.
type sequences struct {
	list [sequencesMax]sequence
	due  []*sequence // those that got further in this turn

	after  uint64      // bytes read in order before reading ahead begins
	spans  []raid.Span // of what is being looked at
	pieces []raid.Piece
}

// hostRange returns the addresses by which a read may continue a sequence. It is empty for a block
// map's own reads.
func hostRange(io *raid.IO) raid.Logical {
	if io.Mapped || len(io.Pieces) > 0 {
		return io.Logical
	}
	return raid.Logical{Piece: raid.Piece{Offset: io.Offset, Bytes: io.Bytes}}
}

// follow notes the read with the given admission number, and returns its sequence.
func (q *sequences) follow(read raid.Logical, order uint64) *sequence {
	n := uint64(read.Bytes)
	s, continues := q.find(read)
	if !continues {
		*s = sequence{next: read.Offset, locator: read.Map, snapshot: read.Snapshot}
	} else if len(q.due) == 0 || q.due[len(q.due)-1] != s {
		q.due = append(q.due, s)
	}
	s.skipped -= min(s.skipped, n)
	if read.Offset > s.next {
		s.skipped += read.Offset - s.next
		s.skippedTo = read.Offset
	}
	s.next = max(s.next, read.Offset+n)
	s.length += n
	s.previous = s.usedAt
	s.usedAt = order
	return s
}

// countWait is called after follow, with the unanswered reads in the order of their admission.
func (s *sequence) countWait(open []*request) {
	if s.previous == 0 || s.waits >= scanWaits {
		return
	}
	byOrder := func(r *request, order uint64) int { return cmp.Compare(r.order, order) }
	if _, unanswered := slices.BinarySearchFunc(open, s.previous, byOrder); !unanswered {
		s.waits++
	}
}

// isScan reports whether a sequence is likely to continue.
func (q *sequences) isScan(s *sequence) bool {
	severalRequests := s.waits >= scanWaits || s.length > scanFactor*q.after
	return s.length >= q.after && severalRequests
}

// find returns the sequence that a read continues, or else the one to replace.
func (q *sequences) find(read raid.Logical) (_ *sequence, continues bool) {
	oldest := &q.list[0]
	var near *sequence
	for i := range q.list {
		s := &q.list[i]
		switch {
		case s.length == 0 || s.snapshot != read.Snapshot:
		case s.next == read.Offset:
			return s, true
		case s.locator != nil && s.tolerates(read.Offset) && (near == nil || s.length > near.length):
			near = s
		}
		if s.usedAt < oldest.usedAt {
			oldest = s
		}
	}
	return cmp.Or(near, oldest), near != nil
}

// tolerates reports whether a read is close enough, as long as the sequence reads at least half of
// its range. Backups skip holes and read in parallel, and a clone shares a stream with its parent.
func (s *sequence) tolerates(offset uint64) bool {
	reach := min(s.length, aheadBytesMax)
	if offset < s.next {
		return offset < s.skippedTo && s.next-offset <= reach
	}
	return s.skipped+offset-s.next <= reach
}

// wants returns the range to read ahead, for a window of the given size. due is false while at
// least half of the window has been read ahead.
func (s *sequence) wants(window, size uint64) (from, to uint64, due bool) {
	if s.locator != nil { // a full window is then the range of one leaf, whose blocks are close together
		window = 1 << (bits.Len64(window) - 1)
		return max(s.ahead, s.next), (s.next+window/2)/window*window + window, s.ahead <= s.next+window/2
	}
	return max(s.ahead, s.next), min(s.next+window, size), s.ahead <= s.next+window/2
}

// readAhead fetches what will probably be read next of a volume of this size. It runs after the
// reads of this turn have requested the blocks that they lack. It stops when it has used the
// budget, and returns the bytes that it has used.
func (l *reader) readAhead(size uint64, budget int) (used int) {
	q := &l.ahead
	for _, s := range q.due {
		if !q.isScan(s) || (s.ahead == 0 && !l.lacking(s.last)) || len(l.stuck) > 0 || used >= budget {
			continue
		}
		cacheBytes := uint64(l.cache.limit) * raid.BlockBytes
		window, long := min(s.length, aheadBytesMax, cacheBytes/aheadCachePart), cacheBytes/longCachePart
		from, to, due := s.wants(window, size)
		if lead := l.lead(s); lead >= 2*aheadBytesMax {
			to = s.leadEnd(lead, size)
			due = to > from
		}
		if due {
			s.ahead = 0
			if to = l.locate(s, from, to); l.fetchAhead(s, s.length > long) {
				s.ahead = to
				used += len(q.spans) * raid.BlockBytes
			}
		}
	}
	q.due = q.due[:0]
	return used
}

// leadEnd returns the end of the last whole window within a lead. Such windows make long Reads.
// It adds at most two at a time, which bounds the work of a turn.
func (s *sequence) leadEnd(lead, size uint64) uint64 {
	end := min(s.next+lead, max(s.ahead, s.next)+2*aheadBytesMax)
	end -= end % aheadBytesMax
	if s.locator != nil { // size is that of the pool, and the locator knows where the volume ends
		return end
	}
	return min(end, size)
}

// lead returns how far to read ahead of a fast stream, and 0 for any other sequence. It leaves a
// third of the memory that is available for runs to other reads.
func (l *reader) lead(s *sequence) uint64 {
	if l.now >= s.fastUntilNs {
		return 0
	}
	own := int(max(s.ahead, s.next) - s.next)
	available := (l.cache.limit/bypassCachePart-l.cache.inRuns)*raid.BlockBytes + own
	return min(leadBytesMax, s.length/leadLengthPart, uint64(max(available, 0))*2/3)
}

// lacking reports whether a block is still being fetched.
func (l *reader) lacking(s raid.Span) bool {
	x := l.cache.rows[s.Key]
	return (x != nil && x.fetch != nil) || l.runs.find(s.Key, s.Role) != nil
}

// locate lists the blocks of a sequence's range in l.ahead.spans, and returns how far they reach.
func (l *reader) locate(s *sequence, from, to uint64) (end uint64) {
	q, geo := &l.ahead, l.shards.geo
	q.spans = q.spans[:0]
	if s.locator == nil {
		q.spans = geo.Spans(q.spans, from, int(max(from, to)-from))
		return to
	}
	q.pieces, end = s.locator.Locate(q.pieces[:0], s.snapshot, from, to)
	q.spans = geo.SpansOf(q.spans, &raid.IO{Pieces: q.pieces})
	sortByRow(q.spans)
	return end
}

func sortByRow(spans []raid.Span) {
	slices.SortFunc(spans, func(a, b raid.Span) int { return compareRows(a.Key, b.Key) })
}

func compareRows(a, b raid.RowKey) int {
	return cmp.Compare(uint64(a.Extent)<<32|uint64(a.Block), uint64(b.Extent)<<32|uint64(b.Block))
}

// fetchAhead starts to fetch the located blocks that the cache lacks, and reports whether there are
// any.
func (l *reader) fetchAhead(of *sequence, long bool) (any bool) {
	spans, scattered := l.ahead.spans, of.locator != nil
	if l.mayBypass(spans, l.cache.isStream(of.length)) && l.bypass(spans, scattered) {
		of.fastUntilNs = l.now + fastStreamNs
		return true
	}
	of.fastUntilNs = 0
	var roles raid.Roles // they are fetched together, or each would wait for the previous one
	for i, s := range spans {
		x := l.cache.rows[s.Key]
		streamed := long && (x == nil || x.ahead != 0 || x.demoted) // other rows are there for other reasons
		x = l.cache.get(s.Key)
		if streamed {
			x.ahead = x.ahead.With(s.Role)
		}
		if x.comm[s.Role] == nil && (x.fetch == nil || !(x.fetch.want | x.fetch.more).Has(s.Role)) {
			roles = roles.With(s.Role)
		}
		if roles != 0 && (i+1 == len(spans) || spans[i+1].Key != s.Key) {
			l.fetch(x, roles)
			if x.fetch != nil {
				x.fetch.scattered = scattered
			}
			roles, any = 0, true
		}
	}
	return any
}
