package core

import (
	"math/rand/v2"
	"testing"

	"clade/aoe"
)

// A node whose socket overflows misses the same beacons and probes as one with a bad cable. Only
// the bad cable is a reason to move its volumes.
func TestOwnDropsAreNoLossOnTheSAN(t *testing.T) {
	for name, own := range map[string]bool{"its socket drops frames": true, "its cable loses frames": false} {
		t.Run(name, func(t *testing.T) {
			l, owner := reachLab(t)
			random := rand.New(rand.NewPCG(1, 2))
			owner.dropped = func(frame []byte) bool {
				src := aoe.MAC(frame[6:12])
				incoming := src != owner.mac && src[1] == owner.mac[1]
				drop := incoming && random.IntN(3) == 0
				if drop && own {
					owner.input(func(now int64) { owner.node.PathDropped(now, 0) })
				}
				return drop
			}
			l.pass(40 * second)
			status := owner.status()
			if moved := l.server(1) != owner; moved == own {
				t.Errorf("the volume has moved: %v", moved)
			}
			if blamed := status.Health != "healthy"; blamed == own || (own && owner.all) {
				t.Errorf("promiscuous: %v; problems: %+v", owner.all, status.Problems)
			}
		})
	}
}
