package owner_test

import (
	"slices"
	"testing"

	"clade/aoe"
	. "clade/raid"
)

func init() {
	stories = append(stories,
		story{"LOCATE_ALL", mappedWriteInFlightIsResyncedExactly},
		story{"LOCATE_ONLY", mappedWriteInFlightIsResyncedExactly},
		story{"LOCATE_UNKNOWN", mappedWriteOfAnOlderOwnerIsResynced})
}

// takeoverDuringMappedWrite lets an owner die together with C, which has missed a write through a
// block map. The write's header names row 100, but it changes every tenth row up to row 50.
// Each record passes through edit before it reaches its disk.
func takeoverDuringMappedWrite(t testing.TB, edit func(*Record)) (*trace, *tracedOwner) {
	tr, w := writtenTrace(t)
	tr.pass(second)
	w.held = func(r DiskRequest) bool {
		p, ok := r.(*ReqPrepare)
		if ok {
			edit(p.Rec)
		}
		return ok && p.Disk == diskC
	}
	tr.tokens++
	io := &IO{Token: tr.tokens, Mapped: true, Req: ReqHeader{Header: headerOf(200*BlockBytes, BlockBytes)}}
	for _, block := range []int{100, 20, 21, 41, 60, 81} {
		io.Pieces = append(io.Pieces, Piece{Offset: uint64(block) * BlockBytes, Bytes: BlockBytes})
		io.Bytes += BlockBytes
		tr.want[block] = 2
	}
	io.Data = slices.Repeat([]byte{2}, io.Bytes)
	w.o.Write(tr.now, io)
	tr.run()
	w.kill()
	tr.lose(diskC)
	return tr, tr.serve()
}

func mappedWriteInFlightIsResyncedExactly(t testing.TB) {
	tr, w := takeoverDuringMappedWrite(t, func(*Record) {})
	w.write(8, 3)
	tr.returnsC(w, 4, 10, 20, 30, 40, 50)
}

// Releases up to feature level 12 follow the write's header with an empty one.
func mappedWriteOfAnOlderOwnerIsResynced(t testing.TB) {
	tr, w := takeoverDuringMappedWrite(t, func(r *Record) { r.Reqs = []ReqHeader{r.Reqs[0], {Path: NoPath}} })
	filled := w.filled()
	tr.bringBack(diskC, DiskSet{diskA, diskB, diskC})
	if len(filled) != BlocksPerRegion {
		t.Fatalf("%d blocks were copied, want the whole region", len(filled))
	}
	tr.heal()
}

// Those releases pass every header to aoe.WrittenBy, and distrust the batch if one has no sectors.
func TestOlderOwnersDistrustLocationHeaders(t *testing.T) {
	var locations []ReqHeader
	takeoverDuringMappedWrite(t, func(r *Record) { locations = slices.Clone(r.Reqs[1:]) })
	if len(locations) != 2 {
		t.Fatalf("five runs have %d location headers", len(locations))
	}
	for _, h := range locations {
		if _, sectors := aoe.WrittenBy(&h.Header); sectors != 0 || h.Path != NoPath {
			t.Errorf("an older owner would trust or answer %+v", h)
		}
	}
}
