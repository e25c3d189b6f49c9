package admin

import (
	"slices"
	"time"

	"clade/cluster/core/wire"
	"clade/raid"
)

// volumeLoadKept is how far back the history of each volume goes: 35 KiB for a volume that is busy
// all the time.
const volumeLoadKept = time.Hour

// VolumeLoadHistory is the load of one volume over time. All lists have one entry per point, the
// oldest first.
type VolumeLoadHistory struct {
	AtMs           []int64   `json:"at_ms"`
	ReadIOPS       []float64 `json:"read_iops"`
	WriteIOPS      []float64 `json:"write_iops"`
	ReadBytes      []float64 `json:"read_bytes"` // per second
	WriteBytes     []float64 `json:"write_bytes"`
	ReadLatencyNs  []int64   `json:"read_latency_ns"` // mean; 0: no requests
	WriteLatencyNs []int64   `json:"write_latency_ns"`
}

// volumePoint is the load of a volume in one interval. Intervals without requests have no point.
type volumePoint struct {
	atMs                  int64
	readOps, writeOps     float32 // per second
	readBytes, writeBytes float32
	counted               wire.IOCounters
}

// volumeLoads holds the points of each volume, the oldest first.
type volumeLoads map[raid.VolumeID][]volumePoint

// add adds what one node has served between two of its loads to the points at atMs.
func (l volumeLoads) add(atMs int64, was, now *wire.Load, seconds float64) {
	for _, v := range now.Volumes {
		var delta wire.IOCounters
		if delta.Add(was.Volume(v.Vol).IO, v.IO); delta == (wire.IOCounters{}) {
			continue
		}
		points := l[v.Vol]
		if len(points) == 0 || points[len(points)-1].atMs != atMs {
			points = append(points, volumePoint{atMs: atMs})
		}
		p := &points[len(points)-1]
		p.readOps += float32(float64(delta.Read.Ops) / seconds)
		p.writeOps += float32(float64(delta.Write.Ops) / seconds)
		p.readBytes += float32(float64(delta.Read.Bytes) / seconds)
		p.writeBytes += float32(float64(delta.Write.Bytes) / seconds)
		p.counted.Add(wire.IOCounters{}, delta)
		l[v.Vol] = points
	}
}

// expire drops old points, and with them the volumes that were deleted.
func (l volumeLoads) expire(now time.Time) {
	oldest := now.Add(-volumeLoadKept).UnixMilli()
	for id, points := range l {
		if l[id] = slices.DeleteFunc(points, func(p volumePoint) bool { return p.atMs < oldest }); len(l[id]) == 0 {
			delete(l, id)
		}
	}
}

// ofVolume returns the points of one volume that are newer than a time.
func (l *loads) ofVolume(id raid.VolumeID, sinceMs int64) *VolumeLoadHistory {
	times := l.since(sinceMs).AtMs
	times = times[max(len(times)-int(volumeLoadKept/loadEvery), 0):]
	n := len(times)
	h := &VolumeLoadHistory{AtMs: times, ReadIOPS: make([]float64, n), WriteIOPS: make([]float64, n),
		ReadBytes: make([]float64, n), WriteBytes: make([]float64, n),
		ReadLatencyNs: make([]int64, n), WriteLatencyNs: make([]int64, n)}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.volumes[id] {
		if i := slices.Index(times, p.atMs); i >= 0 {
			h.ReadIOPS[i], h.WriteIOPS[i] = float64(p.readOps), float64(p.writeOps)
			h.ReadBytes[i], h.WriteBytes[i] = float64(p.readBytes), float64(p.writeBytes)
			h.ReadLatencyNs[i], h.WriteLatencyNs[i] = p.counted.Read.MeanNs(), p.counted.Write.MeanNs()
		}
	}
	return h
}
