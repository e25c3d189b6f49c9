package plan

import (
	"strings"
	"testing"

	"clade/membership"
	"clade/raid"
)

func (w *world) wantCount(when, decision string, want int) {
	w.T.Helper()
	if got := strings.Count(w.plan(), decision); got != want {
		w.T.Errorf("%s: %d times %q, want %d", when, got, decision, want)
	}
}

func TestALargeClusterWaitsForANodeThatStalls(t *testing.T) {
	for name, c := range map[string]struct {
		w                      *world
		stallNs, agoNs, wantNs int64
	}{
		"few volumes":   {newWorld(t, 3, 1), 300 * ms, 0, SuspectNs},
		"no stall":      {newLargeWorld(t), 100 * ms, 0, SuspectNs},
		"a short stall": {newLargeWorld(t), 300 * ms, 0, 900 * ms},
		"a restart":     {newLargeWorld(t), 60_000 * ms, 0, graceMaxNs},
		"long ago":      {newLargeWorld(t), 300 * ms, stallMemoryNs, SuspectNs},
	} {
		w := c.w
		w.node(2).Stall.Note(w.now, c.stallNs)
		w.tell(c.agoNs, 1, 2, 3)
		w.node(2).Stall.Note(w.now, 50*ms)
		w.tell(c.wantNs-ms, 1, 3)
		w.wantCount(name, "revoke n2", 0)
		w.tell(ms, 1, 3)
		w.wantCount(name, "revoke n2", 1)
	}
}

func TestStallsSlowDownTheTakeoverOfIdleVolumesOnly(t *testing.T) {
	for inUse, want := range map[raid.VolumeID]int{0: strainedVolumes, 200: 200} {
		w := newLargeWorld(t)
		w.h.InUse = func(id raid.VolumeID) bool { return id <= inUse }
		w.Must(1, &membership.NodeDead{Node: 1, Term: 1})
		w.node(2).Stall.Note(w.now, SuspectNs)
		w.wantCount("after a stall", "takeover", want)
	}
}

func TestTakeoversInTheLogAreNotRepeated(t *testing.T) {
	w := newWorld(t, 3, 1)
	w.Must(1, &membership.NodeDead{Node: 1, Term: 1})
	w.wantCount("at first", "takeover", 1)
	w.v.Last = w.v.Applied + 1
	w.tell(proposeAgainNs, 2, 3)
	w.wantCount("while it is in the log", "takeover", 0)
	w.v.Applied, w.v.Last = w.v.Last, w.v.Last+1
	w.wantCount("when it has had no effect", "takeover", 1)
}

func TestAStallIsNotBlamedOnTheSAN(t *testing.T) {
	w := newLargeWorld(t)
	w.h.InUse = func(id raid.VolumeID) bool { return id == manyVolumes }
	pass := func() {
		w.tell(50*ms, 1, 2, 3)
		w.node(1).Paths[0].BeaconNs = w.now - 2*seenDeadNs
	}
	w.node(1).Prompt = true
	w.node(1).Stall.Note(w.now, seenDeadNs)
	for range 9 {
		pass()
		w.wantCount("just after the stall", "handoff", 0)
	}
	w.node(1).Prompt = false
	for range 12 {
		pass()
		w.wantCount("while its heartbeats are late", "handoff", 0)
	}
	pass()
	w.wantCount("when the SAN stays silent", "handoff", takeoverVolumes+1)
	pass()
	w.wantCount("before those have applied", "handoff", 0)
}

func TestAnotherNodesStallIsNotBlamedOnTheOwnersSAN(t *testing.T) {
	for stalled, want := range map[bool]int{false: takeoverVolumes, true: 0} {
		w, handoffs := newLargeWorld(t), 0
		if stalled {
			w.node(2).Stall.Note(w.now, seenDeadNs)
		}
		for range 3 {
			w.tell(50*ms, 1, 2, 3)
			w.node(1).Prompt, w.node(2).Prompt, w.node(3).Prompt = true, true, true
			w.node(1).Paths[0].BeaconNs = w.now - 2*seenDeadNs
			handoffs += strings.Count(w.plan(), "handoff")
		}
		if handoffs != want {
			t.Errorf("stalled %v: %d handoffs, want %d", stalled, handoffs, want)
		}
	}
}

func TestVolumesInUseGetAHeadStart(t *testing.T) {
	const inUse = 100
	w := newLargeWorld(t)
	w.h.InUse = func(id raid.VolumeID) bool { return id <= inUse }
	w.Must(1, &membership.NodeDead{Node: 1, Term: 1})
	w.wantCount("at first", "takeover", inUse)
	w.v.Last = w.v.Applied + 1
	w.tell(inUse*headStartNs-ms, 2, 3)
	w.wantCount("during the head start", "takeover", 0)
	w.tell(ms, 2, 3)
	w.wantCount("after it", "takeover", takeoverVolumes-inUse)
}
