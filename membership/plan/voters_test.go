package plan

import (
	"slices"
	"testing"

	. "clade/membership"
	"clade/membership/consensus"
	"clade/membership/statetest"
	"clade/raid"
)

// TestPlanAdmitsANodeBesideOneThatCannotLeaveYet: the one that leaves still serves a volume that only the new one could take from it.
func TestPlanAdmitsANodeBesideOneThatCannotLeaveYet(t *testing.T) {
	w := newWorld(t, 4, 0)
	w.Must(1, statetest.Create(1, 2, 1, 64))
	w.State.Disks[0].Node = 4 // node 1 has none
	w.own(1, 1)
	w.Must(1, &NodeLeave{Node: 1})
	w.State.Voters.Cur = w.State.Voters.Cur[1:]
	w.v.Members[0].Learner = true
	for n := 2; n <= 4; n++ {
		w.node(n).Paths = nil
	}
	w.want("nobody can take the volume", "")
	w.Must(1, &NodeJoin{Name: "n5", Node: testInfo(5)})
	w.want("joined", "conf 1 n5")
}

func TestAReplacedVoterGivesNoMachineHalfOfTheVotes(t *testing.T) {
	w := machineWorld(t, "bcaa", 0)
	w.settleVotes()
	w.State.Node(3).Held = false
	w.State.FeatureLevel = int(CapReplace)
	join := NodeJoin{Name: "n3", Node: testInfo(3)}
	join.Node.MaxFeature = w.State.FeatureLevel
	join.Node.Machine = w.State.Node(3).Machine
	w.Must(1, &NodeReplace{Old: NodeTerm{Node: 3, Term: 1}, Join: join})
	w.v.Members = append(w.v.Members, consensus.Member{Node: 5, Learner: true})

	d, _ := w.p.voterStep(w.State, &w.h, &w.v, w.now)
	if c, ok := d.Propose.(*VotersBegin); !ok || !slices.Equal(c.New, []raid.NodeID{1, 2, 4}) {
		t.Errorf("the planner proposes %+v, want the voters 1, 2 and 4", d.Propose)
	}
}

// raftLearner takes a node's vote in Raft only.
func raftLearner(n int) change { return func(w *world) { w.v.Members[n-1].Learner = true } }

// noLeaseVote takes a node out of the lease voters only.
func noLeaseVote(n raid.NodeID) change {
	return func(w *world) {
		w.State.Voters.Cur = slices.DeleteFunc(w.State.Voters.Cur, func(id raid.NodeID) bool { return id == n })
	}
}

func nonVoter(n int) change { return inTurn(raftLearner(n), noLeaseVote(raid.NodeID(n))) }

func lastNotInRaft(w *world) { w.v.Members = w.v.Members[:len(w.v.Members)-1] }

func leaves(n raid.NodeID) change { return nodeIs(n, func(n *Node) { n.Leaving = true }) }

func lostForAMinute(n raid.NodeID) change { return inTurn(dies(n), waits(voterLostNs)) }

func TestTheNextChangeOfFourVoters(t *testing.T) {
	lags := func(w *world) { w.v.Members[3].Match = w.v.Last - caughtUpEntries - 1 }
	replaced := inTurn(leaves(3), nodeIs(3, func(n *Node) { n.Successor = 4 }))
	joint := applies(&VotersBegin{New: []raid.NodeID{1, 2, 3}, LV: 2})
	confirmed := inTurn(joint, raftLearner(4), reports(func(h *NodeHealth) { h.LV = 3 }, 1, 2, 3, 4))
	scenarios{
		"a non-voter has caught up": after(nonVoter(4)).expect("begin [1 2 3 4]"),
		"that was just proposed":    after(nonVoter(4), decides("begin [1 2 3 4]")).expect(""),
		"that proposal was lost": after(nonVoter(4), decides("begin [1 2 3 4]"), func(w *world) { w.v.Last++ },
			waits(proposeAgainNs)).expect("begin [1 2 3 4]"),
		"it lags":                  after(nonVoter(4), lags).expect(""),
		"it does not answer Raft":  after(nonVoter(4), func(w *world) { w.v.Members[3].Active = false }).expect(""),
		"there are enough voters":  after(nonVoter(4), func(w *world) { w.p.opt.MaxVoters = 3 }).expect(""),
		"it votes only in Raft":    after(noLeaseVote(4)).expect("conf 4 n4"),
		"it votes only for leases": after(raftLearner(4)).expect("conf 2 n4"),
		"it leaves before Raft knows it": after(noLeaseVote(4), lastNotInRaft, leaves(4),
			applies(&DiskRemove{Disk: 4})).expect("remove n4"),

		"a leaving voter is not promoted again": after(dies(2), dies(3), leaves(4), raftLearner(4)).expect(""),
		"a voter is lost":                       after(lostForAMinute(4)).expect("begin [1 2 3]"),
		"it has just died":                      after(dies(4)).expect(""),
		"it is silent, but has a term":          after(silentFor(2*voterLostNs, 4)).expect("revoke n4.1"),

		"a voter is replaced":         after(replaced, nonVoter(4)).expect("begin [1 2 4]"),
		"its successor lags":          after(replaced, nonVoter(4), lags).expect(""),
		"its successor votes already": after(replaced).expect("begin [1 2 4]"),
		"its successor leaves too":    after(replaced, nonVoter(4), leaves(4)).expect("begin [1 2]"),

		"all have confirmed a change":      after(confirmed).expect("end 3"),
		"the removed voter is not in Raft": after(confirmed, lastNotInRaft).expect("end 3"),
		"one did so in an earlier term":    after(confirmed, reboots(2)).expect(""),
		"one was never heard": after(confirmed, func(w *world) { w.h.Nodes = w.h.Nodes[:3] }).
			expect("revoke n4.1"),
	}.run(t, worldOf(4, 0), (*world).plan)
}

func TestLostVotersAreRemovedOnlyIfThatLowersTheQuorum(t *testing.T) {
	scenarios{
		"one of five": after(lostForAMinute(5)).expect(""),
		"two of five": after(dies(4), lostForAMinute(5)).expect("begin [1 2 3 5]"),
		"one of two": after(nonVoter(3), nonVoter(4), nonVoter(5), dies(3), dies(4), dies(5), lostForAMinute(2)).
			expect(""),
	}.run(t, worldOf(5, 0), (*world).plan)
}

func TestASiteThatIsOffOnlyAdmitsAndReplacesNodes(t *testing.T) {
	joins := inTurn(noLeaseVote(4), lastNotInRaft)
	scenarios{
		"a voter is lost":           after(lostForAMinute(4)).expect(""),
		"a non-voter has caught up": after(nonVoter(4)).expect(""),
		"a node joins":              after(joins).expect("conf 1 n4"),
		"at an older feature level": after(joins, atLevel(capSiteOff)).expect(""),
		"it leaves again":           after(joins, leaves(4), applies(&DiskRemove{Disk: 4})).expect(""),
		"a voter is replaced": after(leaves(3), nodeIs(3, func(n *Node) { n.Successor = 4 }), nonVoter(4)).
			expect("begin [1 2 4]"),
	}.run(t, func(t *testing.T) *world {
		w := newWorld(t, 4, 0)
		inTurn(stored(2, 64, 1, 2, 3), atLevel(CapReplace), applies(&Handoff{Vol: 1, Epoch: 1, Rest: true}))(w)
		return w
	}, (*world).plan)
}

func TestTheNextStepToSpreadTheVotes(t *testing.T) {
	racks := func(names string) change { return func(w *world) { w.SetRacks(names) } }
	needsRack := nodeIs(4, func(n *Node) { n.NeedsRack = true })
	const stops = "node n2 stops voting, so that the "
	const gains = "node n4 has caught up, and becomes a voter"
	scenarios{
		"two voters share a machine": after(onMachinesNamed("aabc")).
			expect(stops + "voters are on different machines"),
		"two voters share a rack": after(racks("aabc")).expect(stops + "votes are spread over the racks"),
		"another voter is down":   after(onMachinesNamed("aabc"), dies(4)).expect(""),
		"two racks, three machines": after(onMachinesNamed("aabc"), racks("xxxy")).
			expect(stops + "votes are spread over the racks"),
		"a non-voter is down":     after(onMachinesNamed("aabc"), nonVoter(4), dies(4)).expect(""),
		"a non-voter has no rack": after(racks("abc-"), needsRack, nonVoter(4)).expect(""),
		"a voter has no rack":     after(racks("abc-"), needsRack).expect(""),
		"a lagging voter keeps its vote": after(onMachinesNamed("aabb"),
			func(w *world) { w.v.Members[3].Active = false }).expect(""),
		"but a voter is lost":     after(racks("abc-"), needsRack, nonVoter(4), lostForAMinute(3)).expect(gains),
		"but only two racks vote": after(racks("aab-"), needsRack, nonVoter(4)).expect(gains),
	}.run(t, func(t *testing.T) *world {
		w := newWorld(t, 4, 0)
		atLevel(capRacks)(w)
		return w
	}, func(w *world) string {
		return joined(w.p.Plan(w.State, &w.h, &w.v, w.now), func(d Decision) string { return d.Why })
	})
}

func TestNothingIsPlannedBeforeTheClusterIsCreated(t *testing.T) {
	w := newWorld(t, 1, 0)
	w.State = &State{}
	w.want("Raft's first voter is not a node yet", "")
}
