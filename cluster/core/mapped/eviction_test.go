package mapped

import (
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
)

// unopened is the front end of a volume whose takeover does not end.
type unopened struct{ Frontend }

func (unopened) Opened() bool { return false }

func TestAnUnavailableMemberDoesNotBlockItsGroupForever(t *testing.T) {
	node := NewNode(Config{})
	evicting := wire.SetEvictions{Evicting: &membership.SetID{1}}
	v := &Volume{Map: &Map{}, Space: &wire.PoolReport{SetEvictions: evicting}, node: node, front: unopened{}}
	for _, nowNs := range []int64{second, EvictionPatienceNs + second} {
		node.Tick(nowNs)
		v.Maintain()
		if blocks := v.Space.Evicting != nil; blocks != (nowNs < EvictionPatienceNs) {
			t.Errorf("after %d s, its report names the eviction: %t", nowNs/second, blocks)
		}
	}
}
