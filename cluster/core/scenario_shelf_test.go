package core

import (
	"strings"
	"testing"

	"clade/aoe"
	"clade/cluster/core/sanpaths"
	"clade/membership"
	"clade/raid"
)

// TestTwoClustersWithOneShelf: initiators mix up their volumes, so each says so until the other is gone, and makes no new ones.
func TestTwoClustersWithOneShelf(t *testing.T) {
	l := runningLab(t, 1)
	b := l.box(1)
	hear := func(shelf uint16) {
		other := aoe.NodeBeacon{Cluster: [16]byte{9}, Node: 1, Shelf: shelf}
		l.transmit(nil, aoe.AppendNodeBeacon(nil, aoe.MAC{2, 9}, other))
		l.pass(100 * ms)
	}
	volume := &membership.Create{Slot: 1, Name: "v", SizeBytes: 1 << 20, Layout: raid.Layout{K: 1, UnitBytes: 4096}}
	hear(b.node.opt.Shelf + 1)
	hear(aoe.ShelfWildcard) // of an older release
	if st := b.status(); st.Health != "healthy" {
		t.Fatalf("problems with a cluster of another shelf: %+v", st.Problems)
	}
	b.events = nil
	hear(b.node.opt.Shelf)
	hear(b.node.opt.Shelf)
	if st := b.status(); st.Health != "degraded" || st.Problems[0].Key != "shelf" {
		t.Errorf("%s: %+v", st.Health, st.Problems)
	}
	if r := l.command(1, volume); !strings.Contains(r.Err, "--shelf") {
		t.Errorf("a new volume: %+v", r)
	}
	said := 0
	for _, e := range b.events {
		if e.Kind == EventRival {
			said++
		}
	}
	if said != 1 {
		t.Errorf("the log says it %d times", said)
	}
	l.pass(sanpaths.RivalGoneNs + second)
	if st := b.status(); st.Health != "healthy" {
		t.Errorf("the other one is gone: %+v", st.Problems)
	}
	l.must(1, volume)
}
