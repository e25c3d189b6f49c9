package wire

import (
	"math/bits"

	"clade/cluster/core/lease"
	"clade/raid"
)

// Load is how much a node has served since its process began. Nodes exchange it, so each can show
// the load of the whole cluster.
type Load struct {
	Node       raid.NodeID `json:"node"`
	AtNs       int64       `json:"at_ns"`                // the node's own clock
	StartedNs  int64       `json:"started_ns,omitempty"` // AtNs of the process's first load; 0: an older release
	ReadBytes  uint64      `json:"read_bytes"`
	WriteBytes uint64      `json:"write_bytes"`
	Requests   LoadCounts  `json:"requests"`

	Expired    uint64         `json:"expired,omitempty"` // requests that were dropped after a long wait
	Saturation Saturation     `json:"saturation,omitzero"`
	Log        lease.LogTimes `json:"log,omitzero"`

	Volumes []VolumeLoad `json:"volumes,omitempty"` // sorted; those in which the node has no share are left out
	Disks   []DiskLoad   `json:"disks,omitempty"`   // the open ones
	// Partial says that Volumes has only the shares that have changed since the previous load.
	Partial bool `json:"partial,omitempty"`
}

// LoadCounts counts requests by how long they took, not cumulatively.
type LoadCounts [LatencyBuckets]uint64

// Follows reports whether l can be a later load of the same process as was.
func (l *Load) Follows(was *Load) bool {
	for i, n := range l.Requests {
		if n < was.Requests[i] {
			return false
		}
	}
	return l.ReadBytes >= was.ReadBytes && l.WriteBytes >= was.WriteBytes
}

// Add adds the requests between two counts.
func (c *LoadCounts) Add(from, to *LoadCounts) {
	for i := range c {
		c[i] += to[i] - from[i]
	}
}

// Quantiles returns the latencies that 50 %, 99 % and all of the requests had at most, as upper
// limits of their buckets; 0: there was none.
func (c *LoadCounts) Quantiles() (typical, slow, slowest int64) {
	total, seen := uint64(0), uint64(0)
	for _, n := range c {
		total += n
	}
	for i, n := range c {
		had := seen
		seen += n
		if seen == had {
			continue
		}
		limit := LatencyLimitNs(i) // the last bucket has no limit: use twice the one before
		if had*2 < total && seen*2 >= total {
			typical = limit
		}
		if had*100 < total*99 && seen*100 >= total*99 {
			slow = limit
		}
		slowest = limit
	}
	return typical, slow, slowest
}

// LatencyBuckets is the number of buckets by which requests are counted. Bucket i has those that
// took less than LatencyLimitNs(i); the last one also has those that took longer than 8 s.
const LatencyBuckets = 20

// latencyUnitBits makes 16384 ns the limit of the first bucket.
const latencyUnitBits = 14

// LatencyLimitNs returns the upper limit of bucket i, 0 <= i < LatencyBuckets-1.
func LatencyLimitNs(i int) int64 { return 1 << (latencyUnitBits + i) }

// LatencyBucket returns the bucket of a request that took ns >= 0.
func LatencyBucket(ns int64) int {
	return min(bits.Len64(uint64(ns)>>latencyUnitBits), LatencyBuckets-1)
}
