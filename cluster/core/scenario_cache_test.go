package core

import (
	"testing"

	"clade/membership"
)

func TestTheCacheGoesToTheVolumeInUse(t *testing.T) {
	const blocks, equalShare = 150, 64 // four volumes share the lab's 256 blocks
	l := runningLab(t, 1)
	for slot := range membership.Slot(4) {
		l.create(slot, 1, 0)
	}
	cached := func(slot membership.Slot) int { return l.box(1).node.Owners(l.now)[slot].Status.CacheRows }
	for slot := range membership.Slot(2) {
		l.pass(11 * second)
		s := l.station(byte(slot))
		for block := range uint64(blocks) {
			s.put(slot, block*8, 1)
		}
		if cached(slot) != blocks {
			t.Errorf("volume %d is the only one in use, and has %d of %d blocks cached", slot, cached(slot), blocks)
		}
	}
	if cached(0) > equalShare {
		t.Errorf("the idle volume keeps %d blocks", cached(0))
	}
}
