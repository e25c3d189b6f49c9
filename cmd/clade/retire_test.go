package main

import (
	"strings"
	"testing"

	"clade/integration/wait"
)

// A volume that needs every node must not keep the other volumes from being rebuilt.
func TestAFailedNodeRetiresAlthoughOneVolumeNeedsAllNodes(t *testing.T) {
	if testing.Short() {
		t.Skip("three nodes, and a rebuild")
	}
	t.Parallel()
	s := threeNodes(t)
	run := func(line string) string { return s.run(strings.Fields(line + " --dir $WORK/n1")) }
	expect := func(line string, want ...string) {
		t.Helper()
		out := strings.Join(strings.Fields(run(line)), " ")
		for _, text := range want {
			if !strings.Contains(out, text) {
				t.Fatalf("clade %s does not say %q: %s", line, text, out)
			}
		}
	}
	expect("volume create wide --size 4MiB --layout 2+1", "served by")
	expect("volume create mirror --size 4MiB --layout 1+1 --disks 2,3", "served by")
	expect("node retire n3", "e7.1 (2+1) needs disks on 3 nodes", "[exit 4]") // it works, so nothing is gained

	s.wait("n1", "any one node may stop now")
	s.stop("n3")
	s.wait("n1", "the rebuild of disk 3")
	expect("disk evacuate 3 --dry-run", "e7.2: 4.0 MiB from disk 3 to disk 1", "e7.1 (2+1) needs disks on 3 nodes")
	expect("node retire n3", "e7.2: 4.0 MiB from disk 3 to disk 1", "e7.1 (2+1) needs disks on 3 nodes",
		"is being retired")
	s.until("mirror", func() string { return run("volume list --filter health=healthy") })
	expect("volume list --filter health=degraded", "wide")
}

func TestEndedOperationsCanBePolled(t *testing.T) {
	t.Parallel()
	s := threeNodes(t)
	applied := func() uint64 {
		state, err := s.nodes["n2"].State(t.Context())
		s.check(err)
		return state.Applied
	}
	get := func(node, id string) string {
		_, output := s.tryRequest(node, "GET /v1/operations/"+id, false)
		return output
	}
	const done = `"state":"done"`
	s.expect("n1", "drain n3")
	s.fails("n1", "drain n2 --dry-run", "already drained: n3", "[exit 4]")
	s.expect("n1", "drain n2 --dry-run --force", "Node n2 serves no volumes")
	s.expect("n1", "drain n3", "serves no volume any more")
	wait.Until(t, "polls write nothing to the Raft log", func() bool { // other entries may come between
		before := applied()
		for range 3 {
			s.until(done, func() string { return get("n2", "drain-3") })
		}
		return applied() == before
	})

	s.expect("n1", "node retire n3")
	s.until(done, func() string { return get("n1", "retire-3") })
	s.await("n3", "status --json", `"leader": 0`)
	s.until(done, func() string { return get("n3", "retire-3") })
}
