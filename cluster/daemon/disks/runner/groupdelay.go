package runner

import (
	"time"

	"clade/store/device"
)

// groupDelay lets a hard disk write a host's whole window of writes as one journal group. If each
// group began as soon as the previous one ended, the window would split into parts that take turns,
// and each part would cost a rotation. The delay is at most that rotation, in which the journal's
// next sector has yet to return to the head anyway.
type groupDelay struct {
	expected int // blocks in the last group, and waiting behind it when it ended
	untilNs  int64
}

const (
	groupDelayMax = time.Duration(device.SeekNs)
	// Below windowBlocksMin, hosts need low latency. At windowBlocksMax, the rotation is a small
	// part of a group's time.
	windowBlocksMin = 32
	windowBlocksMax = 1024
)

// begin notes the end of a group, and reports whether the next one may be delayed.
func (g *groupDelay) begin(nowNs int64, blocks int) bool {
	*g = groupDelay{}
	if blocks >= windowBlocksMin {
		*g = groupDelay{min(blocks, windowBlocksMax), nowNs + int64(groupDelayMax)}
	}
	return g.expected > 0
}

// holds reports whether a group with that many blocks should wait for more. Seven eighths suffice,
// because an owner keeps the last few writes back while others are in flight.
func (g *groupDelay) holds(nowNs int64, blocks int) bool {
	if nowNs >= g.untilNs || blocks >= g.expected-g.expected/8 {
		g.expected = 0
	}
	return g.expected > 0
}
