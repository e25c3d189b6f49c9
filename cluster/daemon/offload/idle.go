package offload

import (
	"math"
	"sync/atomic"
	"time"
)

// IdleMeter measures how idle the CPUs are on which this process may run. It has its own goroutine,
// because reading /proc/stat takes milliseconds on a large machine.
type IdleMeter struct{ cores atomic.Pointer[float64] }

// Cores returns the number of idle CPUs in the last second. It is infinite if that is unknown, so
// that a system without statistics still offloads.
func (m *IdleMeter) Cores() float64 {
	if cores := m.cores.Load(); cores != nil {
		return *cores
	}
	return math.Inf(1)
}

// Run measures until quit is closed.
func (m *IdleMeter) Run(quit <-chan struct{}) {
	for before := readCPUs(); ; {
		select {
		case <-quit:
			return
		case <-time.After(time.Second):
		}
		after := readCPUs()
		cores := idleBetween(before, after)
		m.cores.Store(&cores)
		before = after
	}
}

// cpuSample has the idle time of each usable CPU. It is empty after an error.
type cpuSample struct {
	at          time.Time
	idleSeconds map[int64]float64
}

func idleBetween(before, after cpuSample) (cores float64) {
	if len(before.idleSeconds) == 0 || len(after.idleSeconds) == 0 {
		return math.Inf(1)
	}
	for cpu, seconds := range after.idleSeconds {
		if earlier, ok := before.idleSeconds[cpu]; ok {
			cores += (seconds - earlier) / after.at.Sub(before.at).Seconds()
		}
	}
	return cores
}
