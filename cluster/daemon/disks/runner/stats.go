package runner

import (
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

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

const (
	// paceLeast is the number of writes below which a window says nothing.
	paceLeast = 8
	paceKept  = 256
)

// pace collects the durations of a disk's durable writes, and its latest load.
type pace struct {
	mu sync.Mutex
	ns []int64 // in this window

	load store.Load
}

func (p *pace) publish(load store.Load) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.load = load
}

// Load returns how busy the disk was at its last background work. It does not wait for the disk.
func (w *Disk) Load() store.Load {
	w.pace.mu.Lock()
	defer w.pace.mu.Unlock()
	return w.pace.load
}

func (p *pace) add(ns int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.ns) < paceKept {
		p.ns = append(p.ns, ns)
	}
}

// Pace returns how long a durable write takes: the lower quartile of all durations since the last call, in µs; 0: too few writes.
func (w *Disk) Pace() uint32 {
	p := &w.pace
	p.mu.Lock()
	defer p.mu.Unlock()
	defer func() { p.ns = p.ns[:0] }()
	if len(p.ns) < paceLeast {
		return 0
	}
	slices.Sort(p.ns)
	return uint32(min(max(p.ns[len(p.ns)/4]/1000, 1), 1<<31))
}

// TryWrite makes the disk write an empty journal group, to measure its speed, unless it is busy.
func (w *Disk) TryWrite() {
	if !w.tryHold() {
		return
	}
	defer w.release()
	if !w.over() {
		w.disk.Seal()
		w.startJobs(w.PostNow)
	}
}
