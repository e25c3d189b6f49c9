package owner_test

import (
	"slices"
	"testing"

	. "clade/raid"
	. "clade/raid/owner"
)

// largeTrace returns a 2+1 volume of many extents.
func largeTrace(t testing.TB, extents int, regions uint32) *trace {
	tr := newTrace21(t)
	tr.v.Extents[0].Regions = regions
	tr.v.Extents = slices.Repeat(tr.v.Extents, extents)
	tr.v.Size = uint64(extents) * uint64(regions) * 2 * RegionBytes
	return tr
}

// regionBlocks is the number of blocks of a 2+1 volume in one region.
const regionBlocks = 2 * BlocksPerRegion

// waiting returns the requests of a type that have not reached their disks.
func waiting[T DiskRequest](owners ...*tracedOwner) (out []T) {
	for _, w := range owners {
		for _, l := range w.wires {
			for _, r := range l.reqs {
				if r, ok := r.(T); ok {
					out = append(out, r)
				}
			}
		}
	}
	return out
}

// ownersOfOneNode returns the owners of several volumes, which share their node's budgets.
func ownersOfOneNode(t testing.TB, volumes, extents int, regions uint32) (out []*tracedOwner) {
	scheduler := &Scheduler{}
	for range volumes {
		tr := largeTrace(t, extents, regions)
		tr.scheduler = scheduler
		out = append(out, tr.serve())
	}
	return out
}

// passTogether lets the same time pass for several volumes.
func passTogether(owners []*tracedOwner, ns int64) {
	for range ns / (10 * ms) {
		for _, w := range owners {
			w.tr.pass(10 * ms)
		}
	}
}

// returnDiskC lets disk C miss writes, and return to a new owner that does not know which.
func returnDiskC(owners []*tracedOwner, regions int, held func(DiskRequest) bool) {
	for i, w := range owners {
		w.write(0, 1)
		w.tr.leaveOut(diskC, DiskSet{diskA, diskB})
		for region := range regions {
			w.write(region*regionBlocks, 2)
		}
		owners[i] = w.restart()
		owners[i].held = held
		w.tr.restore(diskC)
	}
}

func expectResynced(t *testing.T, owners []*tracedOwner) {
	t.Helper()
	for _, w := range owners {
		w.held = nil
	}
	passTogether(owners, 5*second)
	for i, w := range owners {
		if !w.tr.inSync(diskA, diskB, diskC) {
			t.Fatalf("volume %d is not resynced: %+v", i, w.o.Status())
		}
	}
}

func TestRegionTablesOfAllVolumesShareABudget(t *testing.T) {
	const regions = 1 << 15
	owners := ownersOfOneNode(t, 40, 3, regions)
	returnDiskC(owners, 1, is[*ReqRegions])
	passTogether(owners, 3*second)
	if bytes := len(waiting[*ReqRegions](owners...)) * regions * 8; bytes == 0 || bytes > 9<<20 {
		t.Errorf("replies of %d KiB are outstanding", bytes>>10)
	}
	if s := owners[0].o.Status().Resync; len(s) != 1 || s[0].Text() != "scanning for changes, 0 % done" {
		t.Errorf("the progress is %+v", s)
	}
	expectResynced(t, owners)
}

// The scheduler forgets copies that take long, so it does not bound them on a slow link.
func TestCopiesOfAllVolumesShareABudget(t *testing.T) {
	owners := ownersOfOneNode(t, 5, 1, 12)
	returnDiskC(owners, 12, is[*ReqRead])
	passTogether(owners, 1900*ms)
	if mib := len(waiting[*ReqRead](owners...)) / 2; mib < 32 || mib > 32+len(owners) {
		t.Errorf("each source is asked for %d MiB", mib)
	}
	expectResynced(t, owners)
}

func TestHostsOfAllVolumesShareABudget(t *testing.T) {
	const size = 64 << 10
	owners := ownersOfOneNode(t, 9, 1, 32)
	fill := func(w *tracedOwner) (bytes int) {
		for ; w.o.AdmittingReads(); bytes += size {
			w.tr.tokens++
			w.o.Read(w.tr.now, &IO{Token: w.tr.tokens, Offset: uint64(bytes), Bytes: size})
		}
		return bytes
	}
	total := 0
	for i, w := range owners[1:] {
		bytes := fill(w)
		if bytes < 1<<20 {
			t.Errorf("the other volumes leave volume %d only %d bytes", i, bytes)
		}
		total += bytes
	}
	if total > 56<<20 {
		t.Errorf("%d MiB were admitted", total>>20)
	}
	owners[0].tr.pass(2 * second) // the node has discarded the other owners
	if bytes := fill(owners[0]); bytes != 32<<20 {
		t.Errorf("the only volume admits %d MiB", bytes>>20)
	}
}

func TestAReturningDiskAsksOnlyAboutMissedRegions(t *testing.T) {
	tr := largeTrace(t, 100, 64)
	w := tr.serve()
	w.write(0, 1)
	tr.leaveOut(diskC, DiskSet{diskA, diskB})
	block := (70*64 + 9) * regionBlocks
	w.write(block, 2)
	asks := 0
	w.held = func(r DiskRequest) bool {
		if q, ok := r.(*ReqRegions); ok && (q.Extent != 70 || !slices.Equal(q.Only, []uint32{9})) {
			t.Errorf("a source is asked %+v", q)
		}
		if is[*ReqRegions](r) || is[*ReqHeld](r) {
			asks++
		}
		return false
	}
	tr.bringBack(diskC, DiskSet{diskA, diskB, diskC})
	if asks != 4 {
		t.Errorf("%d region tables were requested", asks)
	}
	tr.leaveOut(diskA, DiskSet{diskB, diskC})
	w.restart().mustRead(block, 2)
}

func TestAScrubSleepsThroughUnwrittenExtents(t *testing.T) {
	tr := largeTrace(t, 10, 1<<14)
	tr.scrubNs = 1000 * second
	w := tr.serve()
	tr.pass(second)
	if ns := w.o.IdleUntilNs() - tr.now; ns < 90*second || ns > 100*second {
		t.Errorf("the owner sleeps for %d ms", ns/ms)
	}
	w.o.Scrub(tr.now)
	tr.run()
	if s := w.o.Status().Scrub; s.Left != 0 || s.Asked != 1 {
		t.Errorf("a requested pass waits for time to pass: %+v", s)
	}
}

func init() {
	stories = append(stories, story{"WRITTEN_INFLIGHT", writtenIncludesWritesInFlight},
		story{"WRITTEN_LATER", writtenIncludesLaterWrites})
}

// expectWritten checks which regions of the first extent the owner reports as written.
func (w *tracedOwner) expectWritten(regions ...uint64) {
	var want []Piece
	for _, r := range regions {
		want = append(want, Piece{Offset: r * 2 * RegionBytes, Bytes: 2 * RegionBytes})
	}
	w.o.Written(w.tr.now, 0)
	w.tr.run()
	if got, end, ok := w.o.Written(w.tr.now, 0); !ok || end != w.tr.v.Size || !slices.Equal(got, want) {
		w.tr.t.Fatalf("written up to %d: %v (%v), want %v", end, got, ok, want)
	}
}

func writtenIncludesWritesInFlight(t testing.TB) {
	tr := largeTrace(t, 1, 8)
	w := tr.serve()
	w.begin(3*regionBlocks, 1)
	w.o.Written(tr.now, 0)
	tr.run()
	w.expectWritten(3)
}

func writtenIncludesLaterWrites(t testing.TB) {
	w := largeTrace(t, 1, 8).serve()
	w.write(1, 1)
	w.expectWritten(0)
	w.write(7*regionBlocks, 1)
	w.expectWritten(0, 7)
}

func TestEverythingCountsAsWrittenIfADiskIsSilent(t *testing.T) {
	tr := largeTrace(t, 1, 8)
	w := tr.serve()
	w.held = func(r DiskRequest) bool { return r.Env().Disk == diskB }
	w.o.Written(tr.now, 0)
	tr.pass(second)
	if got, _, ok := w.o.Written(tr.now, 0); !ok || !slices.Equal(got, []Piece{{Bytes: int(tr.v.Size)}}) {
		t.Errorf("written: %v (%v)", got, ok)
	}
}

// On a slow link, the data that many streams read ahead waits in the queue of a single peer.
func TestStreamsShareABudgetForReadingAhead(t *testing.T) {
	const streams, streamBlocks, readBlocks = 16, 2048, 16
	owners := ownersOfOneNode(t, 9, 1, 128)
	read := func(w *tracedOwner, first, blocks int) {
		for at := first; at < streams*streamBlocks; at += streamBlocks {
			w.o.Read(w.tr.now, &IO{Token: uint64(at + 1), Offset: uint64(at) * BlockBytes, Bytes: blocks * BlockBytes})
		}
		w.tr.pass(ms)
	}
	for _, w := range owners {
		w.o.SetCacheBytes(64 << 20)
		read(w, 0, readBlocks) // the host waits twice, so these are streams
		read(w, readBlocks, readBlocks)
	}
	for _, w := range owners {
		w.held = is[*ReqRead]
		read(w, 2*readBlocks, 2*readBlocks)
	}
	blocks := make([]int, len(owners))
	for i, w := range owners {
		for _, r := range waiting[*ReqRead](w) {
			blocks[i] += int(r.Count)
		}
	}
	// Half of each stream is still unanswered, and reading ahead doubles the stream.
	if blocks[8] == 0 || blocks[0] != 3*blocks[8] {
		t.Errorf("the last owner must not read ahead, unlike the first; blocks in flight: %v", blocks)
	}
}

func TestASectorCountsAsABlockInTheBudget(t *testing.T) {
	w := ownersOfOneNode(t, 1, 1, 256)[0]
	blocks := uint64(0)
	for ; w.o.AdmittingReads(); blocks++ {
		w.tr.tokens++
		w.o.Read(w.tr.now, &IO{Token: w.tr.tokens, Offset: blocks * BlockBytes, Bytes: SectorBytes})
	}
	if blocks*BlockBytes != 40<<20 {
		t.Errorf("reads of %d blocks were admitted", blocks)
	}
}
