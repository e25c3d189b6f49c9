package story

import (
	"runtime"
	"sync"
	"syscall"
	"time"
)

// busyShare is the share of the requested CPU time below which a machine counts as busy.
const busyShare = 0.75

// NoteLoad says so if other work keeps the machine busy. Call it while the demo itself is idle.
func (s *Story) NoteLoad() {
	if s.Busy {
		return
	}
	if share := cpuShare(); share < busyShare {
		s.Busy = true
		s.Say("this machine is busy: the demo gets %.0f %% of the CPU time it asks for, so stalls grow", 100*share)
	}
}

// cpuShare keeps a few cores busy for a moment, and returns which share of that time it got. Unlike
// the load average, that ignores the build that has just ended, and includes a container's quota.
func cpuShare() float64 {
	cores := min(runtime.GOMAXPROCS(0), 4)
	began := time.Now()
	before := cpuTime()
	var spinners sync.WaitGroup
	for range cores {
		spinners.Go(func() {
			for time.Since(began) < 300*time.Millisecond {
				continue
			}
		})
	}
	spinners.Wait()
	return float64(cpuTime()-before) / float64(time.Since(began)) / float64(cores)
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for wrong arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
