package main

import (
	"fmt"
	"strings"
	"testing"
)

// The nodes of this test share a machine, so both have the same devices.
func TestDiskCandidatesOfAllNodes(t *testing.T) {
	blank, used := loopDevice(t, 0, "\x00"), loopDevice(t, 512, "EFI PART")
	s := newScript(t)
	s.joins = true
	t.Cleanup(func() {
		for _, r := range s.nodes {
			r.Stop()
		}
	})
	for i, how := range []string{"init --shelf 7", "join $HOST:7770", "join $HOST:7770"} {
		name := fmt.Sprint("n", i+1)
		s.run(strings.Fields(fmt.Sprintf("%s --dir $WORK/%s --node %[2]s --advertise $HOST:%d "+
			"--disk $WORK/disk-%[2]s --disk-size 64MiB", how, name, 7770+10*i)))
		s.start(name)
		s.wait("n1", "HEALTHY")
	}
	s.wait("n1", "any one node may stop now")
	s.nodes["n3"].Stop()
	delete(s.nodes, "n3")
	out := strings.Join(strings.Fields(s.run(strings.Fields("disk candidates --dir $WORK/n1"))), " ") + " "
	for _, want := range []string{"n1 96 MiB - - " + blank, "n2 96 MiB - - " + blank, "devices of n3 are unknown:"} {
		if !strings.Contains(out, want+" ") || strings.Contains(out, used+" ") {
			t.Errorf("want %q, and not %s: %s", want, used, out)
		}
	}
}
