package membership

import "testing"

func TestADutyStaysLostUntilItIsRestoredOrDeclined(t *testing.T) {
	m := newClusterAt(t, int(capDuties), 3, 1)
	name := m.s.Node(3).Name
	node := func() *Node { return m.s.NodeNamed(name) }
	record := func(duties, declined, wantLost Duties) {
		t.Helper()
		node().Held = true
		c := &NodeDuties{Node: node().ID, Term: node().Term, Duties: duties, Declined: declined}
		m.must(1, c)
		m.must(1, &NodeDuties{Node: c.Node, Term: c.Term + 1, Declined: AllDuties})
		if n := node(); n.Duties != duties || n.LostDuties != wantLost || c.Due(m.s) {
			t.Fatalf("after %+v: has %v, has lost %v", c, n.Duties.Keys(), n.LostDuties.Keys())
		}
	}
	replace := func(key byte) {
		node().Held = false
		join := NodeJoin{Name: name, Public: PublicKey{key}, Node: infoAt(3, int(capDuties))}
		m.must(1, &NodeReplace{Old: NodeTerm{node().ID, node().Term}, Join: join})
	}
	m.must(1, &NodeDuties{Node: 99, Duties: AllDuties}) // a removed node
	record(AllDuties, 0, 0)
	record(DutyAlerts|DutyMetrics, 0, 0)
	replace(8)
	record(DutyMetrics, 0, DutyAlerts)
	replace(9)
	record(0, 0, DutyAlerts|DutyMetrics)
	record(0, DutyMetrics, DutyAlerts)
	record(DutyAlerts, 0, 0)
	f := &Recovery{Cluster: UUID{0xEE}, Nodes: []RecoveryNode{{Name: name, Info: infoAt(3, int(capDuties))}}}
	if lost := mustRecover(t, m.s, f).Nodes[0].LostDuties; lost != DutyAlerts {
		t.Errorf("a recovered node may have lost %v", lost.Keys())
	}
}

// An earlier release would stop at the unknown command.
func TestADutyIsNotRecordedBeforeTheUpgradeIsFinished(t *testing.T) {
	m := newClusterAt(t, int(capDuties)-1, 3, 1)
	c := &NodeDuties{Node: 3, Term: m.s.Node(3).Term, Duties: DutyAlerts}
	if m.rejects(c, ErrFeature); c.Due(m.s) {
		t.Error("the command would be proposed")
	}
}
