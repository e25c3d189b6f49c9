package owner_test

import (
	"testing"

	. "clade/raid"
)

const us = ms / 1000

// writers is some initiators with one write each at a time, and disks that take their time.
type writers struct {
	*tracedOwner
	slow   bool // the disks have taken what was sent, and have not answered
	tokens []uint64
}

func newWriters(t *testing.T) *writers {
	w := &writers{tracedOwner: newTrace21(t).serve()}
	w.held = func(r DiskRequest) bool { return w.slow && is[*ReqPrepare](r) }
	w.write(0, 1)
	return w
}

// come has n writers write, and returns how many batches are under way then.
func (w *writers) come(n int) int {
	w.slow = true
	for range n {
		w.tokens = append(w.tokens, w.begin(len(w.tokens)%32, byte(len(w.tokens))))
	}
	w.tr.run()
	return w.underWay()
}

func (w *writers) underWay() (batches int) {
	for _, r := range w.wires[diskC].reqs { // the parity takes part in each
		if is[*ReqPrepare](r) {
			batches++
		}
	}
	return batches
}

// answered lets the disks answer after a while, and everybody have his answer.
func (w *writers) answered(ns int64) {
	w.tr.now += ns
	w.slow = false
	w.tr.run()
	for _, id := range w.tokens {
		if !w.acked(id) {
			w.tr.t.Fatalf("a write is not answered though the disks have: %+v", w.o.Status())
		}
	}
	w.tokens = w.tokens[:0]
}

// TestWritersThatComeBackShareABatch: the first ones wait until most are there.
func TestWritersThatComeBackShareABatch(t *testing.T) {
	w := newWriters(t)
	if n := w.come(8); n != 1 {
		t.Fatalf("8 writes that come together are %d batches", n)
	}
	w.answered(400 * us)
	for i := range 6 {
		if n := w.come(1); n != 0 {
			t.Fatalf("the first %d of 8 writers are back, and %d batches under way", i+1, n)
		}
		w.tr.now += 20 * us
	}
	if n := w.come(1); n != 1 {
		t.Fatalf("7 of 8 writers are back, and %d batches under way", n)
	}
	w.answered(400 * us)
}

// TestNobodyWaitsLongForCompany: half as long as the batch before has taken, to the microsecond, and not where that is next to nothing.
func TestNobodyWaitsLongForCompany(t *testing.T) {
	for _, c := range []struct{ took, most int64 }{{400 * us, 200 * us}, {60 * us, 0}, {20 * ms, 300 * us}} {
		w := newWriters(t)
		w.come(8)
		w.answered(c.took)
		since := w.tr.now
		for n := w.come(1); n == 0; n = w.underWay() {
			next := w.o.NextTickNs()
			if w.tr.now >= next {
				t.Fatalf("after batches of %d us: a write waits, and the owner wants to be called at once, for ever", c.took/us)
			}
			w.tr.now = next
			w.tr.run()
		}
		if got := w.tr.now - since; got != c.most {
			t.Errorf("after batches of %d us a write waits for %d us, want %d", c.took/us, got/us, c.most/us)
		}
		w.answered(c.took)
	}
}

// TestWritersThatDoNotComeBackAreNotWaitedFor but now and then.
func TestWritersThatDoNotComeBackAreNotWaitedFor(t *testing.T) {
	w := newWriters(t)
	waits := 0
	for range 100 {
		w.come(8)
		w.answered(400 * us)
		if w.come(1) == 0 {
			waits++
			w.tr.now += 200 * us
			w.tr.run()
		}
		w.answered(400 * us)
		w.tr.now += 10 * ms
	}
	if waits == 0 || waits > 5 {
		t.Errorf("a write waited %d times of 100 for others that never came", waits)
	}
}

// TestLargeWritesGoAtOnce: what a batch of them costs is its bytes.
func TestLargeWritesGoAtOnce(t *testing.T) {
	w := newWriters(t)
	w.come(33)
	w.answered(400 * us)
	if n := w.come(1); n != 1 {
		t.Errorf("after a batch of 132 KiB a write waits for others")
	}
	w.answered(400 * us)
}

// TestNobodyWaitsForCompanyInAnotherEpoch: an owner that has been replaced does not want to be called for writes that it has dropped.
func TestNobodyWaitsForCompanyInAnotherEpoch(t *testing.T) {
	w := newWriters(t)
	w.come(8)
	w.answered(400 * us)
	if w.come(1); w.o.FormNs() == 0 {
		t.Fatal("a write that came first does not wait")
	}
	v := w.tr.v.Clone()
	v.Epoch++
	w.o.SetVolume(w.tr.now, v)
	if w.o.Turn(); w.o.FormNs() != 0 {
		t.Error("the owner wants to be called for ever")
	}
}

// streamed is what a volume with stripes of 8 blocks makes of a stream that comes in pieces: the writes in each batch, and how often the parity
// of each row was written.
type streamed struct {
	batches []int
	parity  map[uint32]int
}

func stream(t *testing.T, pieces ...[]int) streamed {
	t.Helper()
	w := newTrace(t, Layout{K: 2, M: 1, UnitBytes: 4 * BlockBytes}).serve()
	for b := range 32 { // nothing old has to be read
		w.write(b, 0xEE)
	}
	got, slow, last := streamed{parity: map[uint32]int{}}, true, Seq(0)
	w.held = func(r DiskRequest) bool {
		p, ok := r.(*ReqPrepare)
		if ok && p.Disk == diskC && p.Rec.Seq > last {
			last = p.Rec.Seq
			got.batches = append(got.batches, len(p.Rec.Reqs))
			for _, b := range p.Rec.Blocks {
				got.parity[b.No]++
			}
		}
		return slow && ok
	}
	var tokens []uint64
	for _, blocks := range pieces {
		for _, b := range blocks {
			tokens = append(tokens, w.begin(b, byte(b+1)))
		}
		w.tr.run()
	}
	slow = false
	w.tr.run()
	for i, id := range tokens {
		if !w.acked(id) {
			t.Fatalf("write %d of %d is not answered, and no more come", i+1, len(tokens))
		}
	}
	return got
}

func upTo(from, to int) (blocks []int) {
	for b := from; b < to; b++ {
		blocks = append(blocks, b)
	}
	return blocks
}

// TestAStreamsParitiesAreWrittenOnce: a batch that would end within a stripe leaves the rows that the next writes complete. Nothing waits for
// writes that do not come.
func TestAStreamsParitiesAreWrittenOnce(t *testing.T) {
	whole := stream(t, upTo(0, 13), upTo(13, 32))
	if len(whole.parity) != 16 {
		t.Errorf("parities of %d rows, want 16", len(whole.parity))
	}
	for no, n := range whole.parity {
		if n != 1 {
			t.Errorf("the parity of row %d was written %d times, in batches of %v", no, n, whole.batches)
		}
	}
	for _, c := range []struct {
		name   string
		pieces [][]int
		first  int
	}{
		{"the stream ends within a stripe", [][]int{upTo(0, 13)}, 8},
		{"more would be left than goes", [][]int{upTo(0, 8), upTo(8, 13)}, 8},
		{"there is no whole stripe before", [][]int{upTo(0, 6)}, 6},
		{"it began within a stripe", [][]int{upTo(3, 14)}, 11},
		{"every second block", [][]int{{0, 2, 4, 6, 8, 10, 12}}, 7},
	} {
		if got := stream(t, c.pieces...); len(got.batches) == 0 || got.batches[0] != c.first || len(got.batches) > 2 {
			t.Errorf("%s: batches of %v writes, want %d in the first", c.name, got.batches, c.first)
		}
	}
}

// TestRowsThatAStreamCannotCompleteAreNotLeft: an initiator that never has more under way than lies between the first and the last block of a row
// would wait for itself.
func TestRowsThatAStreamCannotCompleteAreNotLeft(t *testing.T) {
	for _, c := range []struct{ from, first int }{{5, 4}, {4, 4}} { // of 4 writes, all that may be under way, and of 5
		w := newTrace(t, Layout{K: 2, M: 1, UnitBytes: 4 * BlockBytes}).serve()
		for b := range 16 + c.from { // nothing old has to be read
			w.write(b%16, 1)
		}
		batches := []int{}
		w.held = func(r DiskRequest) bool {
			if p, ok := r.(*ReqPrepare); ok && p.Disk == diskC {
				batches = append(batches, len(p.Rec.Reqs))
			}
			return false
		}
		for b := c.from; b < 9; b++ {
			w.begin(b, 2)
		}
		w.tr.run()
		if batches[0] != c.first {
			t.Errorf("from block %d: batches of %v writes, want %d in the first", c.from, batches, c.first)
		}
	}
}
