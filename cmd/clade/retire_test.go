package main

import (
	"fmt"
	"strings"
	"testing"
)

// A volume that needs every node must not keep the other volumes from being rebuilt.
func TestAFailedNodeRetiresAlthoughOneVolumeNeedsAllNodes(t *testing.T) {
	if testing.Short() {
		t.Skip("three nodes, and a rebuild")
	}
	t.Parallel()
	s := newScript(t)
	s.joins = true
	t.Cleanup(func() {
		for _, r := range s.nodes {
			r.Stop()
		}
	})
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
	for i, how := range []string{"init --shelf 7", "join $HOST:7770", "join $HOST:7770"} {
		name := fmt.Sprint("n", i+1)
		s.run(strings.Fields(fmt.Sprintf("%s --dir $WORK/%s --node %[2]s --advertise $HOST:%d "+
			"--disk $WORK/disk-%[2]s --disk-size 64MiB", how, name, 7770+10*i)))
		s.start(name)
		s.wait("n1", "HEALTHY")
		s.wait(name, "HEALTHY")
	}
	expect("volume create wide --size 4MiB --layout 2+1", "served by")
	expect("volume create mirror --size 4MiB --layout 1+1 --disks 2,3", "served by")
	expect("node retire n3", "e7.1 (2+1) needs disks on 3 nodes", "[exit 4]") // it works, so nothing is gained

	s.wait("n1", "any one node may stop now")
	s.nodes["n3"].Stop()
	delete(s.nodes, "n3")
	s.wait("n1", "clade disk evacuate 3")
	expect("disk evacuate 3 --dry-run", "e7.2: 4.0 MiB from disk 3 to disk 1", "e7.1 (2+1) needs disks on 3 nodes")
	expect("node retire n3", "e7.2: 4.0 MiB from disk 3 to disk 1", "e7.1 (2+1) needs disks on 3 nodes",
		"is being retired")
	s.until("mirror", func() string { return run("volume list --filter health=healthy") })
	expect("volume list --filter health=degraded", "wide")
}
