package runner

import (
	"time"

	"clade/cluster/local/clock"
	"clade/raid"
	"clade/store/device"
)

// groupDelay lets a hard disk write a host's whole window of writes as one journal group. If each
// group began as soon as the previous one ended, the window would split into parts that take turns,
// and each part would cost a rotation. Meanwhile the disk is free to write blocks in place.
type groupDelay struct {
	// The window in blocks: the last group and what waited behind it. It falls slowly, because a
	// part of the window may have been in transit.
	expected int
	endedNs  int64 // when the last group with blocks ended

	waiting int         // blocks of the next group
	grewNs  int64       // when their number last grew
	timer   *time.Timer // wakes the disk when the delay ends
}

const (
	// Below windowBlocksMin, hosts need low latency. At windowBlocksMax, the rotation is a small
	// part of a group's time.
	windowBlocksMin = 32
	windowBlocksMax = 1024
	// windowEndNs is the pause after which a nearly complete window counts as complete.
	windowEndNs = 2_000_000
	// groupDelayMaxNs keeps a write's latency near the 100 ms after which Linux may retransmit it.
	groupDelayMaxNs = 60_000_000
)

// ended notes the end of a group, and how many blocks wait behind it.
func (g *groupDelay) ended(nowNs int64, written, waiting int) {
	switch window := written + waiting; {
	case written == 0:
	case window < windowBlocksMin:
		*g = groupDelay{}
	default:
		expected := min(max(window, g.expected-g.expected/16), windowBlocksMax)
		*g = groupDelay{expected: expected, endedNs: nowNs, waiting: waiting, grewNs: nowNs}
	}
}

// remaining returns how long a group with that many blocks should wait for more. It waits while
// blocks keep arriving: a pause may last as long as it would take to write the window.
func (g *groupDelay) remaining(nowNs int64, blocks int) time.Duration {
	if blocks >= g.expected {
		return 0
	}
	if blocks > g.waiting {
		g.waiting = blocks
		g.grewNs = nowNs
	}
	pauseNs := device.SeekNs + device.TransferNs(int64(g.expected)*raid.BlockBytes)
	if blocks >= g.expected-g.expected/8 {
		pauseNs = windowEndNs
	}
	untilNs := min(g.grewNs+pauseNs, g.endedNs+groupDelayMaxNs)
	return time.Duration(max(untilNs-nowNs, 0))
}

// delayed reports whether a hard disk's next group has to wait, and then wakes the runner in time.
// The caller holds own.
func (w *Disk) delayed() bool {
	if !w.disk.HardDisk() {
		return false
	}
	wait := w.delay.remaining(clock.BootNs(), w.disk.WaitingBlocks())
	switch {
	case wait == 0:
		return false
	case w.delay.timer == nil:
		w.delay.timer = time.AfterFunc(wait, w.ring)
	default:
		w.delay.timer.Reset(wait)
	}
	return true
}
