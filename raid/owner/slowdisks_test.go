package owner_test

import (
	"slices"
	"strings"
	"testing"

	. "clade/raid"
)

func init() {
	stories = append(stories, story{"ALL_SLOW", equallySlowDisksStay}, story{"ALL_SLOW_FENCE", slowDisksAreTakenOver},
		story{"ALL_SLOW_READ", readsFromSlowDisksEnd}, story{"SEVERAL_HUNG", readsPassSeveralHungHardDisks},
		story{"SCRUB_UNANSWERED", scrubReportsSkippedRegions})
}

// slowDisks delays all replies by writeNs. Those of C take twice as long, as if its requests always
// just missed a journal write.
func (w *tracedOwner) slowDisks(writeNs int64) {
	dueNs := map[*DiskReply]int64{}
	w.mute = func(r *DiskReply) bool {
		if dueNs[r] == 0 {
			dueNs[r] = w.tr.now + writeNs
			if r.Disk == diskC {
				dueNs[r] += writeNs
			}
		}
		return r.Kind != RepRead && w.tr.now < dueNs[r]
	}
}

func (w *tracedOwner) mustKeepAllDisks(alsoUnwanted ...OwnerEventKind) {
	w.tr.t.Helper()
	unwanted := func(e OwnerEvent) bool { return e.Kind == EventDropped || slices.Contains(alsoUnwanted, e.Kind) }
	if !w.tr.inSync(diskA, diskB, diskC) || slices.ContainsFunc(w.events, unwanted) {
		w.tr.t.Fatalf("in sync: %v, events: %+v", w.tr.v.InSync(), w.events)
	}
}

func equallySlowDisksStay(t testing.TB) {
	tr, w := writtenTrace(t)
	tr.pass(second)
	w.slowDisks(2 * second)
	for block := range 4 {
		w.waits(block, 2)
		tr.pass(int64(block) * 5 * second)
	}
	w.mustKeepAllDisks(EventSuspended)
	tr.heal()
}

func slowDisksAreTakenOver(t testing.TB) {
	for _, writeNs := range []int64{2 * second, 10 * second} {
		tr, w := writtenTrace(t)
		w.kill()
		w = tr.takeover()
		w.slowDisks(writeNs)
		tr.until("the volume is served", w.o.Admitting)
		w.waits(0, 2)
		w.mustKeepAllDisks(EventSuspended)
		tr.heal()
	}
}

// slowReads delays the replies to Reads by readNs, and withholds those of the hung disks.
func (w *tracedOwner) slowReads(readNs int64, hung ...DiskID) func(*DiskReply) bool {
	dueNs := map[*DiskReply]int64{}
	return func(r *DiskReply) bool {
		if dueNs[r] == 0 {
			dueNs[r] = w.tr.now + readNs
		}
		return r.Kind == RepRead && (slices.Contains(hung, r.Disk) || w.tr.now < dueNs[r])
	}
}

func (w *tracedOwner) readsWithin(limitNs int64) bool {
	_, answered := w.read(0)
	for endNs := w.tr.now + limitNs; !answered && w.tr.now < endNs; {
		w.tr.pass(100 * ms)
		_, answered = w.answer(w.tr.tokens)
	}
	return answered
}

func readsFromSlowDisksEnd(t testing.TB) {
	for _, l := range []Layout{{K: 1, M: 1}, {K: 1, M: 2}, {K: 2, M: 1}, {K: 2, M: 2}, {K: 4, M: 2}} {
		l.UnitBytes = BlockBytes
		for _, readNs := range []int64{500 * ms, 1500 * ms, 5 * second, 29 * second} {
			for _, hung := range [][]DiskID{nil, {diskA}, {diskB}} {
				w := newTrace(t, l).serve()
				w.mute = w.slowReads(readNs, hung...)
				if !w.readsWithin(min(10*readNs, 150*second)) { // Linux gives up on a device after 180 s
					t.Fatalf("%d+%d, %d ms for each read, %v hung: no answer", l.K, l.M, readNs/ms, hung)
				}
			}
		}
	}
}

func readsPassSeveralHungHardDisks(t testing.TB) {
	for m := 1; m <= 3; m++ {
		w := newTrace(t, Layout{K: 2, M: m, UnitBytes: BlockBytes}).serve()
		w.asHardDisks(silent())
		w.write(2, 1)
		w.asHardDisks(w.slowReads(0, []DiskID{diskA, diskB, diskC}[:m]...))
		if !w.readsWithin(int64(m) * 1300 * ms) {
			t.Fatalf("%d hung disks cost more than one timeout each", m)
		}
	}
}

func TestADiskIsReadAgainSoonAfterTheOwnerWasPaused(t *testing.T) {
	tr := newTrace(t, Layout{K: 2, M: 2, UnitBytes: BlockBytes})
	w := tr.serve()
	w.mute = w.slowReads(0, diskA)
	w.read(0)
	tr.now += 20 * second
	tr.pass(10 * ms)
	w.mute = nil
	tr.pass(1100 * ms)
	reads := w.reads()
	w.mustRead(100, 0)
	if reads[diskA] != 1 {
		t.Errorf("blocks read, by disk: %v", reads)
	}
}

// Until the first disk answers, the owner cannot tell this from being cut off.
func TestSuddenlyVerySlowDisksSuspendTheVolumeOnce(t *testing.T) {
	tr, w := writtenTrace(t)
	tr.pass(second)
	w.slowDisks(10 * second)
	w.begin(0, 2)
	tr.pass(25 * second)
	w.mustKeepAllDisks()
	w.events = nil
	w.waits(0, 2)
	w.mustKeepAllDisks(EventSuspended)
	tr.heal()
}

func TestAHungDiskAmongSlowOnesIsDropped(t *testing.T) {
	tr, w := writtenTrace(t)
	tr.pass(second)
	w.slowDisks(2 * second)
	slow := w.mute
	w.mute = func(r *DiskReply) bool { return r.Disk == diskC || slow(r) }
	if took := w.waits(0, 2); took > 9*second || !tr.inSync(diskA, diskB) {
		t.Errorf("after %d ms, %v are in sync", took/ms, tr.v.InSync())
	}
	tr.heal()
}

func (w *tracedOwner) scrubFor(ns int64) ScrubStatus {
	w.o.Scrub(w.tr.now)
	w.tr.pass(ns)
	return w.o.Status().Scrub
}

func scrubReportsSkippedRegions(t testing.TB) {
	tr, w := scrubbedTrace(t)
	tr.disk(diskA).Spoil(0)
	tr.disk(diskB).Spoil(0)
	w = w.restart() // its cache would restore the row
	if s := w.scrubFor(5 * second); s.Lost != 1 {
		t.Fatalf("with two bad blocks: %+v", s)
	}
	w.mute = w.slowReads(0, diskC)
	s := w.scrubFor(300 * second)
	if s.Left != 0 || s.Skipped != 2 || s.Lost != 1 || !strings.HasPrefix(s.Found(), "2 regions were not verified") {
		t.Fatalf("%+v: %s", s, s.Found())
	}
}

func TestAnIncompleteScrubIsRepeated(t *testing.T) {
	tr, w := scrubbedTrace(t)
	tr.disk(diskA).Spoil(0)
	w = w.restart()
	w.mute = w.slowReads(0, diskC)
	first := w.scrubFor(300 * second)
	if first.Left != 0 || first.Skipped == 0 {
		t.Fatalf("with a silent disk: %+v", first)
	}
	w.mute = nil
	tr.pass(600 * second)
	if s := w.o.Status().Scrub; s.Asked != first.Asked+1 || s.Skipped != 0 || tr.disk(diskA).Spoilt() {
		t.Errorf("ten minutes later: %+v", s)
	}
}

func TestAScrubRepairsSlowDisks(t *testing.T) {
	tr, w := scrubbedTrace(t)
	tr.disk(diskA).Spoil(0)
	w = w.restart()
	w.mute = w.slowReads(7900 * ms)
	if s := w.scrubFor(60 * second); s.Left != 0 || s.Skipped != 0 || s.Bad != 1 || tr.disk(diskA).Spoilt() {
		t.Errorf("%+v", s)
	}
}

func TestAScrubFindsAHungDiskAndWaitsForItsReturn(t *testing.T) {
	tr, w := scrubbedTrace(t)
	w.mute = func(r *DiskReply) bool { return r.Disk == diskC && r.Kind != RepRegions }
	if s := w.scrubFor(60 * second); s.Left == 0 || !tr.inSync(diskA, diskB) {
		t.Fatalf("%v are in sync: %+v", tr.v.InSync(), s)
	}
	w.mute = nil
	tr.pass(60 * second)
	if s := w.o.Status().Scrub; s.Left != 0 || s.Skipped != 0 {
		t.Errorf("after the disk's return: %+v", s)
	}
}
