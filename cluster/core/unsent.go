package core

import "clade/raid"

// sentFrames decides when evicted cache blocks can be reused. The payloads of queued frames point
// into such blocks.
type sentFrames struct {
	unsent int // the newest frames, which the driver still has
	newer  int // frames of the turns after the last one that reused blocks
}

// Unsent says that the driver has yet to send the newest frames, whose payloads have to stay valid.
// A driver that queues frames calls it between any two turns.
func (n *Node) Unsent(frames int) { n.ready.last.sent.unsent = frames }

// FreeBlocks returns the free list of blocks, to which a driver may add memory between turns.
func (n *Node) FreeBlocks() *raid.Blocks { return n.front.FreeBlocks() }

// mayReuse reports whether this turn may advance the free list of blocks (raid.Blocks.Turn).
func (s *sentFrames) mayReuse() bool { return s.unsent <= s.newer }

func (s *sentFrames) endTurn(frames int) {
	if s.mayReuse() {
		s.newer = 0
	} else {
		s.newer += frames
	}
}
