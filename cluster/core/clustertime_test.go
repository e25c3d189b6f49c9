package core

import (
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/raid"
)

func TestNodesAgreeOnTheTime(t *testing.T) {
	const right, hour = 1e12, 3600e3
	for _, c := range []struct {
		clocks []int64
		want   int64
	}{
		{[]int64{right}, right},
		{[]int64{right, hour}, right},
		{[]int64{right, right, right + hour}, right},
		{[]int64{right - hour, right, right + hour}, right},
	} {
		for self, own := range c.clocks {
			b := peerBook{self: raid.NodeID(self), machine: Machine{WallNs: own * ms}}
			b.rows = []peerRow{{id: 9, heard: -report.NodeDownNs, hb: &wire.Heartbeat{WallMs: 2 * right}}} // it is down
			for id, wallMs := range c.clocks {
				b.rows = append(b.rows, peerRow{id: raid.NodeID(id), hb: &wire.Heartbeat{WallMs: wallMs}})
			}
			if got := b.clusterTimeMs(5 * ms); got != c.want+5 {
				t.Errorf("with the clocks %v, node %d has the time %d", c.clocks, self, got)
			}
		}
	}
}
