package report

import (
	"clade/cluster/core/wire"
	"clade/raid"
)

// VolumeIO is the I/O of hosts to a volume and its exported snapshots, on whichever nodes served
// it. An operation is one AoE request, so a large read or write counts once for each frame.
type VolumeIO struct {
	// Rates and mean latencies over about two seconds.
	ReadIOPS            float64 `json:"read_iops"`
	WriteIOPS           float64 `json:"write_iops"`
	ReadBytesPerSecond  float64 `json:"read_bytes_per_second"`
	WriteBytesPerSecond float64 `json:"write_bytes_per_second"`
	ReadLatencyNs       int64   `json:"read_latency_ns"`
	WriteLatencyNs      int64   `json:"write_latency_ns"`

	// Totals. When a node restarts, they fall by what that node had served.
	Reads      uint64 `json:"reads"`
	Writes     uint64 `json:"writes"`
	Flushes    uint64 `json:"flushes"`
	ReadBytes  uint64 `json:"read_bytes"`
	WriteBytes uint64 `json:"write_bytes"`

	// Local is what this node has served, up to this moment. It feeds the node's metrics.
	Local wire.IOCounters `json:"-"`
}

// volumeIO sums the loads that the nodes have reported for a volume.
func volumeIO(heard []Heard, nowNs int64, id raid.VolumeID, local wire.IOCounters) *VolumeIO {
	out := &VolumeIO{Local: local}
	var total, recent wire.IOCounters
	for i := range heard {
		h := &heard[i]
		now := h.Load.Volume(id).IO
		total.Add(wire.IOCounters{}, now)
		if h.Load == nil || h.LoadBefore == nil || h.Load.AtNs <= h.LoadBefore.AtNs || nowNs-h.AtNs > loadStaleNs {
			continue
		}
		var delta wire.IOCounters
		delta.Add(h.LoadBefore.Volume(id).IO, now)
		recent.Add(wire.IOCounters{}, delta)
		seconds := float64(h.Load.AtNs-h.LoadBefore.AtNs) / 1e9
		out.ReadIOPS += float64(delta.Read.Ops) / seconds
		out.WriteIOPS += float64(delta.Write.Ops) / seconds
		out.ReadBytesPerSecond += float64(delta.Read.Bytes) / seconds
		out.WriteBytesPerSecond += float64(delta.Write.Bytes) / seconds
	}
	out.ReadLatencyNs, out.WriteLatencyNs = recent.Read.MeanNs(), recent.Write.MeanNs()
	out.Reads, out.Writes, out.Flushes = total.Read.Ops, total.Write.Ops, total.Flush.Ops
	out.ReadBytes, out.WriteBytes = total.Read.Bytes, total.Write.Bytes
	return out
}

// loadStaleNs is how long the last rates of a silent node still count.
const loadStaleNs = 2e9
