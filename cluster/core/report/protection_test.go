package report

import (
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/raid"
)

// settled is movingCluster, long after its start, with the first three nodes as voters.
func settled() *View {
	w := movingCluster()
	w.NowNs, w.State.Voters.Cur = 3600e9, []raid.NodeID{1, 2, 3}
	return hearAll(w)
}

func TestProtectionIsWhatHoldsNow(t *testing.T) {
	for want, change := range map[string]func(*View){
		"any one of its 3 nodes may fail, disks included": func(*View) {},
		"degraded: hosts can use it, but it has no redundancy left until disk 3 is in sync again": func(w *View) {
			loseNode3(w)
		},
		"has no redundancy left now": func(w *View) { w.Heard[2].AtNs = 0 }, // not yet marked as stale
		"any one of its 3 disks may fail, but the failure of a node can stop it": func(w *View) {
			w.State.Voters.Cur = []raid.NodeID{1, 2, 4}
			w.Heard[3].AtNs = 0
		},
		"redundancy is unknown": func(w *View) { w.State.Volumes[0].Data.Active = false },
	} {
		w := settled()
		change(w)
		s := &LocalStatus{Status: Judge(w), Voters: w.State.Voters.Cur}
		if got := ProtectionOf(s, &s.Volumes[0]).Text(); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestADeadNodeWithoutData(t *testing.T) {
	w := settled()
	w.State.Voters.Cur = []raid.NodeID{1, 2, 4}
	w.Heard[3].AtNs = 0
	s := Judge(w)
	const remove = "clade node remove n4"
	if !strings.Contains(s.Problems[0].Do, remove) || !strings.Contains(s.Nodes[0].Stop.Warning, remove) {
		t.Errorf("problems %+v, stop %+v", s.Problems, s.Nodes[0].Stop)
	}
	if len(s.Nodes[3].Paths) > 0 {
		t.Errorf("a dead node has the SAN paths %+v", s.Nodes[3].Paths)
	}
}

func TestAnUnopenedDisk(t *testing.T) {
	for _, c := range []struct {
		upNs int64
		note wire.DiskNote
		want string
	}{
		{1e9, wire.DiskNote{}, "node n2 is starting"},
		{60e9, wire.DiskNote{Disk: 2, Opening: true}, "node n2 is starting"},
		{600e9, wire.DiskNote{Disk: 2, Opening: true}, "is being opened"},
		{60e9, wire.DiskNote{Disk: 2, Opening: true, Replayed: 40}, "journal replay is at 40 %"},
		{1e9, wire.DiskNote{Disk: 2, Err: "no such device"}, "is missing: no such device"},
		{60e9, wire.DiskNote{}, "is missing"},
	} {
		w := settled()
		n2 := &w.Heard[1]
		n2.TermNs, n2.Said.Reach, n2.Said.Notes = w.NowNs-c.upNs, raid.DiskSet{1, 3, 4}, []wire.DiskNote{c.note}
		if got := Judge(w).Problems[0]; !strings.Contains(got.What, c.want) {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}

func TestAPartialCopyIsNotHealthy(t *testing.T) {
	volumes := []VolumeStatus{{Health: "healthy", Space: &VolumeSpace{Receiving: true}}, {Health: "healthy"},
		{Health: "down", Space: &VolumeSpace{Receiving: true}}}
	markReceiving(volumes)
	for i, want := range []string{"receiving", "healthy", "down"} {
		if volumes[i].Health != want {
			t.Errorf("volume %d is %s, want %s", i, volumes[i].Health, want)
		}
	}
}
