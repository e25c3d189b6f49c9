package plan

import (
	"fmt"
	"testing"

	. "clade/membership"
	"clade/raid"
)

func resets(n int) change { return reports(func(h *NodeHealth) { h.Resets = true }, n) }

// heardInTerm delivers a heartbeat of a node's present term.
func heardInTerm(n int) change {
	return func(w *world) {
		w.node(n).Term, w.node(n).HeartbeatNs = w.State.Node(raid.NodeID(n)).Term, w.now
	}
}

// Node 2 has just begun its second term, and then sends no heartbeat.
func TestHowLongANewTermMayBeSilent(t *testing.T) {
	slowLog := func(w *world) { w.h.LogWriteNs = 100 * ms }
	silence := func(ns int64) change { return func(w *world) { w.tell(ns, 1, 3) } }
	revoked := func(afterNs int64, term int) change {
		return inTurn(silence(afterNs), decides(fmt.Sprint("revoke n2.", term)))
	}
	reconnects := reports(func(h *NodeHealth) { h.Resets = false }, 2)
	scenarios{
		"with a fast log":            after().expect("200 ms"),
		"with a slow log":            after(slowLog).expect("500 ms"),
		"its connections were reset": after(slowLog, resets(2)).expect("0 ms"),
		"it has sent one heartbeat":  after(slowLog, heardInTerm(2)).expect("200 ms"),
		"the revocation was lost":    after(revoked(SuspectNs, 2)).expect("200 ms"),
		"its last term was silent":   after(revoked(SuspectNs, 2), reboots(2)).expect("1000 ms"),
		"that term was revoked twice": after(revoked(SuspectNs, 2), revoked(SuspectNs, 2), reboots(2)).
			expect("1000 ms"),
		"two terms were silent": after(revoked(SuspectNs, 2), reboots(2), revoked(1e9, 3), reboots(2)).
			expect("2000 ms"),
		"a term with a heartbeat came between": after(revoked(SuspectNs, 2), reboots(2), heardInTerm(2),
			revoked(SuspectNs, 3), reboots(2)).expect("200 ms"),
		"its last term crashed": after(resets(2), revoked(ms, 2), reconnects, reboots(2)).expect("200 ms"),
	}.run(t, func(t *testing.T) *world {
		w := newWorld(t, 3, 0)
		reboots(2)(w)
		return w
	}, func(w *world) string {
		start := w.now
		for w.plan() == "" && w.now < start+5e9 {
			w.tell(50*ms, 1, 3)
		}
		return fmt.Sprint((w.now-start)/ms, " ms")
	})
}

func TestANewLeaderWaitsForAllButItsPredecessorsMachine(t *testing.T) {
	w := machineWorld(t, "aabb", 0)
	w.h.Self, w.h.Silent, w.h.LeadNs = 3, 1, w.now
	for i := range w.h.Nodes {
		w.h.Nodes[i].HeartbeatNs = 0
	}
	w.want("no node was heard yet", "revoke n1.1, revoke n2.1")
	w.tell(1e9, 1, 2, 4)
	w.want("the leader sends itself no heartbeats", "")
}

func TestWhenARevocationContinues(t *testing.T) {
	silent := silentFor(1e9, 2)
	scenarios{
		"the node is silent":          after(silent).expect("true"),
		"it is heard again":           after().expect("false"),
		"it is heard despite a reset": after(resets(2), silentFor(0, 2)).expect("false"),
		"it has a new term":           after(silent, reboots(2), resets(2)).expect("false"),
		"it has given up its term":    after(silent, nodeIs(2, func(n *Node) { n.Held = false })).expect("false"),
		"it was removed": after(silent, func(w *world) { w.State.Nodes = w.State.Nodes[:1] }).
			expect("false"),
	}.run(t, worldOf(3, 0), func(w *world) string {
		return fmt.Sprint(w.p.Suspects(w.State, &w.h, w.now, NodeTerm{Node: 2, Term: 1}))
	})
}

func TestWhyANodeCannotServeAVolume(t *testing.T) {
	const (
		leaves   = "it is a witness, or is leaving the cluster"
		silent   = "it sends no heartbeats"
		fewDisks = "it reaches too few of the volume's disks"
	)
	givenUp := volumeIs(1, func(v *Volume) { v.GivenUp = raid.DiskSet{1, 2} })
	rewinds := volumeIs(1, func(v *Volume) { v.Data.RewindTo = raid.DiskSet{2, 3} })
	scenarios{
		"a healthy node":                   after().expect(""),
		"a witness":                        after(nodeIs(2, func(n *Node) { n.Witness = true })).expect(leaves),
		"a node that is leaving":           after(nodeIs(2, func(n *Node) { n.Leaving = true })).expect(leaves),
		"its connections were reset":       after(resets(2)).expect(silent),
		"its heartbeat is of an old term":  after(reboots(2)).expect(silent),
		"it has given up its term":         after(nodeIs(2, func(n *Node) { n.Held = false })).expect(silent),
		"it has no SAN":                    after(noSAN(2)).expect("none of its SAN paths works"),
		"too many disks were given up":     after(givenUp).expect("the volume has lost its data"),
		"it reaches the disks of a rewind": after(givenUp, rewinds, reaches(raid.DiskSet{2, 3}, 2)).expect(""),
		"it lacks one of them":             after(givenUp, rewinds, reaches(raid.DiskSet{1, 3}, 2)).expect(fewDisks),
	}.run(t, worldOf(3, 1), func(w *world) string {
		return HandoffObstacle(w.State, &w.h, w.vol(), w.State.Node(2), w.now)
	})
}

// deaf makes nodes receive nothing on their first SAN path, although it has a carrier.
func deaf(nodes ...int) change {
	return reports(func(h *NodeHealth) { h.Paths[0].BeaconNs = 0 }, nodes...)
}

// filteredOn2 lets the leader see that frames to volume 1 do not reach node 2.
func filteredOn2(w *world) {
	inTurn(owns(2, 1), ownersReport(VolumeHealth{Vol: 1, Unreached: true}), decides("handoff v1 n1"),
		ownersReport(), owns(1, 1), waits(3e9))(w)
}

func TestWhichNodeTakesOver(t *testing.T) {
	halted := ownersReport(VolumeHealth{Vol: 1, Halted: true}, VolumeHealth{Vol: 1})
	triesInVain := inTurn(applies(&Takeover{Vol: 1, Epoch: 1, Next: 2, Node: 2, Term: 1}), released(1))
	scenarios{
		"n2 is deaf":             after(deaf(2), dies(1)).expect("takeover v1 1->2 n3"),
		"n2 filters the MACs":    after(filteredOn2, dies(1)).expect("takeover v1 3->4 n3"),
		"n2 did so long ago":     after(filteredOn2, waits(unreachedNs), dies(1)).expect("takeover v1 3->4 n2"),
		"an invariant halted it": after(owns(3, 1), halted, released(1)).expect("takeover v1 2->3 n3"),
		"it was halted, and sent": after(halted, applies(&Handoff{Vol: 1, Epoch: 1, Target: 3}), dies(1)).
			expect("takeover v1 1->2 n3"),
		"n2 has failed to serve it": after(dies(1), triesInVain, decides("takeover v1 2->3 n3"), waits(10e9)).
			expect("takeover v1 2->3 n3"),
		"n2 only restarted before it served": after(dies(1),
			applies(&Takeover{Vol: 1, Epoch: 1, Next: 2, Node: 2, Term: 1}), reboots(2), heardInTerm(2)).
			expect("takeover v1 2->3 n2"),
		"all have just started, and one is down": after(dies(1), reaches(raid.DiskSet{2, 3}, 2, 3),
			func(w *world) { w.node(2).TermNs, w.node(3).TermNs = w.now, w.now }).expect(""),
		"all have just started, and reach every disk": after(dies(1),
			func(w *world) { w.node(2).TermNs, w.node(3).TermNs = w.now, w.now }).expect("takeover v1 1->2 n2"),
	}.run(t, worldOf(3, 1), (*world).plan)
}

func TestOfEquallyLoadedNodesTheOneOnTheIdlerMachineTakesOver(t *testing.T) {
	w := machineWorld(t, "abbcc", 2)
	inTurn(owns(2, 2), dies(1))(w)
	w.want("n2 serves a volume", "takeover v1 1->2 n4")
}

func TestALargeClusterWaitsForANodeThatCatchesUp(t *testing.T) {
	w := newLargeWorld(t)
	reboots(2)(w)
	w.tell(graceMaxNs-ms, 1, 3)
	w.want("it may be applying the log", "")
	w.tell(ms, 1, 3)
	w.want("it stays silent", "revoke n2.2")
	w.h.Nodes = w.h.Nodes[:2]
	w.want("another node was never heard", "revoke n3.1")
}

func TestAHandoffDoesNotWaitForVolumesInUse(t *testing.T) {
	w := newLargeWorld(t)
	w.h.InUse = func(id raid.VolumeID) bool { return id == 1 }
	inTurn(applies(&Handoff{Vol: 2, Epoch: 1, Target: 3}), dies(1))(w)
	w.want("n1 has died during the handoff", "takeover v1 1->2 n2, takeover v2 1->2 n3")
}

func TestASmallClusterGivesNoGraceForStalls(t *testing.T) {
	w := newWorld(t, 3, 1)
	if stall := (Stall{EndNs: w.now, ForNs: 1e9}); stall.GraceNs(w.State) != 0 {
		t.Errorf("a grace of %d ns", stall.GraceNs(w.State))
	}
	w = newWorld(t, 3, strainedVolumes+1)
	w.node(2).Stall.Note(w.now, SuspectNs)
	dies(1)(w)
	w.wantCount("after a stall", "takeover", strainedVolumes+1)
}

func TestEvenVolumesInUseAreTakenOverInBatches(t *testing.T) {
	w := newLargeWorld(t)
	w.h.InUse = func(raid.VolumeID) bool { return true }
	dies(1)(w)
	w.wantCount("n1 is dead", "takeover", takeoverVolumes)
}

func TestADeadNodeDoesNotExcuseASilentSAN(t *testing.T) {
	w := newLargeWorld(t)
	inTurn(reports(func(h *NodeHealth) { h.Prompt = true }, 1, 2), deaf(1), dies(3), silentFor(graceMaxNs, 3))(w)
	w.plan()
	w.pass(50 * ms)
	w.wantCount("n1 is deaf", "handoff", takeoverVolumes)
}
