package offload

import (
	"math"
	"os"
	"runtime"
	"sync/atomic"
	"time"

	"clade/cluster/local/cgroup"
)

// CPUMeter measures how much CPU time is left for this process: on the CPUs on which it may run,
// and within the quotas of its control groups. It has its own goroutine, because reading /proc/stat
// takes milliseconds on a large machine.
type CPUMeter struct{ last atomic.Pointer[headroom] }

// headroom describes one second. Unknown figures are infinite, so that a system without statistics
// still offloads.
type headroom struct {
	idleCores  float64
	quotaCores float64 // the lowest quota
	throttled  bool
}

func (m *CPUMeter) headroom() headroom {
	if h := m.last.Load(); h != nil {
		return *h
	}
	return headroom{idleCores: math.Inf(1), quotaCores: math.Inf(1)}
}

// IdleCores returns how many more cores the process could have used.
func (m *CPUMeter) IdleCores() float64 { return m.headroom().idleCores }

// Throttled reports whether a quota was used up in more than half of its periods.
func (m *CPUMeter) Throttled() bool { return m.headroom().throttled }

// Cores follows the CPU affinity and the quotas, unless GOMAXPROCS overrides them. The Go runtime
// knows only the quota of the innermost control group.
func (m *CPUMeter) Cores() int {
	cores := runtime.GOMAXPROCS(0)
	if os.Getenv("GOMAXPROCS") != "" {
		return cores
	}
	return int(min(float64(cores), math.Ceil(m.headroom().quotaCores)))
}

// Run measures until quit is closed.
func (m *CPUMeter) Run(quit <-chan struct{}) {
	root := os.DirFS("/")
	var groups []string
	var cpus cpuSample
	var quotas quotaSample
	for second := 0; ; second++ {
		if second%10 == 0 { // a process seldom changes its group, and there can be thousands of mounts
			groups = cgroup.CPUDirs(root)
		}
		cpusBefore, quotasBefore := cpus, quotas
		cpus = readCPUs()
		quotas = quotaSample{time.Now(), cgroup.CPUQuotas(root, groups)}
		m.last.Store(withinQuotas(idleBetween(cpusBefore, cpus), quotasBefore, quotas))
		select {
		case <-quit:
			return
		case <-time.After(time.Second):
		}
	}
}

type quotaSample struct {
	at      time.Time
	byGroup map[string]cgroup.CPUQuota
}

// withinQuotas limits the idle cores to what all processes of each group have left of its quota.
func withinQuotas(idleCores float64, before, after quotaSample) *headroom {
	h := &headroom{idleCores: idleCores, quotaCores: math.Inf(1)}
	for group, now := range after.byGroup {
		h.quotaCores = min(h.quotaCores, now.Cores)
		earlier, ok := before.byGroup[group]
		if !ok {
			continue
		}
		usedCores := (now.UsedSeconds - earlier.UsedSeconds) / after.at.Sub(before.at).Seconds()
		h.idleCores = min(h.idleCores, now.Cores-usedCores)
		if 2*(now.ThrottledPeriods-earlier.ThrottledPeriods) > now.Periods-earlier.Periods {
			h.idleCores, h.throttled = 0, true
		}
	}
	return h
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
