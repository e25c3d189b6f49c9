package core

import (
	"slices"

	"clade/cluster/core/report"
	"clade/membership"
)

// ClusterTimeMs returns the Unix time on which the nodes agree: the median of their wall clocks.
// Use it for times that one node stores and another judges. It is 0 if it is not known yet.
func (n *Node) ClusterTimeMs(nowNs int64) int64 { return n.book.clusterTimeMs(nowNs) }

func (b *peerBook) clusterTimeMs(nowNs int64) int64 {
	own := b.machine.wallMs(nowNs)
	if own == 0 {
		return 0
	}
	clocks := append(make([]int64, 0, membership.MaxNodes+1), own)
	for i := range b.rows {
		x := &b.rows[i]
		if x.id != b.self && x.hb != nil && x.hb.WallMs != 0 && nowNs-x.heard < report.NodeDownNs {
			clocks = append(clocks, x.hb.WallMs+(nowNs-x.heard)/ms)
		}
	}
	slices.Sort(clocks)
	if median := clocks[len(clocks)/2]; max(median-own, own-median) >= report.ClockOffMs {
		return median
	}
	return own // it is right, and free of the heartbeats' jitter
}
