package owner_test

import (
	"testing"

	. "clade/raid"
)

// blockStream writes one block after the other, in stripes of 8 blocks.
type blockStream struct {
	writers

	next  int
	reads int // of old blocks
}

// newBlockStream returns a stream that has 8 stripes in flight.
func newBlockStream(t *testing.T, hardDisks bool) *blockStream {
	s := &blockStream{}
	s.tracedOwner = newTrace(t, Layout{K: 2, M: 1, UnitBytes: 4 * BlockBytes}).serve()
	if hardDisks {
		s.asHardDisks(silent())
	}
	s.write(200, 1)
	s.held = func(r DiskRequest) bool {
		if is[*ReqRead](r) {
			s.reads++
		}
		return s.slow && is[*ReqPrepare](r)
	}
	s.slow = true
	s.send(64)
	return s
}

// send writes more blocks, and returns the token of the last one.
func (s *blockStream) send(blocks int) (token uint64) {
	for range blocks {
		token = s.begin(s.next, byte(s.next))
		s.next++
	}
	s.tr.run()
	return token
}

func TestAStreamReachesHardDisksInWholeStripes(t *testing.T) {
	s := newBlockStream(t, true)
	before := s.underWay()
	last := s.send(8 + 3)
	if batches := s.underWay() - before; batches != 1 {
		t.Fatalf("a complete stripe behind a large batch makes %d batches", batches)
	}
	s.answered(40 * ms)
	if s.acked(last) {
		t.Fatal("the incomplete stripe has not waited")
	}
	s.tr.now += 4 * ms
	s.send(5)
	s.answered(ms)
	if !s.acked(last) || s.reads > 0 {
		t.Fatalf("the completed stripe is acknowledged: %v, after %d reads", s.acked(last), s.reads)
	}
}

func TestASlowWriterDoesNotProlongTheWaitOnSSDs(t *testing.T) {
	s := newBlockStream(t, false)
	first := s.send(1)
	for range 4 {
		s.answered(ms)
		s.send(1)
	}
	if !s.acked(first) {
		t.Fatal("the first write of the stripe still waits")
	}
}

func TestALogOnSSDsNeverWaitsForItsStripe(t *testing.T) {
	w := newTrace(t, Layout{K: 2, M: 1, UnitBytes: 4 * BlockBytes}).serve()
	for block := range 100 {
		w.write(block, 1) // fails unless it is answered before the clock advances
	}
}

func TestAStreamToSSDsReadsNoOldBlocks(t *testing.T) {
	s := newBlockStream(t, false)
	var last uint64
	for range 8 {
		last = s.send(3)
		s.answered(ms / 2)
	}
	s.answered(ms / 2)
	if !s.acked(last) || s.reads > 0 {
		t.Fatalf("the stream is acknowledged: %v, after %d reads", s.acked(last), s.reads)
	}
}

func TestAHostThatDoesNotCompleteItsStripeWaitsOnlyOnce(t *testing.T) {
	newBlockStream(t, true).waitsOnce(t, 5*ms)
	newBlockStream(t, false).waitsOnce(t, 2*ms)
}

func (s *blockStream) waitsOnce(t *testing.T, wantNs int64) {
	last := s.send(3)
	s.answered(40 * ms)
	if wait := s.o.NextTickNs() - s.tr.now; wait != wantNs || s.acked(last) {
		t.Fatalf("the stripe waits for %d ms; acknowledged: %v", wait/ms, s.acked(last))
	}
	s.answered(wantNs)
	if !s.acked(last) {
		t.Fatal("the stripe still waits")
	}
	for range 16 {
		s.tr.now += ms
		if !s.acked(s.send(1)) {
			t.Fatalf("block %d waits again", s.next-1)
		}
	}
}

// aLostRowEndsTheWaitForAStripe (STRIPE_LOST): two writes of a short stream together overwrite a
// lost block. The second one reaches into an incomplete stripe, which waits for the first one.
func aLostRowEndsTheWaitForAStripe(t testing.TB) {
	tr := newTrace21(t)
	w := tr.serve()
	w.write(3, 1)
	tr.pass(second)
	w = tr.giveUp(false, diskB, diskC)
	tr.blank(diskB)
	tr.blank(diskC)
	tr.serves(w)
	tr.until("all disks are in sync", func() bool { return tr.inSync(diskA, diskB, diskC) })
	const half = BlockBytes / 2
	first := w.beginIO(&IO{Offset: 0, Bytes: 3*BlockBytes + half}, 2)
	rest := w.beginIO(&IO{Offset: 3*BlockBytes + half, Bytes: half + BlockBytes}, 2)
	tr.pass(second)
	w.mustAck(first, 2, 2)
	w.mustAck(rest, 4, 2)
	w.mustRead(3, 2)
}
