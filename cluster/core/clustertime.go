package core

import (
	"slices"

	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid/clustertime"
)

const (
	// clockLookNs is how often the nodes' clocks are compared.
	clockLookNs = 100 * ms
	// clockJitterMs is how far delayed heartbeats may move the median without moving the cluster's
	// time. Otherwise that time could cross the start of a period several times.
	clockJitterMs = 2000
)

// clusterClock is this node's idea of the cluster's time. The correction and the jumps change
// together, so nothing can be deleted by a new time before its jump is known.
type clusterClock struct {
	watch *clustertime.Watch // nil: jumps count as time that has passed
	zones clustertime.Zones

	correctionMs int64 // how far the cluster's time is ahead of this node's wall clock
	doubtMs      int64 // see clustertime.Clock
	wallNs       int64 // Machine.WallNs at the last comparison
	nextNs       int64
}

// KeepTime gives the node its time zones, and makes it watch for jumps of the cluster's time. last
// is the ClockRecord of the previous process. Simulations that speed up the clock omit the call.
func (n *Node) KeepTime(zones clustertime.Zones, last clustertime.Record) {
	n.book.clock = clusterClock{watch: &clustertime.Watch{Record: last}, zones: zones}
}

// ClockRecord returns what the next process has to pass to KeepTime. It needs KeepTime itself.
func (n *Node) ClockRecord(nowNs int64) clustertime.Record {
	n.book.readClock(nowNs)
	return n.book.clock.watch.Record
}

// Clock returns the time on which the nodes agree: the median of their wall clocks. Whatever
// deletes by time has to use it.
func (n *Node) Clock(nowNs int64) clustertime.Clock { return n.book.readClock(nowNs) }

// ClusterTimeMs returns the Unix time of Clock. Use it for times that one node stores and another
// judges. It is 0 if it is not known yet.
func (n *Node) ClusterTimeMs(nowNs int64) int64 { return n.book.clusterTimeMs(nowNs) }

func (b *peerBook) clusterTimeMs(nowNs int64) int64 { return b.readClock(nowNs).NowMs }

func (b *peerBook) readClock(nowNs int64) clustertime.Clock {
	c, own := &b.clock, b.machine.wallMs(nowNs)
	if own == 0 {
		return clustertime.Clock{Zones: c.zones}
	}
	if nowNs >= c.nextNs || c.wallNs != b.machine.WallNs {
		c.nextNs, c.wallNs = nowNs+clockLookNs, b.machine.WallNs
		c.compare(own, b.wallClocks(nowNs, make([]int64, 0, membership.MaxNodes+1)), nowNs)
	}
	out := clustertime.Clock{NowMs: own + c.correctionMs, DoubtMs: c.doubtMs, Zones: c.zones}
	if c.watch != nil {
		out.Jumps = c.watch.Jumps
	}
	return out
}

// wallClocks appends the wall clocks of the nodes that are up, and sorts them.
func (b *peerBook) wallClocks(nowNs int64, clocks []int64) []int64 {
	clocks = append(clocks, b.machine.wallMs(nowNs))
	for i := range b.rows {
		x := &b.rows[i]
		if x.id != b.self && x.hb != nil && x.hb.WallMs != 0 && nowNs-x.heard < report.NodeDownNs {
			clocks = append(clocks, x.hb.WallMs+(nowNs-x.heard)/ms)
		}
	}
	slices.Sort(clocks)
	return clocks
}

// compare derives the cluster's time from the sorted clocks. In a tie, the later clock dates new
// objects and the earlier one expires them: whichever is right, nothing is deleted early.
func (c *clusterClock) compare(ownMs int64, clocks []int64, nowNs int64) {
	earlier, later := clocks[(len(clocks)-1)/2], clocks[len(clocks)/2]
	switch offMs := later - ownMs; {
	case max(offMs, -offMs) < report.ClockOffMs:
		c.correctionMs = 0 // the own clock is right, and free of the heartbeats' jitter
	case max(offMs-c.correctionMs, c.correctionMs-offMs) > clockJitterMs:
		c.correctionMs = offMs
	}
	c.doubtMs = 0
	if later-earlier >= report.ClockOffMs {
		c.doubtMs = later - earlier
	}
	if c.watch != nil {
		c.watch.Observe(ownMs+c.correctionMs, nowNs)
	}
}
