package report

import (
	"fmt"
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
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

func TestWhichFailuresAVolumeTolerates(t *testing.T) {
	read := func(w *scene) string {
		s := &LocalStatus{Status: Judge(w.View), Voters: w.State.Voters.Cur, FormerVoters: w.State.Voters.Prev}
		p := ProtectionOf(s, &s.Volumes[0])
		return fmt.Sprintf("%s; settling: %t; reduced: %t", p.Text(), p.Settling, p.Reduced())
	}
	domain := func(w *scene, d membership.FailureDomain) { w.vol(1).Domain = d }
	const (
		nodeStops = "the failure of a node can stop it"
		steady    = "|settling: false"
	)
	check(t, read, []situation{
		{"racks", func(w *scene) { w.racks("abc", 2, 1) }, "one of its 3 racks may fail" + steady},
		{"racks that have lost their names", func(w *scene) { domain(w, membership.DomainRack) }, "3 nodes may fail"},
		{"machines", func(w *scene) {
			w.cluster.SetMachines("abcd")
			domain(w, membership.DomainMachine)
		}, "one of its 3 machines may fail"},
		{"a machine with most votes", func(w *scene) {
			w.cluster.SetMachines("abca")
			domain(w, membership.DomainMachine)
			w.State.Voters.Cur = []raid.NodeID{1, 2, 4}
		}, "the failure of a machine can stop it|settling: true"},
		{"a rack with most votes", func(w *scene) { w.racks("abca", 2, 1) }, "the failure of a rack can stop it"},
		{"a volume without a domain", func(w *scene) { domain(w, "") }, "3 nodes may fail"},
		{"disks", func(w *scene) {
			domain(w, membership.DomainDisk)
			w.State.Voters.Cur = []raid.NodeID{1}
		}, "^any one of its 3 disks may fail;" + steady},
		{"shards are still being moved apart", func(w *scene) { w.vol(1).Separating = true }, "3 disks may fail;"},
		{"no parity", func(w *scene) { w.racks("---", 1, 0) }, "^no disk may fail" + steady},
		{"double parity", func(w *scene) { w.racks("-----", 2, 2) }, "any 2 of its 4 nodes may fail simultaneously"},
		{"double parity with four votes", func(w *scene) { w.racks("----", 2, 2) }, "but only 1 node" + steady},
		{"a resync is ending", func(w *scene) { w.stale(3) }, "degraded|settling: true; reduced: true"},
		{"a resync needs its disk", func(w *scene) { w.fail(3) }, "degraded" + steady},
		{"a resync while a node is down", func(w *scene) {
			w.stale(3)
			w.kill(4)
		}, "degraded" + steady},
		{"a voter is down", func(w *scene) {
			w.State.Voters.Cur = []raid.NodeID{1, 2, 4}
			w.kill(4)
		}, nodeStops + steady},
		{"the previous voters still count", func(w *scene) { w.State.Voters.Prev = []raid.NodeID{1} }, nodeStops},
		{"no other node could serve it", func(w *scene) {
			w.node(2).Leaving, w.node(3).Witness, w.path(4).Carrier = true, true, false
		}, nodeStops},
		{"a node is the only relay", func(w *scene) {
			w.racks("---", 2, 1)
			w.cut(1, 2)
		}, nodeStops},
		{"a broken connection has a detour", func(w *scene) {
			w.racks("-----", 2, 2)
			w.cut(1, 2)
		}, "but only 1 node"},
		{"a machine has the only relays", func(w *scene) {
			w.racks("-----", 1, 1, 1, 2)
			w.cluster.SetMachines("abccd")
			domain(w, membership.DomainMachine)
			w.cut(1, 2)
			w.cut(1, 5)
			w.cut(2, 5)
		}, "the failure of a machine can stop it"},
		{"a rack has the only relays", func(w *scene) {
			w.racks("abccd", 1, 1, 1, 2)
			w.cut(1, 2)
			w.cut(1, 5)
			w.cut(2, 5)
		}, "the failure of a rack can stop it"},
		{"a broken connection that no rack depends on", func(w *scene) {
			w.racks("abcde", 1, 1, 1, 2)
			w.cluster.SetMachines("abcde")
			w.cut(4, 5)
		}, "one of its 2 racks may fail"},
		{"receiving a copy", func(w *scene) { w.thin(1).Receiving = true }, "one of its 3 nodes may fail"},
		{"not served", func(w *scene) { w.stall(1) }, "unknown|reduced: false"},
	})
}
