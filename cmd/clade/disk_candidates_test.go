package main

import (
	"strings"
	"testing"
)

// The nodes of this test share a machine, so both have the same devices.
func TestDiskCandidatesOfAllNodes(t *testing.T) {
	blank, used := loopDevice(t, 0, "\x00"), loopDevice(t, 512, "EFI PART")
	s := threeNodes(t)
	s.wait("n1", "any one node may stop now")
	s.stop("n3")
	out := strings.Join(strings.Fields(s.run(strings.Fields("disk candidates --dir $WORK/n1"))), " ") + " "
	for _, want := range []string{"n1 96 MiB - - " + blank, "n2 96 MiB - - " + blank, "devices of n3 are unknown:"} {
		if !strings.Contains(out, want+" ") || strings.Contains(out, used+" ") {
			t.Errorf("want %q, and not %s: %s", want, used, out)
		}
	}
}
