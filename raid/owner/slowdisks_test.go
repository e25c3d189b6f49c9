package owner_test

import (
	"slices"
	"testing"

	. "clade/raid"
)

func init() {
	stories = append(stories, story{"ALL_SLOW", equallySlowDisksStay}, story{"ALL_SLOW_FENCE", slowDisksAreTakenOver})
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
