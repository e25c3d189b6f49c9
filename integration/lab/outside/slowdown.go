package outside

import (
	"log/slog"
	"os"
	"runtime"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// make bench-slowed copies this file into an earlier release, so it uses no other code of Clade.

const (
	slowdownVariable = "CLADE_LAB_SLOWDOWN"

	// SlowedMessage is in the log of a node that applies Loop.Slowdown.
	SlowedMessage = "core loop is slowed for a benchmark"
)

// SlowTurns returns the hook that applies this node's Loop.Slowdown, or nil.
func SlowTurns(log *slog.Logger) func() (end func(continues bool)) {
	factor, _ := strconv.Atoi(os.Getenv(slowdownVariable)) // not set outside of labs
	if factor <= 1 {
		return nil
	}
	log.Info(SlowedMessage, "factor", factor)
	var owed time.Duration
	return func() func(bool) {
		runtime.LockOSThread() // CPU time is counted by thread
		began, used := time.Now(), threadTime()
		return func(continues bool) {
			stretched := time.Duration(factor) * (threadTime() - used)
			runtime.UnlockOSThread()
			if continues {
				owed = sleepOff(owed + stretched - time.Since(began))
			}
		}
	}
}

// sleepOff sleeps for about the time that is owed, and returns the balance.
func sleepOff(owed time.Duration) time.Duration {
	const (
		sleepMin  = 100 * time.Microsecond
		sleepMax  = 60 * time.Millisecond // longer pauses would end leases
		creditMax = 2 * time.Millisecond
		debtMax   = 200 * time.Millisecond
	)
	if owed < sleepMin {
		return max(owed, -creditMax)
	}
	began, timeout := time.Now(), unix.NsecToTimeval(int64(min(owed, sleepMax)))
	_, _ = unix.Select(0, nil, nil, nil, &timeout) // time.Sleep rounds up to a millisecond
	return min(owed, debtMax) - time.Since(began)
}

func threadTime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) // every thread has this clock
	return time.Duration(t.Nano())
}
