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
