package disks

import (
	"runtime"
	"slices"
	"sync"
	"time"

	"clade/cluster/daemon/inbox"
	"clade/store"
	"clade/store/device"
)

const (
	// replayStall is how long a disk may make no progress before others stop waiting for it.
	replayStall = 10 * time.Second
	// replayRecheck is how often a waiting replay looks at the budget.
	replayRecheck = 50 * time.Millisecond
	// collectBytesMin is the size from which a replay's memory is worth a garbage collection.
	collectBytesMin = 16 << 20
)

// replayMemory is the budget for the journals that a node's disks read into memory after a crash.
// A replay frees nothing before it ends, so half-read journals could block each other. Therefore
// the oldest replay that is not stalled may exceed the budget. Any goroutine may use it.
type replayMemory struct {
	mu      sync.Mutex
	replays []*replay // oldest first
	stopped bool
}

// replay is one disk's part of the budget.
type replay struct {
	bytes    int64
	activeAt time.Time // when it last completed I/O, or asked for memory
}

// open is store.Open within a budget for all disks together.
func (m *replayMemory) open(dev device.Device, cfg store.Config, budgetBytes int64) (*store.Disk, error) {
	r := m.begin()
	defer m.end(r)
	report := cfg.Progress
	cfg.Progress = func(percent int) {
		m.progressed(r)
		report(percent)
	}
	cfg.Reserve = func(bytes int64) error {
		for {
			if granted, err := m.reserve(r, bytes, budgetBytes); granted || err != nil {
				return err
			}
			<-time.After(replayRecheck)
		}
	}
	return store.Open(dev, cfg)
}

func (m *replayMemory) begin() *replay {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := &replay{activeAt: time.Now()}
	m.replays = append(m.replays, r)
	return r
}

func (m *replayMemory) progressed(r *replay) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r.activeAt = time.Now()
}

func (m *replayMemory) reserve(r *replay, bytes, budgetBytes int64) (granted bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped {
		return false, inbox.ErrStopped
	}
	r.activeAt = time.Now()
	total := bytes
	for _, other := range m.replays {
		total += other.bytes
	}
	oldest := slices.IndexFunc(m.replays, func(x *replay) bool { return r.activeAt.Sub(x.activeAt) < replayStall })
	if total > budgetBytes && m.replays[oldest] != r {
		return false, nil
	}
	r.bytes += bytes
	return true, nil
}

// end frees a replay's memory, and only then lets others use it.
func (m *replayMemory) end(r *replay) {
	if r.bytes >= collectBytesMin {
		runtime.GC()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.replays = slices.DeleteFunc(m.replays, func(x *replay) bool { return x == r })
}

// stop aborts the replays that are still reading their journals.
func (m *replayMemory) stop() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stopped = true
}
