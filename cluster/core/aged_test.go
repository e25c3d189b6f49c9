package core

import (
	"flag"
	"fmt"
	"testing"
	"testing/cryptotest"

	"clade/cluster/core/wire"
	"clade/raid"
)

var workloadSnapshots = flag.Uint64("workload-snapshots", 10, "TestResyncWorkload: snapshots, of 256 KiB each")

// TestResyncWorkload has two stages: a thin volume ages, and loses its owner; and that node
// returns, having missed three writes. integration/growth runs it with statement counters.
func TestResyncWorkload(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 1)
	l := largeLab(t, 3, 1, 15)
	create := largeCreate(10<<40, 2, 1)
	create.Thin = true
	v := l.createLarge(create)
	for n := range *workloadSnapshots {
		v.host.fillFast(1, 64*n, 64*(n+1), 2)
		l.mustSnap(v.id, wire.SnapshotCreate, fmt.Sprint("s", n))
	}
	l.pass(second)
	away := v.killOwner(3)
	l.until("its disk is stale", func() bool { return len(v.data().InSync()) == 2 })
	if *workloadStages > 1 {
		blocks := l.countReads()
		v.restart(away)
		if *blocks >= raid.BlocksPerRegion {
			t.Errorf("the resync has read %d blocks from other nodes", *blocks)
		}
		v.expect(1, 3)
	}
}
