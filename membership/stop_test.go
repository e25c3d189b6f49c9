package membership

import "testing"

func TestAStopIsJudgedAgainAfterADiskFallsBehind(t *testing.T) {
	m := servedAt(t, int(capStopWait))
	stop := &NodeStop{Node: 1, StopRequest: StopRequest{Term: m.s.Node(1).Term}, Basis: StopBasis(m.s)}
	m.vol().Data.Members[1].InSync = false
	m.rejects(stop, ErrInUse)
	stop.Basis = StopBasis(m.s)
	m.must(1, stop)
}
