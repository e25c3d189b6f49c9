package core

import (
	"testing"

	"clade/cluster/core/wire"
)

// slowDiskNs exceeds the life of a request about snapshots that is not repeated.
const slowDiskNs = 2500 * ms

func TestReplicationAdvancesOnSlowDisks(t *testing.T) {
	l := runningLab(t, 3)
	k := l.link(l.createThin(1, 1<<20), 2)
	l.station(1).put(1, 0, 1)
	k.pull(1)
	l.station(1).put(1, 0, 2)
	l.diskDelayNs = slowDiskNs
	l.pass(10 * second)
	k.pull(1) // fails the test unless a new point is taken, copied and completed
}

func TestASnapshotIsDeletedOnSlowDisks(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.createThin(1, 1<<20)
	l.mustSnap(vol, wire.SnapshotCreate, "a")
	l.diskDelayNs = slowDiskNs
	l.mustSnap(vol, wire.SnapshotDelete, "a") // a restarted call would no longer find it
}
