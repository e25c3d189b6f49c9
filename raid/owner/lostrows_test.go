package owner_test

import (
	"slices"
	"testing"

	. "clade/raid"
)

// lostRowsOutlastARestart (LOST_RECORDED, LOST_WRITABLE): both data blocks of a row are lost. The
// next owner knows that, and lets a host restore one block after the other.
func lostRowsOutlastARestart(t testing.TB) {
	tr, w := scrubbedTrace(t)
	restart := func(lost uint64) {
		t.Helper()
		tr.pass(second)
		w = w.restart()
		w.o.RecordLostRows(false)
		if s := w.o.Status().Scrub; s.Lost != lost {
			t.Fatalf("after a restart: %+v, want %d lost rows", s, lost)
		}
	}
	scrub := func() {
		w.o.Scrub(tr.now)
		tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Left == 0 })
	}
	restart(0)
	for _, d := range []DiskID{diskA, diskB, diskC} {
		tr.disk(d).Spoil(0)
	}
	scrub()
	restart(1)
	w.mustDrop(0, 7)
	tr.pass(5 * second)
	w.write(0, 7)
	restart(1)
	w.mustRead(0, 7)
	w.write(1, 8)
	scrub()
	restart(0)
	tr.leaveOut(diskA, DiskSet{diskB, diskC})
	w.mustRead(0, 7)
	w.mustRead(1, 8)
}

func (w *tracedOwner) mustDrop(block int, val byte) {
	w.tr.t.Helper()
	token := w.begin(block, val)
	w.tr.run()
	if d, ok := w.done[token]; !ok || d.Kind != DoneDropped {
		w.tr.t.Fatalf("the write to block %d is not dropped: %+v", block, d)
	}
}

// traceWithLostRows returns a volume whose first rows a scrub has found lost.
func traceWithLostRows(t testing.TB, rows int) (*trace, *tracedOwner) {
	tr, w := scrubbedTrace(t)
	w = w.restart()
	w.o.RecordLostRows(false)
	for row := range rows {
		tr.disk(diskB).Spoil(row)
		tr.disk(diskC).Spoil(row)
	}
	w.o.Scrub(tr.now)
	tr.until("the loss is recorded", func() bool { return tr.v.LostRows == uint64(rows) })
	tr.pass(5 * second)
	return tr, w
}

// aTransientErrorCostsNoParity (LOST_CONFIRMED): row 0 is lost. Row 1 has a bad data block, and its
// parity is unreadable just when a host writes the other data block.
func aTransientErrorCostsNoParity(t testing.TB) {
	tr, w := traceWithLostRows(t, 1)
	tr.disk(diskB).Spoil(1)
	tr.disk(diskC).Spoil(1)
	for range 3 {
		w.begin(2, 9)
		tr.pass(second)
	}
	tr.disk(diskC).Mend()
	tr.pass(10 * second)
	w.write(2, 9)
	w.restart().mustRead(3, 4)
}

// aNewBlockIsNotStoredWithoutParity (LOST_AVOIDED): the block map can choose another row for it.
func aNewBlockIsNotStoredWithoutParity(t testing.TB) {
	tr, w := traceWithLostRows(t, 1)
	tr.tokens++
	w.o.Write(tr.now, &IO{Token: tr.tokens, Bytes: BlockBytes, Data: make([]byte, BlockBytes), Fresh: []uint64{0}})
	tr.run()
	if d := w.done[tr.tokens]; d.Kind != DoneUnreadable || d.Stuck != 1 {
		t.Fatalf("the write ends with %+v", d)
	}
	w.write(0, 7)
}

// The block map avoids only the block that it is told of, and would choose the same row forever.
func TestALostRowIsBlamedOnTheNewBlock(t *testing.T) {
	tr := newTrace(t, Layout{K: 3, M: 1, UnitBytes: BlockBytes})
	w := tr.serve()
	w.write(2, 1)
	tr.pass(second)
	for _, d := range []DiskID{diskC, diskC + 1} {
		tr.applyOn(d)
		tr.disk(d).Spoil(0)
	}
	w = w.restart()
	w.o.RecordLostRows(true)
	w.o.Scrub(tr.now)
	tr.until("the loss is recorded", func() bool { return tr.v.LostRows == 1 })
	tr.pass(5 * second)
	tr.tokens++
	data := make([]byte, 2*BlockBytes)
	w.o.Write(tr.now, &IO{Token: tr.tokens, Bytes: len(data), Data: data, Fresh: []uint64{1}})
	tr.run()
	if d := w.done[tr.tokens]; d.Kind != DoneUnreadable || d.Stuck != BlockBytes+1 {
		t.Fatalf("the write ends with %+v", d)
	}
	w.write(0, 7)
}

func TestRestoringLostRowsWaitsAtMostOncePerRegion(t *testing.T) {
	tr, w := traceWithLostRows(t, 3)
	w.write(0, 7) // the scrub was the first finding
	w = w.restart()
	w.o.RecordLostRows(false)
	w.mustDrop(2, 8)
	tr.pass(6 * second)
	w.write(2, 8)
	w.write(4, 9)
	if tr.v.LostRows != 3 {
		t.Errorf("%d lost rows are recorded, want 3", tr.v.LostRows)
	}
}

func TestNoParityIsDiscardedWhileADiskIsStale(t *testing.T) {
	tr, w := traceWithLostRows(t, 1)
	tr.leaveOut(diskB, DiskSet{diskA, diskC})
	w.write(3, 9) // only the parity has this
	tr.pass(second)
	tr.applyOn(diskC)
	tr.memory = true
	w = w.restart()
	w.o.RecordLostRows(false)
	tr.disk(diskC).Spoil(1)
	for range 3 {
		w.begin(2, 8)
		tr.pass(6 * second)
	}
	tr.disk(diskC).Mend()
	w.restart().mustRead(3, 9)
}

// beginIO admits a write that fills its range with val.
func (w *tracedOwner) beginIO(io *IO, val byte) uint64 {
	w.tr.tokens++
	io.Token, io.Data = w.tr.tokens, slices.Repeat([]byte{val}, io.Bytes)
	w.o.Write(w.tr.now, io)
	return io.Token
}

// writesThatConflictInALostRowAreSeparated (LOST_CONFLICT): a row has lost two data blocks. A new
// block can be stored beside them with a parity, and a lost block can be overwritten without one.
// One batch cannot do both.
func writesThatConflictInALostRowAreSeparated(t testing.TB) {
	tr := newTrace(t, Layout{K: 3, M: 1, UnitBytes: BlockBytes})
	w := tr.serve()
	w.write(1, 1)
	w.write(2, 1)
	tr.pass(second)
	for _, d := range []DiskID{diskB, diskC} {
		tr.applyOn(d)
		tr.disk(d).Spoil(0)
	}
	w = w.restart()
	w.o.RecordLostRows(true)
	w.o.Scrub(tr.now)
	tr.until("the loss is recorded", func() bool { return tr.v.LostRows == 1 })
	tr.pass(5 * second)
	fresh := w.beginIO(&IO{Bytes: BlockBytes, Fresh: []uint64{0}}, 7)
	restoring := w.begin(2, 8)
	tr.pass(second)
	w.mustAck(fresh, 0, 7)
	if d := w.done[restoring]; d.Kind != DoneDropped {
		t.Fatalf("the second write ends with %+v", d)
	}
	w.write(2, 8)
	w.mustRead(0, 7)
}
