package main

import (
	"strings"
	"testing"
)

func TestAccessOfNewVolumes(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	n.ok(nil, "host add web --mac 02:01:00:00:00:01")
	n.prints("volume create db --size 4MiB --thin --attach web", "it is attached to web")
	n.ok(nil, "snapshot create db a")
	stream := n.ok(nil, "snapshot send db@a")
	type step struct {
		line, volume, access string
		warns                bool
	}
	run := func(steps ...step) {
		t.Helper()
		for _, c := range steps {
			_, said, code := n.pipe(stream, c.line)
			if code != 0 || strings.Contains(said, "open to all hosts") != c.warns {
				t.Fatalf("clade %s: exit %d: %s", c.line, code, said)
			}
			if got := n.volume("volume show " + c.volume).Access; got != c.access {
				t.Errorf("clade %s: the access is %s", c.line, got)
			}
		}
	}
	run(step{"volume clone db@a c1", "c1", "open", true},
		step{"volume clone db@a c2 --access open", "c2", "open", false},
		step{"volume clone db@a c3 --attach web --disks 1", "c3", "hosts", false},
		step{"volume create f1 --from db@a", "f1", "open", true},
		step{"volume create f2 --from db@a --access nobody", "f2", "nobody", false},
		step{"snapshot receive r1 --attach web", "r1", "hosts", false},
		step{"snapshot receive r2", "r2", "open", false},
		step{"snapshot receive r2 --access nobody", "r2", "open", true})
	if disks := n.volume("volume show c3").ChosenDisks; len(disks) != 1 {
		t.Errorf("the clone's chosen disks are %v", disks)
	}

	n.prints("volume default-access", "open:")
	n.prints("volume default-access nobody", "nobody:")
	run(step{"volume create v1 --size 1MiB", "v1", "nobody", false},
		step{"volume create v2 --size 1MiB --access open", "v2", "open", false},
		step{"volume clone c1 c4", "c4", "nobody", false},
		step{"snapshot receive r3", "r3", "nobody", false})

	n.fails(nil, "volume clone db@a bad --attach unknown", 6, "unknown")
	n.fails(nil, "volume clone db@a bad --attach web --access open", 2, "cannot be combined")
	n.fails(nil, "volume create bad --size 1MiB --access web", 2, "use --attach")
	n.fails(nil, "volume default-access closed", 2, "open or nobody")
	n.fails(nil, "volume show bad", 4, "no volume")
}
