package core

import (
	"fmt"
	"testing"

	"clade/aoe"
	"clade/membership"
	"clade/raid"
)

// After a bond's failover, frames to each of the node's MACs are lost until it sends from that MAC.
func TestSwitchesLearnServingMACsAfterABondFailsOver(t *testing.T) {
	const macs = 8
	for _, c := range []struct {
		volumes     membership.Slot
		kernelEvent bool
		withinNs    int64
	}{{1, true, 10 * ms}, {1, false, 500 * ms}, {45, false, 500 * ms}} {
		l := runningLab(t, 3)
		for slot := range c.volumes {
			l.must(1, &membership.Create{Slot: slot, Name: fmt.Sprint("v", slot), SizeBytes: 1 << 20,
				Layout: raid.Layout{K: 2, M: 1, UnitBytes: 4096}, Identity: membership.Identity{MACs: macs}})
		}
		l.pass(3 * second)
		owner := l.server(0)
		stale := map[aoe.MAC]bool{owner.mac: true}
		for slot := range c.volumes {
			for i := 0; i < macs && l.server(slot) == owner; i++ {
				stale[owner.node.State().Addresses().MAC(slot, 0, i)] = true
			}
		}
		owner.dropped = func(frame []byte) bool {
			delete(stale, aoe.MAC(frame[6:12]))
			return stale[aoe.MAC(frame[0:6])]
		}
		if c.kernelEvent {
			delete(stale, owner.mac)
			owner.input(owner.node.PathMoved)
		}
		l.pass(c.withinNs)
		if len(stale) > 0 {
			t.Errorf("%+v: %d MACs are still unreachable", c, len(stale))
		}
		l.pass(2 * second)
		if owner.all || l.server(0) != owner {
			t.Errorf("%+v: the failover was taken for a faulty card or port", c)
		}
	}
}
