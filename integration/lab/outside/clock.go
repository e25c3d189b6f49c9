//go:build unix

package outside

import (
	"os"
	"os/signal"
	"syscall"
	"time"

	"clade/cluster/local/clock"
)

// ClockVariable names the file in which a lab says how far a node's wall clock is shifted.
const ClockVariable = "CLADE_LAB_CLOCK"

// ClockSignal makes a lab's node read that file again.
const ClockSignal = syscall.SIGUSR2

// FollowClock applies the lab's clock shift, now and after each ClockSignal. It does nothing in a
// node that no lab has started.
func FollowClock() {
	path := os.Getenv(ClockVariable)
	if path == "" {
		return
	}
	apply := func() {
		text, _ := os.ReadFile(path) // without the file there is no shift
		shift, _ := time.ParseDuration(string(text))
		clock.ShiftWall(shift)
	}
	changed := make(chan os.Signal, 1)
	signal.Notify(changed, ClockSignal)
	apply()
	go func() {
		for range changed {
			apply()
		}
	}()
}
