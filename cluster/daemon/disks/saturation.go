package disks

import (
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"clade/cluster/core/wire"
	"clade/store"
)

// loadSample is a disk's load at one time.
type loadSample struct {
	store.Load
	atNs int64
}

// Saturated returns the disks for which requests wait, with their rates since the last call. A disk
// that completes nothing hangs, which is another problem. Call it in the core's goroutine.
func (m *Manager) Saturated(nowNs int64) (out []wire.SaturatedDisk) {
	for id, x := range m.byID {
		before, now := x.use.load, loadSample{x.runner.Load(), nowNs}
		x.use.load = now
		if !now.Saturated || before.atNs == 0 || now.Requests <= before.Requests {
			continue
		}
		perSecond := func(n uint64) uint64 { return uint64(float64(n) * 1e9 / float64(nowNs-before.atNs)) }
		out = append(out, wire.SaturatedDisk{Disk: id, IOPS: perSecond(now.Requests - before.Requests),
			BytesPerSecond: perSecond(now.Bytes - before.Bytes),
			ChecksumIOPS:   perSecond(now.ChecksumMisses - before.ChecksumMisses)})
	}
	return out
}

// Loads returns the counters of the open disks. Call it in the core's goroutine.
func (m *Manager) Loads() (out []wire.DiskLoad) {
	for id, x := range m.byID {
		var metric dto.Metric
		if histogram, ok := x.runner.Stats.Sync.(prometheus.Metric); ok {
			_ = histogram.Write(&metric) // it does not fail
		}
		load, syncs := x.runner.Load(), metric.GetHistogram()
		out = append(out, wire.DiskLoad{Disk: id, All: wire.OpCounters{Ops: load.Requests, Bytes: load.Bytes},
			Reads: wire.OpCounters{Ops: load.Reads, LatencyNs: load.ReadWaitNs},
			Syncs: wire.OpCounters{Ops: syncs.GetSampleCount(), LatencyNs: uint64(syncs.GetSampleSum() * 1e9)}})
	}
	return out
}
