package runner

import (
	"time"

	"clade/raid"
	"clade/store/device"
)

// groupDelay lets a hard disk write a host's whole window of writes as one journal group. If each
// group began as soon as the previous one ended, the window would split into parts that take turns,
// and each part would cost a rotation. The delay is at most as long as it takes to write the window
// in place, for which the disk is free meanwhile.
type groupDelay struct {
	// The window in blocks: the last group and what waited behind it. It falls slowly, because a
	// part of the window may have been in transit.
	expected int
	untilNs  int64 // 0: the next group does not wait
}

const (
	// Below windowBlocksMin, hosts need low latency. At windowBlocksMax, the rotation is a small
	// part of a group's time.
	windowBlocksMin = 32
	windowBlocksMax = 1024
)

// begin notes the end of a group, and returns for how long the next one may be delayed.
func (g *groupDelay) begin(nowNs int64, blocks int) time.Duration {
	if blocks < windowBlocksMin {
		*g = groupDelay{}
		return 0
	}
	g.expected = min(max(blocks, g.expected-g.expected/16), windowBlocksMax)
	delayNs := device.SeekNs + device.TransferNs(int64(g.expected)*raid.BlockBytes)
	g.untilNs = nowNs + delayNs
	return time.Duration(delayNs)
}

// holds reports whether a group with that many blocks should wait for more. Seven eighths suffice,
// because an owner keeps the last few writes back while others are in flight.
func (g *groupDelay) holds(nowNs int64, blocks int) bool {
	if nowNs >= g.untilNs || blocks >= g.expected-g.expected/8 {
		g.untilNs = 0
	}
	return g.untilNs > 0
}
