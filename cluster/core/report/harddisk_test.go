package report

import (
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

func TestReplaysShareALineAndKeepTheirSubjects(t *testing.T) {
	w, out := settled(), &Status{}
	for i, percent := range []int{40, 7} {
		id := raid.DiskID(i + 2)
		w.Heard[i+1].Said.Notes = []wire.DiskNote{{Disk: id, Opening: true, Replayed: percent}}
		w.openingProblem(out, &DiskStatus{ID: id, Node: raid.NodeID(id)})
	}
	line := merge(out.Problems).What
	if out.Problems[0].Of != "2" || !strings.HasSuffix(line, "the slowest journal replay is at 7 %") {
		t.Errorf("%q from %+v", line, out.Problems)
	}
}

func TestWaitsOnHardDisksAreNotBlamedOnTheNetwork(t *testing.T) {
	w, out := movingCluster(), &Status{Volumes: []VolumeStatus{{Owner: 1, InSync: raid.DiskSet{1}}}}
	for class, want := range map[membership.DiskClass]string{"ssd": "lost packets", "hdd": "may be overloaded"} {
		w.State.Disks[0].Class = class
		if got := w.waitAdvice(out, &NodeStatus{ID: 1}); !strings.Contains(got, want) {
			t.Errorf("%s: %s", class, got)
		}
	}
}
