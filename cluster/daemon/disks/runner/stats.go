package runner

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"clade/raid/health"
	"clade/store"
)

// Stats holds the counters of a disk's runner.
type Stats struct {
	Step, Sync prometheus.Observer // durations
	Requests   prometheus.Counter
}

func (s *Stats) stepped(requests int, ns int64) {
	s.Requests.Add(float64(requests))
	s.Step.Observe(float64(ns) / 1e9)
}

func (s *Stats) synced(ns int64) { s.Sync.Observe(float64(ns) / 1e9) }

// gauges can be read while the holder of the disk is blocked.
type gauges struct {
	load     store.Load  // guarded by Disk.mu
	advanced atomic.Bool // a call of the disk has returned since the last sample
	probing  atomic.Bool
	probedNs atomic.Int64 // when the last probe began
	doubted  atomic.Bool  // a metadata backup has failed since
}

func (w *Disk) publish(load store.Load) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.gauges.load = load
}

// Load returns how busy the disk was at its last background work. It does not wait for the disk.
func (w *Disk) Load() store.Load {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.gauges.load
}

// TakeSample returns the journal writes since the last call. It does not wait for the disk.
func (w *Disk) TakeSample(nowNs int64) health.Sample {
	s := w.disk.TakeSample(nowNs)
	if w.gauges.advanced.Swap(false) {
		return s
	}
	s.Blocked = !w.own.TryLock()
	if !s.Blocked {
		w.own.Unlock()
	}
	return s
}

// TryWrite makes the disk write an empty journal group, to see whether and how fast it writes.
// It returns false if the disk is busy.
func (w *Disk) TryWrite() bool {
	if !w.tryHold() {
		return false
	}
	defer w.release()
	if !w.over() {
		w.disk.Seal()
		w.startJobs(w.PostNow)
	}
	return true
}
