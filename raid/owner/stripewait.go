package owner

import (
	"cmp"
	"slices"

	"clade/raid"
	"clade/raid/rule"
)

// A stream arrives in frames, but is written in whole stripes. Its incomplete last stripe waits for
// the rest, so that no old block is read, and no parity is written twice.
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

// stripeWait is the state of the wait for a stream's last stripe.
type stripeWait struct {
	hard      bool  // a stream is being written to hard disks
	pipelined bool  // its host has had more than the last stripe in flight, as a log does not
	untilNs   int64 // 0: no write waits, or an answer that may bring the rest is still to come
	skipBytes int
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
	if w.untilNs == 0 || nowNs < w.untilNs || rule.Off("STRIPE_TIMEOUT") {
		return false
	}
	w.suspend()
	return true
}

// suspend turns the wait off for the next stripeSkipBytes.
func (w *stripeWait) suspend() { *w = stripeWait{skipBytes: stripeSkipBytes} }

// wholeStripes returns the queue's first writes (cand) without those that wait for their stripe.
func (f *forming) wholeStripes(cand []*request, disks []*disk) []*request {
	s, geo := &f.stream, f.shards.geo
	streaming := s.next-s.from >= enoughBytes && s.wait.skipBytes == 0 && !rule.Off("WHOLE_STRIPES")
	s.wait.hard = streaming && slices.ContainsFunc(disks, func(x *disk) bool { return x.drive.hard })
	if !streaming || geo.Layout.K == 1 || geo.Layout.M == 0 {
		s.wait.pipelined = false
		return cand
	}
	n := beforeLastStripe(geo, cand)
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
	if len(f.queue.batches) == 0 && s.wait.untilNs == 0 {
		s.wait.untilNs = f.now + s.wait.durationNs()
	}
	return cand[:n]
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

func (r *request) end() uint64 { return r.offset + uint64(r.bytes) }
