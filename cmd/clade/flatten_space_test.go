package main

import (
	"strings"
	"testing"

	"clade/integration/need"
	"clade/integration/wait"
)

// A flatten never takes the space of scheduled snapshots, and leaves a working clone.
func TestAFlattenThatCannotFitBesideASchedule(t *testing.T) {
	need.NoRace(t, "filling disks takes minutes under the race detector")
	t.Parallel()
	const mib = 1 << 20
	for _, parent := range []string{"--thin", "--thin=false"} {
		n, image := newOneNodeWith(t, "4GiB"), make([]byte, 96*mib)
		n.ok(nil, "volume create golden --size 96MiB "+parent)
		n.change(1, image, 0, len(image), false)
		n.ok(nil, "volume clone golden vm --slot 2")
		n.ok(nil, "volume create db --size 1GiB --thin --slot 3")
		n.ok(nil, "snapshot schedule db --daily 3")
		n.untilPrints("snapshot list db", "scheduled")
		scheduled := n.names("db")
		n.fillDisk(4)
		wait.Until(t, "the disks have reported the parent's data", func() bool {
			s, err := n.nodes["n1"].Status(t.Context())
			return err == nil && s.Volumes[0].WrittenBytes >= 64*mib
		})
		n.fails(nil, "volume clone golden flat --flatten", 7, "clone without flattening")
		if parent == "--thin" {
			n.fails(nil, "volume flatten vm", 7, "MiB")
		} else { // how much data a thick volume has is only found out by copying it
			n.ok(nil, "volume flatten vm --no-wait")
			n.untilPrints("volume show vm", "space")
			if got := n.names("db"); !strings.HasPrefix(got, scheduled) {
				t.Errorf("the flatten has left the snapshots %q of %q", got, scheduled)
			}
			n.change(2, image, 64*mib, 80*mib, false) // the host needs the space of the copies
			n.untilPrints("status", "clade volume flatten")
		}
		n.has(2, image)
		n.ok(nil, "volume delete filler --yes")
		n.ok(nil, "volume flatten vm")
		n.ok(nil, "volume delete golden --yes")
		n.has(2, image)
	}
}
