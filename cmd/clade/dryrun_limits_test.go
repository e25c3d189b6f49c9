//go:build linux

// These rows of the table in dryrun_table_test.go fill a disk and a snapshot table.

package main

import (
	"fmt"
	"sync"
	"testing"

	"clade/integration/need"
	"clade/raid/blockmap"
)

func TestDryRunsPredictThatSpaceIsShort(t *testing.T) {
	need.NoRace(t, "filling disks takes minutes under the race detector")
	t.Parallel()
	n, image := newOneNode(t), make([]byte, 24<<20)
	n.ok(nil, "volume create golden --size 24MiB --thin")
	n.change(1, image, 0, len(image), false)
	n.ok(nil, "volume clone golden vm")
	n.fillDisk(0)
	full := stage{at: "n1", actions: []action{refused("volume flatten vm --no-wait", "PUT /v1/volumes/vm/flatten")}}
	full.play(sites{n.script}, "cli")
	full.play(sites{n.script}, "api")
	n.fails(nil, "volume flatten vm --dry-run", 7, "MiB")
}

// A rollback keeps the previous contents as another snapshot.
func TestDryRunsPredictTheSnapshotLimit(t *testing.T) {
	need.NoRace(t, "thousands of snapshots take minutes under the race detector")
	if testing.Short() {
		t.Skip("it takes thousands of snapshots")
	}
	t.Parallel()
	s := threeDisks(t)
	s.expect("n1", "volume create db --size 4MiB --thin --layout 1+0")
	const create = `POST /v1/request {"kind":"snapshot","vol":1,"snapshot":{"op":"create","name":"s%d"}}`
	const writers = 16 // they share the disk's flushes
	var wg sync.WaitGroup
	for first := range writers {
		wg.Go(func() {
			for i := first; i < blockmap.SnapshotsMax-1; i += writers {
				if verdict, output := s.tryRequest("n1", fmt.Sprintf(create, i), false); verdict != "" {
					t.Error(verdict, output)
					return
				}
			}
		})
	}
	wg.Wait()
	const rollback = "POST /v1/volumes/db/snapshots/s0/rollback"
	(&stage{at: "n1", actions: []action{accepted("", rollback), refused("", rollback)}}).play(s, "api")
}
