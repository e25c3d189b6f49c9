package plan

import (
	"testing"

	. "clade/membership"
	"clade/membership/statetest"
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
