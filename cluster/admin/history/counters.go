package history

import (
	"clade/cluster/core/wire"
	"clade/raid"
)

// counters has the last load of each node. Its numbers only grow while the node's process runs.
type counters map[raid.NodeID]*wire.Load

// advance adds what the nodes have served during the last seconds to t. It adds nothing, which
// leaves a gap, if this node seems to be cut off: it has no news of the others, and served nothing.
func (c counters) advance(loads []wire.Load, seconds float64, t *totals) {
	heard, opsBefore := 0, t.Ops
	for i := range loads {
		now := &loads[i]
		was := c[now.Node]
		c[now.Node] = now
		if was != nil && was.AtNs == now.AtNs {
			continue
		}
		heard++
		// A node's own clock measures the time between its loads, which arrive at their own pace.
		age := float64(now.AtNs-now.StartedNs) / 1e9
		switch {
		case seconds == 0:
		case was != nil && was.StartedNs == now.StartedNs && was.AtNs < now.AtNs && now.Follows(was):
			t.addLoad(was, now, seconds*1e9/float64(now.AtNs-was.AtNs))
		case now.StartedNs != 0 && age <= 2*seconds: // it has just started, from zero
			t.addLoad(&wire.Load{}, now, 1)
		}
	}
	if heard >= min(len(loads), 2) || t.Ops > opsBefore {
		t.Seconds += seconds
	}
}

// addLoad adds the difference between two loads of one process.
func (t *totals) addLoad(was, now *wire.Load, factor float64) {
	t.ReadBytes += float64(now.ReadBytes-was.ReadBytes) * factor
	t.WriteBytes += float64(now.WriteBytes-was.WriteBytes) * factor
	t.Latencies.Add(&was.Requests, &now.Requests)
	for i, count := range now.Requests {
		t.Ops += float64(count-was.Requests[i]) * factor
	}
	for _, v := range now.Volumes {
		var x wire.IOCounters
		x.Add(was.Volume(v.Vol).IO, v.IO)
		t.volumes.add(uint32(v.Vol), Figures{
			ReadOps: float64(x.Read.Ops), ReadBytes: float64(x.Read.Bytes), ReadNs: float64(x.Read.LatencyNs),
			WriteOps: float64(x.Write.Ops), WriteBytes: float64(x.Write.Bytes), WriteNs: float64(x.Write.LatencyNs),
		}, factor)
	}
	for _, d := range now.Disks {
		x := d.Since(was)
		t.disks.add(uint32(d.Disk), Figures{
			DiskOps: float64(x.All.Ops), ReadOps: float64(x.Reads.Ops), ReadNs: float64(x.Reads.LatencyNs),
			DiskBytes: float64(x.All.Bytes), WriteOps: float64(x.Syncs.Ops), WriteNs: float64(x.Syncs.LatencyNs),
		}, factor)
	}
}
