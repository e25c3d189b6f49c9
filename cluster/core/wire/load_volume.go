package wire

import (
	"cmp"
	"slices"

	"clade/raid"
)

// OpCounters counts the AoE requests of one kind. The counters only grow while a process runs.
type OpCounters struct {
	Ops       uint64 `json:"n,omitempty"` // answered requests
	Bytes     uint64 `json:"b,omitempty"`
	LatencyNs uint64 `json:"t,omitempty"` // summed over all answered requests
}

// Admit counts the data of a request that begins.
func (c *OpCounters) Admit(bytes int) { c.Bytes += uint64(bytes) }

// Answer counts a request that has ended.
func (c *OpCounters) Answer(latencyNs int64) {
	c.Ops++
	c.LatencyNs += uint64(latencyNs)
}

// IOCounters counts the requests of hosts to one volume and its exported snapshots.
type IOCounters struct {
	Read  OpCounters `json:"r,omitzero"`
	Write OpCounters `json:"w,omitzero"`
	Flush OpCounters `json:"f,omitzero"`
}

// Add adds the requests that were counted between two readings.
func (c *IOCounters) Add(from, to IOCounters) {
	c.Read.add(from.Read, to.Read)
	c.Write.add(from.Write, to.Write)
	c.Flush.add(from.Flush, to.Flush)
}

func (c *OpCounters) add(from, to OpCounters) {
	if to.Ops < from.Ops || to.Bytes < from.Bytes || to.LatencyNs < from.LatencyNs {
		from = OpCounters{} // the process has restarted
	}
	c.Ops += to.Ops - from.Ops
	c.Bytes += to.Bytes - from.Bytes
	c.LatencyNs += to.LatencyNs - from.LatencyNs
}

// MeanNs returns the mean latency, or 0 if there were no requests.
func (c OpCounters) MeanNs() int64 { return int64(c.LatencyNs / max(c.Ops, 1)) }

// VolumeLoad is one node's share in a volume: the I/O that it has served, and the data on its
// disks.
type VolumeLoad struct {
	Vol raid.VolumeID `json:"v"`
	IO  IOCounters    `json:"io,omitzero"`

	ShardsMiB  uint64 `json:"s,omitempty"` // size of the volume's shards on the node's disks
	WrittenMiB uint64 `json:"w,omitempty"` // the part of ShardsMiB that has ever been written
}

// Volume returns the node's share in a volume, which is zero if it has none. l may be nil.
func (l *Load) Volume(id raid.VolumeID) VolumeLoad {
	if l == nil {
		return VolumeLoad{}
	}
	byID := func(v VolumeLoad, id raid.VolumeID) int { return cmp.Compare(v.Vol, id) }
	if i, ok := slices.BinarySearchFunc(l.Volumes, id, byID); ok {
		return l.Volumes[i]
	}
	return VolumeLoad{}
}
