package owner_test

import (
	"slices"
	"testing"

	"clade/raid"
)

func init() { stories = append(stories, story{"BYPASS_GAP", aRunDoesNotHoldItsGaps}) }

// spread is a block map that stores logical block n in block 4n.
type spread struct{}

func (spread) Locate(pieces []raid.Piece, _ uint32, from, _ uint64) ([]raid.Piece, uint64) {
	end := from + longBlocks*raid.BlockBytes
	for ; from < end; from += raid.BlockBytes {
		pieces = append(pieces, raid.Piece{Offset: 4 * from, Bytes: raid.BlockBytes})
	}
	return pieces, end
}

// beginSpreadRead reads one logical block.
func (w *tracedOwner) beginSpreadRead(block uint64) uint64 {
	w.tr.tokens++
	at := raid.Piece{Offset: block * raid.BlockBytes, Bytes: raid.BlockBytes}
	w.o.Read(w.tr.now, &raid.IO{Token: w.tr.tokens, Offset: 4 * at.Offset, Bytes: at.Bytes, Mapped: true,
		Logical: raid.Logical{Piece: at, Map: spread{}}})
	return w.tr.tokens
}

// awaitFirstReads shows the owner that a stream begins, and not one long request.
func (w *tracedOwner) awaitFirstReads() {
	for block := range uint64(2) {
		w.beginSpreadRead(block)
		w.tr.run()
	}
}

// startSpreadStream then makes the owner read ahead from block 32 on. Block 34 is its first gap.
func (w *tracedOwner) startSpreadStream() {
	for block := uint64(2); block < 8; block++ {
		w.beginSpreadRead(block)
	}
	w.tr.run()
}

func aRunDoesNotHoldItsGaps(t testing.TB) {
	_, w := fullCacheTrace(t)
	w.awaitFirstReads()
	w.begin(34, 2)
	w.startSpreadStream()
	w.mustRead(34, 2)
}

func TestAnUnreadableGapDoesNotDisturbAStream(t *testing.T) {
	for _, trace := range []func(testing.TB) (*trace, *tracedOwner){writtenTrace, fullCacheTrace} {
		tr, w := trace(t)
		gaps := 0
		w.mute = func(r *raid.DiskReply) bool {
			for i := 1; r.Kind == raid.RepRead && i < len(r.Blocks); i += 2 {
				r.Blocks[i] = nil
				gaps++
			}
			return false
		}
		w.awaitFirstReads()
		w.startSpreadStream()
		w.held = is[*raid.ReqRead]
		token := w.beginSpreadRead(9)
		tr.run()
		if kind := w.done[token].Kind; kind != raid.DoneRead || gaps == 0 {
			t.Errorf("after %d bad gaps, a read of the next blocks ends with %d", gaps, kind)
		}
	}
}

func TestACombinedWriteHasAllHeaders(t *testing.T) {
	e := newEchoed(streamLayout, 1<<30)
	var paths []uint8
	e.onPrepare = func(r *raid.ReqPrepare) { paths = []uint8{r.Rec.Reqs[0].Path, r.Rec.Reqs[1].Path} }
	first, second := make([]byte, 3*raid.SectorBytes), hostData[:raid.BlockBytes]
	data := slices.Concat(first, second)
	e.o.Write(e.now, &raid.IO{Token: 5, Bytes: len(data), Data: data,
		Req: raid.ReqHeader{Path: 1}, Combined: []raid.ReqHeader{{Path: 2}}})
	if !e.o.Repeats(5, 0, first) || !e.o.Repeats(5, len(first), second) || e.o.Repeats(5, 0, second) {
		t.Error("retransmissions of its parts are not recognized")
	}
	e.awaitOne()
	if !slices.Equal(paths, []uint8{1, 2}) {
		t.Errorf("the record has headers for the paths %v", paths)
	}
}
