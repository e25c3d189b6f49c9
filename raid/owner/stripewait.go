package owner

import (
	"cmp"
	"slices"

	"clade/raid"
)

// A stream arrives in frames, but is written in whole stripes. Its incomplete last stripe waits for
// the rest, so that no old block is read, and no parity is written twice. It always waits while
// earlier writes are unanswered. After that, only a long stream's host gets a moment to continue.
//
// A hard disk loses a rotation for each journal group, so it collects a host's whole window of
// writes first. It therefore gets each stripe as soon as that is complete. SSDs get larger batches.

const (
	// stripeWaitNs is how long a host has to continue after all its other writes were answered.
	stripeWaitNs = 2 * ms
	// hardStripeWaitNs is longer, because reading the old blocks would cost a seek.
	hardStripeWaitNs = 5 * ms
	// stripeSkipBytes is how much is written without such a wait if the host did not continue.
	// It probably waits for each write, as the log of a database does.
	stripeSkipBytes = 16 << 20
)

// stream tracks writes that each begin where the last one ended, as when a large file is written.
type stream struct {
	from, next uint64 // offsets in the volume
	wait       stripeWait
}

func (s *stream) follow(offset uint64, bytes int) {
	if offset != s.next {
		s.from = offset
	}
	s.next = offset + uint64(bytes)
	s.wait.admitted(bytes)
}

// stripeWait is the state of the wait for a stream's last stripe.
type stripeWait struct {
	hard      bool  // a stream is being written to hard disks
	pipelined bool  // its host has had more than the last stripe in flight, as a log does not
	untilNs   int64 // 0: no write waits, or an answer that may bring the rest is still to come
	skipBytes int
	writes    int // that are waiting
}

func (w *stripeWait) durationNs() int64 {
	if w.hard {
		return hardStripeWaitNs
	}
	return stripeWaitNs
}

// admitted notes a new write.
func (w *stripeWait) admitted(bytes int) {
	if w.hard { // on SSDs, a slow writer would wait longer than the old blocks take
		w.untilNs = 0
	}
	w.skipBytes = max(w.skipBytes-bytes, 0)
}

// expired reports once that the rest of the stripe has not arrived in time.
func (w *stripeWait) expired(nowNs int64) bool {
	if w.untilNs == 0 || nowNs < w.untilNs {
		return false
	}
	*w = stripeWait{skipBytes: stripeSkipBytes}
	return true
}

// wholeStripes returns the queue's first writes (cand) without those that wait for their stripe.
func (f *forming) wholeStripes(cand []*request, disks []*disk) []*request {
	s, geo := &f.stream, f.shards.geo
	s.wait.writes = 0
	patient := s.next-s.from >= enoughBytes && s.wait.skipBytes == 0
	s.wait.hard = patient && slices.ContainsFunc(disks, func(x *disk) bool { return x.drive.hard })
	s.wait.pipelined = s.wait.pipelined && patient
	if geo.Layout.K == 1 || geo.Layout.M == 0 || (!patient && !f.canFillRows(cand)) {
		return cand
	}
	n := beforeLastStripe(geo, cand)
	if slices.ContainsFunc(cand[n:], (*request).touchesLostRow) {
		// An earlier write may need this one to overwrite the rest of a lost block.
		return cand
	}
	if len(cand) < len(f.queue.writes) { // the batch is full, and the next one may complete the stripe
		return cand[:cmp.Or(n, len(cand))]
	}
	if n == len(cand) || cand[len(cand)-1].end() != s.next {
		return cand
	}
	s.wait.pipelined = s.wait.pipelined || n > 0 || len(f.queue.batches) > 0
	if !s.wait.pipelined && !s.wait.hard {
		return cand
	}
	if patient && len(f.queue.batches) == 0 && s.wait.untilNs == 0 {
		s.wait.untilNs = f.now + s.wait.durationNs()
	}
	for _, r := range cand[n:] {
		r.deferred = true
	}
	s.wait.writes = len(cand) - n
	return cand[:n]
}

// canFillRows reports whether the stream has written a whole stripe, and has enough in flight to
// reach from the first to the last block of a row. Otherwise its host would wait for itself.
func (f *forming) canFillRows(cand []*request) bool {
	s, geo := &f.stream, f.shards.geo
	if s.next-s.from < stripeBytes(geo) || s.from+stripeBytes(geo) > stripeStart(geo, s.next) {
		return false
	}
	bytes := 0
	for _, b := range f.queue.batches {
		bytes += b.bytes
	}
	for _, r := range cand {
		bytes += r.bytes
	}
	return uint64(bytes) > geo.RowSpread()
}

func stripeBytes(g *raid.Geometry) uint64 { return uint64(g.Layout.K) * uint64(g.Layout.UnitBytes) }

// stripeStart returns the start of the stripe that contains an offset.
func stripeStart(g *raid.Geometry, offset uint64) uint64 {
	start := g.Starts[g.ExtentAt(offset)]
	return offset - (offset-start)%stripeBytes(g)
}

// beforeLastStripe returns the number of writes, without the last ones if these follow each other
// within a stripe and stop before its end.
func beforeLastStripe(g *raid.Geometry, writes []*request) int {
	n := len(writes)
	end := writes[n-1].end()
	stripe := stripeStart(g, end)
	for n > 0 && end > stripe && writes[n-1].end() == end {
		n--
		end = writes[n].offset
	}
	return n
}

func (r *request) touchesLostRow() bool {
	return slices.ContainsFunc(r.rows, func(x *row) bool { return x.lost != 0 })
}

func (r *request) end() uint64 { return r.offset + uint64(r.bytes) }
