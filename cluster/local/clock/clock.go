// Package clock reads the machine's clocks, with few system calls. It also detects when the wall
// clock is set, and when the kernel speeds up or slows down the clocks to correct them.
//
// Start with clock.go.
package clock

import (
	"sync/atomic"
	"time"

	"clade/aoe/link"
)

// BootNs returns CLOCK_BOOTTIME, which also counts while the machine is suspended, and which nobody can set.
//
// Reading it takes a system call of 0.5 to 3 us, so BootNs usually computes it from CLOCK_MONOTONIC, which takes none. These two drift apart only
// while the machine is suspended, and so do the wall clock and CLOCK_MONOTONIC. So if the latter two are as far apart as at the last reading of
// CLOCK_BOOTTIME, the former two are, too. Otherwise the machine was suspended or the wall clock was set, and BootNs reads CLOCK_BOOTTIME again.
func BootNs() int64 {
	mono, wall := monoAndWallNs()
	if c := clocks.Load(); c != nil && wall-c.wallNs < pausedNs && c.wallNs-wall < pausedNs {
		return c.bootNs + mono
	}
	for range readTries {
		now := link.BoottimeNs()
		if monoNs()-mono < pausedNs {
			clocks.Store(&distances{now - mono, wall})
			return now
		}
		mono, wall = monoAndWallNs()
	}
	return link.BoottimeNs()
}

// NearBootNs returns CLOCK_BOOTTIME without any system call, but less than that if the machine was suspended after the last call of BootNs. Use it
// for durations, time-outs and ages. Whether the node may serve must be judged by BootNs (docs/dev/protocol.md, serving rule).
func NearBootNs() int64 {
	c := clocks.Load()
	if c == nil {
		return BootNs()
	}
	return c.bootNs + monoNs()
}

// pausedNs is the largest error when two clocks are compared. If reading them took longer, the process was interrupted in between, and they are read
// again, up to readTries times.
const (
	pausedNs  = 20_000
	readTries = 8
)

// distances is how far CLOCK_BOOTTIME and the wall clock were ahead of monoNs.
type distances struct{ bootNs, wallNs int64 }

var (
	started = time.Now()
	clocks  atomic.Pointer[distances] // at the last reading of CLOCK_BOOTTIME
)

// monoAndWallNs returns monoNs, and how far the wall clock (CLOCK_REALTIME) is ahead of it.
func monoAndWallNs() (mono, wall int64) {
	now := time.Now()
	mono = int64(now.Sub(started))
	return mono, now.UnixNano() - mono
}

// monoNs is CLOCK_MONOTONIC since the process began.
func monoNs() int64 { return int64(time.Since(started)) }

// jumpNs is the least change of REALTIME-BOOTTIME between two calls of Look that counts as a jump. NTP changes it by at most 500 ppm: 50 µs in 100
// ms.
const jumpNs = 10e6

// tickUs is how far the kernel's clocks advance in 10 ms of its hardware counter, unless a program such as chrony corrects them.
const tickUs = 10_000

// SlewPercent returns by how many percent the kernel's clocks run fast or slow now, beyond the 1 % that leases allow for. To correct the wall clock
// by a second, chrony makes it run up to 8.3 % fast or slow for 12 s, and with it all other clocks except CLOCK_MONOTONIC_RAW.
func SlewPercent() int64 {
	if us := tickNowUs(); us > 0 {
		return beyondDrift(us)
	}
	return 0
}

// beyondDrift is SlewPercent for a given length of the tick. Half a percent is left for the clock's own drift.
func beyondDrift(us int64) int64 {
	return (max(us-tickUs, tickUs-us) + tickUs/200 - 1) / (tickUs / 100)
}

// Watch notices when CLOCK_REALTIME moves against CLOCK_BOOTTIME (B: C18).
type Watch struct {
	offsetNs int64 // REALTIME - BOOTTIME at the last look
	started  bool
}

// Look returns by how much REALTIME has jumped since the last look, 0 if it has not.
func (w *Watch) Look() int64 {
	// A pause between the two readings would look like a jump: read BOOTTIME on both sides and take the tightest of a few.
	best, offset := int64(1<<62), int64(0)
	for range 4 {
		before := BootNs()
		real := Wall().UnixNano()
		after := BootNs()
		if after-before < best {
			best, offset = after-before, real-before-(after-before)/2
		}
		if best < 50e3 {
			break
		}
	}
	return w.step(offset, best)
}

// step is Look with the readings given: offset is known up to uncertainNs.
func (w *Watch) step(offsetNs, uncertainNs int64) int64 {
	if !w.started {
		w.offsetNs, w.started = offsetNs, true
		return 0
	}
	d := offsetNs - w.offsetNs
	w.offsetNs = offsetNs
	if d > jumpNs+uncertainNs || d < -jumpNs-uncertainNs {
		return d
	}
	return 0
}
