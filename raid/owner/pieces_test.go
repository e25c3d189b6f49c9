package owner_test

import (
	"bytes"
	"slices"
	"testing"

	. "clade/raid"
)

func init() {
	stories = append(stories, story{"ERA", dependentWritesAreDropped}, story{"ADMITTED", aWriteThatWasPutOff},
		story{"CONFIRM_ERA", dependentWritesAreDropped})
}

// A dropped change would cost the block map its whole cache.
func aWriteThatWasPutOff(t testing.TB) {
	tr := newTwoExtents(t)
	w := tr.serve()
	putOff := func() uint64 {
		tr.tokens++
		w.o.Write(tr.now, &IO{Token: tr.tokens, Bytes: BlockBytes, Data: make([]byte, BlockBytes), Admitted: true})
		return tr.tokens
	}
	for w.o.Admitting() {
		w.scatter(1)
	}
	token := putOff()
	tr.run()
	if !w.acked(token) {
		t.Fatalf("a full queue drops a write that was admitted before")
	}
	w.o.Release(tr.now)
	putOff()
	if w.o.Status().Queued > 0 {
		t.Fatalf("a write is queued after the volume was released")
	}
}

// scattered holds ranges that span several rows, all disks and two extents. The second part of one
// block precedes its first part.
var scattered = []Piece{
	{Offset: 9*BlockBytes + 1024, Bytes: BlockBytes - 1024},
	{Offset: 2 * BlockBytes, Bytes: 2 * BlockBytes},
	{Offset: 4*RegionBytes + 5*BlockBytes, Bytes: BlockBytes},
	{Offset: 9 * BlockBytes, Bytes: 1024},
	{Offset: 4 * RegionBytes, Bytes: BlockBytes},
}

const scatteredBytes = 5 * BlockBytes

// scatter admits one write to all ranges in scattered, with a different value for each block.
func (w *tracedOwner) scatter(val byte) (token uint64, data []byte) {
	w.tr.tokens++
	for _, p := range scattered {
		for off := p.Offset; off < p.Offset+uint64(p.Bytes); off += SectorBytes {
			data = append(data, slices.Repeat([]byte{val + byte(off/BlockBytes%50)}, SectorBytes)...)
		}
	}
	w.o.Write(w.tr.now, &IO{Token: w.tr.tokens, Bytes: len(data), Data: data, Pieces: scattered})
	return w.tr.tokens, data
}

// gather reads all ranges in scattered.
func (w *tracedOwner) gather() []byte {
	w.tr.tokens++
	id := w.tr.tokens
	w.o.Read(w.tr.now, &IO{Token: id, Bytes: scatteredBytes, Pieces: scattered})
	w.tr.run()
	if w.done[id].Kind != DoneRead {
		w.tr.t.Fatalf("the read is not answered: %+v", w.o.Status())
	}
	return slices.Concat(w.done[id].Data...)
}

func newTwoExtents(t testing.TB) *trace {
	tr := newTrace21(t)
	x := tr.v.Extents[0]
	x.Shards = slices.Clone(x.Shards)
	for i := range x.Shards {
		x.Shards[i].Gen = 2
	}
	tr.v.Extents, tr.v.Size = append(tr.v.Extents, x), 2*tr.v.Size
	return tr
}

// The pieces of a request are atomic. Each gets its own bytes, and the next owner finds all or none
// of them, whichever disk has missed its part.
func TestPiecesCommitTogether(t *testing.T) {
	for _, missed := range []DiskSet{{}, {diskA}, {diskB}, {diskC}, {diskA, diskB}, {diskA, diskC}, {diskB, diskC}, {diskA, diskB, diskC}} {
		tr := newTwoExtents(t)
		w := tr.serve()
		first, old := w.scatter(10)
		tr.run()
		if !w.acked(first) || !bytes.Equal(w.gather(), old) {
			t.Fatalf("the write is not answered, or reads as something else")
		}
		w.held = func(r DiskRequest) bool {
			p, ok := r.(*ReqPrepare)
			return ok && missed.Has(p.Disk)
		}
		second, fresh := w.scatter(100)
		for _, n := range []int{1024, BlockBytes, len(fresh)} { // the caller may append its own data
			if !w.o.Repeats(second, 0, slices.Clip(fresh[:n])) {
				t.Errorf("a retransmission of %d bytes is not recognized", n)
			}
		}
		if w.o.Repeats(second, 0, old[:BlockBytes]) {
			t.Error("a different write is mistaken for a retransmission")
		}
		tr.run()
		answered := w.acked(second)
		if answered != (len(missed) == 0) {
			t.Fatalf("without %v: answered: %v", missed, answered)
		}
		w = w.restart()
		if got := w.gather(); !bytes.Equal(got, fresh) && (answered || !bytes.Equal(got, old)) {
			t.Errorf("without %v the next owner has a mix of two writes, or an old one", missed)
		}
		tr.heal()
	}
}

// Scattered and plain writes to the same block apply in the order of admission.
func TestPiecesKeepTheirPlaceInTheOrder(t *testing.T) {
	tr := newTwoExtents(t)
	w := tr.serve()
	w.scatter(10)
	w.begin(2, 1)
	_, last := w.scatter(100)
	w.begin(3, 2)
	tr.run()
	copy(last[2*BlockBytes-1024:], slices.Repeat([]byte{2}, BlockBytes))
	if !bytes.Equal(w.gather(), last) {
		t.Error("a later write was overwritten by an earlier one")
	}
	w.mustRead(3, 2)
}

// dependentWritesAreDropped changes an index on which later writes depend. If that change is
// dropped, those writes must be dropped too, including any that arrive before the caller learns of
// it.
func dependentWritesAreDropped(t testing.TB) {
	tr := newTrace(t, Layout{K: 1, M: 1, UnitBytes: 4096})
	o := tr.serve()
	for block := range 9 {
		o.write(block, 1)
	}
	tr.pass(second)
	tr.leaveOut(diskB, DiskSet{diskA})
	o.write(0, 2)
	tr.pass(second)
	w := tr.giveUp(true, diskA)
	tr.blank(diskB)
	tr.serves(w)
	write := func(block int, era uint32, pieces ...Piece) uint64 {
		tr.tokens++
		io := &IO{Token: tr.tokens, Offset: uint64(block) * BlockBytes, Bytes: BlockBytes, Data: make([]byte, BlockBytes), Era: era}
		if len(pieces) > 0 {
			io.Base, io.Offset, io.Pieces = true, 0, pieces
		}
		w.o.Write(tr.now, io)
		return tr.tokens
	}
	// the rest of block 0 is gone
	lost := write(0, 0, Piece{Offset: 0, Bytes: SectorBytes},
		Piece{Offset: 7 * BlockBytes, Bytes: BlockBytes - SectorBytes})
	relies := write(7, 0)
	tr.pass(second)
	late, fresh := write(7, 0), write(7, 1)
	tr.tokens++
	confirmation := tr.tokens
	w.o.Confirm(tr.now, confirmation)
	if delay := w.o.NextTickNs() - tr.now; delay > ms {
		t.Fatalf("the disks are asked for the confirmation only after %d ms", delay/ms)
	}
	tr.pass(second)
	if got := w.done[confirmation].Kind; got != DoneRead {
		t.Fatalf("a confirmation of the epoch ends with %d, although it depends on no write", got)
	}
	if got := w.done[lost].Stuck; got != 1 {
		t.Fatalf("Stuck = %d, want 1 for block 0", got)
	}
	for id, want := range map[uint64]DoneKind{lost: DoneUnreadable, relies: DoneDropped, late: DoneDropped, fresh: DoneWrite} {
		if got := w.done[id].Kind; got != want {
			t.Fatalf("write %d ends with %d, want %d", id-lost+1, got, want)
		}
	}
}
