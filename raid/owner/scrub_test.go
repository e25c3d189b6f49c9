package owner_test

import (
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	. "clade/raid"
)

// scrubbedTrace is a volume RS(2+1) of two regions with a few blocks in each, all of it in place.
func scrubbedTrace(t testing.TB) (*trace, *tracedOwner) {
	tr := newTrace21(t)
	w := tr.serve()
	for i := range 6 {
		w.write(i, byte(i+1))
		w.write(2*BlocksPerRegion+i, byte(i+11))
	}
	tr.pass(second)
	for _, d := range []DiskID{diskA, diskB, diskC} {
		tr.applyOn(d)
	}
	return tr, w
}

func (w *tracedOwner) count(kind OwnerEventKind) (n int) {
	for _, e := range w.events {
		if e.Kind == kind {
			n++
		}
	}
	return n
}

// Blocks that have rotted where nobody reads are rebuilt before a disk is lost with which they would be.
func TestScrubbingRebuildsWhatHasRotted(t *testing.T) {
	tr, w := scrubbedTrace(t)
	tr.disk(diskA).Spoil(0)
	tr.disk(diskA).Spoil(5)
	tr.disk(diskC).Spoil(1)
	w.o.Scrub(tr.now)
	tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Left == 0 })
	for _, m := range tr.disks {
		if m.Spoilt() {
			t.Errorf("disk %d still has bad blocks", m.ID())
		}
	}
	bad := map[DiskID]int{}
	for _, e := range w.events {
		if e.Kind == EventRepaired && !strings.HasSuffix(e.Text, ": it has rotted") {
			t.Errorf("nobody is told why: %s", e.Text)
		}
		bad[e.Disk] += e.Blocks
	}
	if bad[diskA] != 2 || bad[diskC] != 1 {
		t.Errorf("bad blocks by disk: %v", bad)
	}
	if s := w.o.Status().Scrub; s.Bad != 3 || s.Odd != 0 || s.Lost != 0 || w.count(EventScrubbed) != 1 {
		t.Errorf("%+v, %d passes", s, w.count(EventScrubbed))
	}
	w.kill()
	tr.lose(diskB)
	w = tr.serve()
	for i := range 6 {
		w.mustRead(i, byte(i+1))
	}
}

// A parity that does not fit its data is made anew from them: what initiators read stays what it is when a disk is lost.
func TestScrubbingMakesParitiesFit(t *testing.T) {
	tr, w := scrubbedTrace(t)
	tr.disk(diskC).Forge(0) // the parity of blocks 0 and 1
	w.o.Scrub(tr.now)
	tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Left == 0 })
	if s := w.o.Status().Scrub; s.Odd != 1 || s.Bad != 0 || w.count(EventOdd) != 1 {
		t.Errorf("%+v, told %d times", s, w.count(EventOdd))
	}
	w.kill()
	tr.lose(diskA)
	w = tr.serve()
	w.mustRead(0, 1)
}

// Nobody has to ask: a pass takes as long as it may, and the next owner goes on where the former one was.
func TestScrubbingTakesItsTime(t *testing.T) {
	tr, w := scrubbedTrace(t)
	tr.scrub = w.o.Status().Scrub
	w.kill()
	tr.scrubNs = 20 * second
	w = tr.serve()
	looked := 0
	w.held = func(r DiskRequest) bool {
		if is[*ReqRead](r) && r.Env().Disk == diskA && r.(*ReqRead).Count == BlocksPerRegion {
			looked++
		}
		return false
	}
	for region := 1; region <= 3; region++ {
		tr.pass(9500 * ms)
		if looked != region-1 {
			t.Fatalf("after %d ms %d regions have been looked at", 10000*region-500, looked)
		}
		tr.pass(500 * ms)
	}
	was := w.o.Status().Scrub.Next
	tr.scrub = w.o.Status().Scrub
	w = w.restart()
	if next := w.o.Status().Scrub.Next; next != was {
		t.Errorf("the next owner begins with region %d, not %d", next, was)
	}
}

// Without all its disks a volume is not scrubbed: there are others who need those that are left. It goes on when they are back.
func TestScrubbingWaitsForAllDisks(t *testing.T) {
	tr, w := scrubbedTrace(t)
	tr.disk(diskA).Spoil(0)
	tr.lose(diskB)
	w.o.Scrub(tr.now)
	tr.pass(5 * second)
	if s := w.o.Status().Scrub; s.Left != s.Total || s.Total != 2 {
		t.Errorf("a disk is missing: %+v", s)
	}
	tr.restore(diskB)
	tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Left == 0 })
	if tr.disk(diskA).Spoilt() {
		t.Error("the bad block is still there")
	}
}

// What cannot be rebuilt is told, and does not keep the others from being looked at.
func TestScrubbingTellsWhatIsLost(t *testing.T) {
	tr, w := scrubbedTrace(t)
	w = w.restart() // its cache would restore the blocks
	tr.disk(diskA).Spoil(0)
	tr.disk(diskB).Spoil(0)
	tr.disk(diskB).Spoil(5)
	w.o.Scrub(tr.now)
	tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Left == 0 })
	if s := w.o.Status().Scrub; s.Lost != 1 || s.Bad != 1 || w.count(EventUnreadable) != 1 {
		t.Errorf("%+v, told %d times", s, w.count(EventUnreadable))
	}
}

// A disk may take nothing for half a minute where it cannot read its checksums. The pass is not over before it has what it lacks.
func TestScrubbingComesAgainToWhatADiskRefuses(t *testing.T) {
	tr, w := scrubbedTrace(t)
	tr.disk(diskA).Spoil(0)
	until := tr.now + 30*second
	w.refuse = func(r DiskRequest) bool { return toA[*ReqFill](r) && tr.now < until }
	w.o.Scrub(tr.now)
	tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Left == 0 })
	if s := w.o.Status().Scrub; s.Bad != 1 || s.Kept != 0 || tr.disk(diskA).Spoilt() {
		t.Errorf("%+v, spoilt: %t", s, tr.disk(diskA).Spoilt())
	}
}

// Nobody is told that a block was rebuilt which its disk has never taken.
func TestScrubbingTellsWhatCouldNotBeRebuilt(t *testing.T) {
	tr, w := scrubbedTrace(t)
	tr.disk(diskA).Spoil(0)
	tr.disk(diskC).Spoil(1)
	w.refuse = toA[*ReqFill]
	w.o.Scrub(tr.now)
	tr.pass(60 * second)
	tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Left == 0 })
	s := w.o.Status().Scrub
	if s.Bad != 2 || s.Kept != 1 {
		t.Errorf("%+v", s)
	}
	const found = "2 corrupt blocks and 0 parity blocks were found, 1 of them could not be rebuilt, 0 rows are lost"
	if s.Found() != found {
		t.Errorf("%q", s.Found())
	}
}

// A pass tells all that it finds, also of the region that was being read again when it was requested.
func TestScrubbingTellsAnewWhatThePassBeforeFound(t *testing.T) {
	tr, w := scrubbedTrace(t)
	tr.disk(diskA).Spoil(0)
	w.refuse = toA[*ReqFill]
	found := func() bool { return w.o.Status().Scrub.Bad == 1 }
	w.held = func(r DiskRequest) bool { return is[*ReqRead](r) && found() }
	w.o.Scrub(tr.now)
	tr.until("the block is found", found)
	w.o.Scrub(tr.now)
	w.held = nil
	tr.pass(80 * second)
	tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Left == 0 })
	if s := w.o.Status().Scrub; s.Bad != 1 || s.Kept != 1 {
		t.Errorf("%+v: %s", s, s.Found())
	}
}

// A disk that does not answer holds up neither writes nor the scrubbing for ever.
func TestScrubbingEndsWithoutAnswers(t *testing.T) {
	tr, w := scrubbedTrace(t)
	w.held = func(r DiskRequest) bool { return r.Env().Disk == diskB && is[*ReqRead](r) }
	w.o.Scrub(tr.now)
	token := w.begin(0, 99)
	tr.until("the write is answered", func() bool { return w.acked(token) })
	w.mustAck(token, 0, 99)
	tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Left == 0 })
	w.held = nil
	tr.heal()
}

// Of a large extent disks take long to tell what has changed. They are given the time.
func TestScrubbingWaitsForSlowAnswers(t *testing.T) {
	tr, w := scrubbedTrace(t)
	since := map[uint64]int64{}
	w.mute = func(r *DiskReply) bool {
		if since[r.ID] == 0 {
			since[r.ID] = tr.now
		}
		return r.Kind == RepRegions && tr.now-since[r.ID] < 5*second
	}
	w.o.Scrub(tr.now)
	tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Left == 0 })
}

// What is found is told also if a disk has not answered at first.
func TestScrubbingTellsWhatItFindsLater(t *testing.T) {
	tr, w := scrubbedTrace(t)
	w = w.restart() // its cache would restore the blocks
	tr.disk(diskA).Spoil(0)
	tr.disk(diskB).Spoil(0)
	var lost DiskRequest
	w.held = func(r DiskRequest) bool {
		if lost == nil && r.Env().Disk == diskB && is[*ReqRead](r) && r.(*ReqRead).First == 0 {
			lost = r
		}
		return r == lost
	}
	w.o.Scrub(tr.now)
	tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Left == 0 })
	if s := w.o.Status().Scrub; s.Lost != 1 || w.count(EventUnreadable) != 1 {
		t.Errorf("%+v, told %d times", s, w.count(EventUnreadable))
	}
}

// A parity that was made anew stays so: one that the cache has kept would come back with the next write, which is added to it.
func TestScrubbingMakesCachedParitiesFit(t *testing.T) {
	tr := newTrace(t, Layout{K: 4, M: 1, UnitBytes: 4096})
	w := tr.serve()
	for i := range 4 {
		w.write(i, byte(i+1))
	}
	tr.pass(second)
	for _, m := range tr.disks {
		tr.applyOn(m.ID())
	}
	w.kill()
	tr.disk(5).Forge(0)
	w = tr.serve()
	w.write(0, 9) // reads the parity, rather than three blocks of data
	w.o.Scrub(tr.now)
	tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Left == 0 })
	w.write(0, 10)
	w.kill()
	tr.lose(diskB)
	w = tr.serve()
	w.mustRead(1, 2)
}

// Nothing of what was compared stays in memory: there may be many volumes.
func TestScrubbingKeepsNothing(t *testing.T) {
	tr, w := scrubbedTrace(t)
	made, freed := 0, make(chan bool, 100)
	w.mute = func(r *DiskReply) bool {
		if r.Kind == RepRead && len(r.Blocks) == BlocksPerRegion {
			room := new([RegionBytes]byte)
			made++
			runtime.AddCleanup(room, func(c chan bool) { c <- true }, freed)
			for i, b := range r.Blocks {
				r.Blocks[i] = append(room[i*BlockBytes:i*BlockBytes], b...)
			}
		}
		return false
	}
	w.o.Scrub(tr.now)
	tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Left == 0 })
	tr.pass(second)
	for i := 0; len(freed) < made && i < 100; i++ {
		runtime.GC()
		time.Sleep(time.Millisecond)
	}
	if len(freed) < made {
		t.Errorf("%d of %d regions are kept", made-len(freed), made)
	}
	runtime.KeepAlive(w)
}

// No volume is so large that a turn of its owner takes long, on which a whole node waits: a lease lasts half a second.
func TestScrubbingALargeVolumeTakesNoLongTurns(t *testing.T) {
	const extents, regions = 1 << 18, 512
	tr := newTrace21(t)
	v := tr.v.Clone()
	x := v.Extents[0]
	x.Regions = regions
	v.Extents = slices.Repeat([]Extent{x}, extents)
	v.Size = extents * regions * 2 * RegionBytes
	tr.set(v)
	tr.scrub = ScrubStatus{Next: (extents - 20) * regions, Total: extents * regions}
	w := tr.serve()
	w.o.Scrub(tr.now)
	shortest := time.Hour // of the turns in which an extent is passed over: others may have been paused
	for next := w.o.Status().Scrub.Next; next != 0; {
		began := time.Now()
		w.turn()
		if now := w.o.Status().Scrub.Next; now != next {
			shortest, next = min(shortest, time.Since(began)), now
		}
		for _, m := range tr.disks {
			w.carry(m.ID())
		}
	}
	if shortest > 50*time.Millisecond {
		t.Errorf("each turn takes %v", shortest)
	}
}

// A volume that has grown is gone through where it was left, what is new at its end; what was found is not forgotten.
func TestScrubbingGoesOnInALargerVolume(t *testing.T) {
	tr, w := scrubbedTrace(t)
	w.kill()
	v := tr.v.Clone()
	v.Extents = append(v.Extents, v.Extents[0])
	tr.set(v)
	tr.scrub = ScrubStatus{Next: 1, Total: 2, Left: 1, Asked: 3, Lost: 1}
	w = tr.serve()
	tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Left == 0 })
	if s := w.o.Status().Scrub; s != (ScrubStatus{Next: 0, Total: 4, Asked: 4, Lost: 1}) {
		t.Errorf("%+v", s)
	}
}

func TestScrubbingContinuesInASmallerVolume(t *testing.T) {
	for _, c := range []struct{ next, left, endsAt uint64 }{{2, 3, 5}, {6, 14, 0}, {6, 17, 3}, {15, 9, 4}, {12, 2, 1}} {
		tr := largeTrace(t, 1, 10)
		tr.scrub = ScrubStatus{Next: c.next, Total: 20, Left: c.left}
		w := tr.serve()
		tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Left == 0 })
		if s := w.o.Status().Scrub; s != (ScrubStatus{Next: c.endsAt, Total: 10, Asked: 1}) {
			t.Errorf("%+v: %+v", c, s)
		}
	}
}

// An owner that never becomes active hands on what it was told: somebody may wait for the pass that he has asked for.
func TestScrubbingOutlivesAFailedTakeover(t *testing.T) {
	tr, w := scrubbedTrace(t)
	w.o.Scrub(tr.now)
	tr.scrub = w.o.Status().Scrub
	w.kill()
	w = tr.takeover()
	tr.scrub = w.o.Status().Scrub
	w = w.restart()
	tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Asked == 1 })
}

// A disk whose connection breaks while the others are still being read is not sent what it lacks: nobody would ever answer that.
func TestScrubbingRebuildsNothingForADiskThatHasGone(t *testing.T) {
	tr, w := scrubbedTrace(t)
	tr.disk(diskA).Spoil(0)
	held := false
	w.held = func(r DiskRequest) bool {
		held = held || r.Env().Disk == diskB && is[*ReqRead](r) && r.(*ReqRead).First == 0
		return r.Env().Disk == diskB && is[*ReqRead](r) && r.(*ReqRead).First == 0
	}
	w.o.Scrub(tr.now)
	tr.until("A has answered, and B not", func() bool { return held })
	w.cut(diskA)
	w.held = nil
	tr.pass(50 * ms)
	w.connect(diskA)
	tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Left == 0 })
	if tr.disk(diskA).Spoilt() {
		t.Error("the bad block is still there")
	}
}

// Writes that have waited for a region go before it is looked at again.
func TestScrubbingLetsWritesGoBetweenItsTries(t *testing.T) {
	tr, w := scrubbedTrace(t)
	held := false
	w.held = func(r DiskRequest) bool {
		held = held || r.Env().Disk == diskB && is[*ReqRead](r) && r.(*ReqRead).First == 0
		return r.Env().Disk == diskB && is[*ReqRead](r)
	}
	w.o.Scrub(tr.now)
	tr.until("the region is locked", func() bool { return held })
	for try := range 3 {
		if took := w.waits(0, byte(90+try)); took > 2500*ms {
			t.Errorf("write %d took %d ms", try, took/ms)
		}
		tr.pass(10 * ms)
	}
}

// Whoever reads one bad block has the whole region looked at, without being asked: its neighbours may have gone with it.
func TestABadBlockMakesItsRegionSuspect(t *testing.T) {
	tr, w := scrubbedTrace(t)
	w = w.restart() // its cache is empty
	for i := range 3 {
		tr.disk(diskA).Spoil(i)
	}
	w.mustRead(0, 1)
	w.mustRead(1, 2) // one of them is on disk A
	tr.until("all blocks are good again", func() bool { return !tr.disk(diskA).Spoilt() })
	if s := w.o.Status().Scrub; s.Asked != 0 {
		t.Errorf("%+v", s)
	}
}

func TestLostRowsCountUntilAPassFindsThemReadable(t *testing.T) {
	tr, w := scrubbedTrace(t)
	w = w.restart() // its cache would restore the blocks
	tr.disk(diskA).Spoil(0)
	tr.disk(diskB).Spoil(0)
	scrub := func(before, after uint64) {
		t.Helper()
		w.o.Scrub(tr.now)
		if s := w.o.Status().Scrub; s.Lost != before {
			t.Errorf("before the pass has read anything: %+v", s)
		}
		tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Left == 0 })
		if s := w.o.Status().Scrub; s.Lost != after {
			t.Errorf("after the pass: %+v", s)
		}
	}
	scrub(0, 1)
	scrub(1, 1)
	tr.disk(diskA).Mend()
	scrub(1, 0)
}
