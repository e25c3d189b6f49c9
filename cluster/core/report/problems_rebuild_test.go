package report

import (
	"slices"
	"strings"
	"testing"

	"clade/membership"
	"clade/raid"
)

// noticeText returns the text and the advice of the notice with a key, or "".
func noticeText(s *Status, key string) string {
	if i := slices.IndexFunc(s.Notices, func(p Problem) bool { return p.Key == key }); i >= 0 {
		return s.Notices[i].What + " -> " + s.Notices[i].Do
	}
	return ""
}

// withWideVolume adds e7.2, a 2+2 volume that needs all four nodes.
func withWideVolume(w *View) *View {
	d := &raid.Volume{ID: 2, Layout: raid.Layout{K: 2, M: 2}, Owner: 1, OwnerTerm: 1, Epoch: 1, Active: true}
	d.Extents = []raid.Extent{{Regions: 1024}}
	for _, id := range w.Open {
		d.Members = append(d.Members, raid.Member{Disk: id, InSync: true})
		d.Extents[0].Shards = append(d.Extents[0].Shards, raid.Placement{Disk: id})
	}
	w.State.Volumes = append(w.State.Volumes, &membership.Volume{Data: d, Slot: 2, Domain: membership.DomainNode})
	w.Volumes = append(w.Volumes, KnownVolume{})
	return w
}

// loseNode3 takes n3 down, and lets the volumes continue without its disk.
func loseNode3(w *View) *View {
	w.State.Nodes[2].Held = false
	for _, v := range w.State.Volumes {
		v.Data.Members[2].InSync = false
	}
	return hearAll(w)
}

func TestStatusAnnouncesTheRebuild(t *testing.T) {
	w, watch := loseNode3(withWideVolume(movingCluster())), &MoveWatch{}
	after := func(minutes int64) *Status {
		w.NowNs += minutes * 60e9
		s := Judge(hearAll(w))
		watch.Add(w, s)
		return s
	}
	want := "the rebuild of disk 3 (1 volume) starts automatically in about 30 minutes, " +
		"unless the disk is back by then -> to start the rebuild now: clade disk evacuate 3"
	s := after(0)
	if got := noticeText(s, "rebuild"); got != want {
		t.Errorf("got %q", got)
	}
	if got := noticeText(s, "rebuild-blocked"); !strings.HasPrefix(got, "e7.2 cannot be rebuilt") ||
		!strings.Contains(got, "needs disks on 4 nodes") {
		t.Errorf("got %q", got)
	}
	if got := noticeText(after(20), "rebuild"); !strings.Contains(got, "in about 10 minutes") {
		t.Errorf("20 minutes later: %q", got)
	}
	w.Leader = 2
	if got := noticeText(after(1), "rebuild"); !strings.Contains(got, "in about 30 minutes") {
		t.Errorf("under a new leader: %q", got)
	}
	w.State.Nodes[2].Draining = true
	if got := noticeText(after(1), "rebuild"); got != "" {
		t.Errorf("the disks of a drained node are not rebuilt: %q", got)
	}
}

func TestStatusPromisesNoRebuildThatWillNotStart(t *testing.T) {
	w := loseNode3(movingCluster())
	w.Heard[0].Said.Settings.Spare = 0
	if got := noticeText(fullStatus(w), "rebuild"); !strings.Contains(got, "does not start automatically") {
		t.Errorf("with spare off: %q", got)
	}
	w = loseNode3(movingCluster())
	w.State.Disks = w.State.Disks[:3]
	if s := fullStatus(w); noticeText(s, "rebuild")+noticeText(s, "unhealed") != "" ||
		noticeText(s, "rebuild-blocked") == "" {
		t.Errorf("without a destination: %+v", s.Notices)
	}
}

func TestDegradedVolumesSayWhatTheyTolerate(t *testing.T) {
	s := Judge(loseNode3(withWideVolume(movingCluster())))
	effects := Findings(s.Problems)[0].Effects
	if len(effects) != 2 || !strings.Contains(effects[0].What, "has no redundancy left") ||
		!strings.Contains(effects[1].What, "tolerates only 1 more disk failure") || s.Volumes[1].Tolerates != 1 {
		t.Errorf("%+v", effects)
	}
}

// A bad block can be repaired only from the other shards, so none of them may be away.
func TestOnlyTheNodeOfARottingDiskMayStop(t *testing.T) {
	w := hearAll(movingCluster())
	w.State.Voters.Cur = []raid.NodeID{1, 2, 3}
	w.State.Disks[1].Repairs.Blocks, w.State.Disks[1].Repairs.Places = 100, badPlacesMax
	s := Judge(w)
	const want = "before disk 2 is replaced: bad blocks in e7.1 (v) could not be repaired meanwhile"
	for i, needed := range []bool{true, false, true, false} {
		x := &s.Nodes[i]
		if got := s.StopWarning(x); x.Stop.May == needed || strings.HasSuffix(got, want) != needed {
			t.Errorf("%s: %+v: %q", x.Name, x.Stop, got)
		}
	}
}

func TestAVolumeBetweenOwnersBlamesNoNode(t *testing.T) {
	w := hearAll(movingCluster())
	w.State.Volumes[0].Data.Active = false
	if p := Judge(w).Problems[0]; p.Key != "volume-1" || strings.Contains(p.Do, "nodes that are down") {
		t.Errorf("%+v", p)
	}
}

func TestALargeClusterPlansTheSameRebuildOnceASecond(t *testing.T) {
	s := loseNode3(movingCluster()).State
	d := s.Volumes[0].Data
	d.Extents[0].Regions = 1
	d.Extents = slices.Repeat(d.Extents[:1], planBudget/2)
	var watch lossWatch
	for _, c := range []struct {
		nowNs int64
		lost  raid.DiskSet
		plans bool
	}{
		{0, raid.DiskSet{3}, true},
		{planRestNs - 1, raid.DiskSet{3}, false},
		{planRestNs, raid.DiskSet{3}, true},
		{planRestNs + 1, raid.DiskSet{2, 3}, true},
	} {
		s.Applied++
		watch.renew(s, c.lost, c.nowNs)
		if planned := watch.outcome.applied == s.Applied; planned != c.plans {
			t.Errorf("at %d ns, without %s: planned is %t", c.nowNs, c.lost.Text(), planned)
		}
	}
}

func TestWhenTheRebuildOfALostDiskIsAnnounced(t *testing.T) {
	twoLost := func(w *scene) {
		w.racks("-------", 2, 2, 1, 2, 3, 4)
		w.fail(3, 4)
	}
	sparesInUse := func(w *scene) {
		twoLost(w)
		w.serve(2, 1, 5, 6, 7)
	}
	check(t, reportedWithMoves("rebuild", "unhealed"), []situation{
		{"a disk with data", func(w *scene) { w.fail(3) }, "[rebuild info]|30 minutes|disk evacuate 3 ("},
		{"a leader of an older release", func(w *scene) {
			w.fail(3)
			w.said(1).Settings = nil
		}, "30 minutes"},
		{"an empty disk is not listed", func(w *scene) {
			w.addDisk(4)
			w.fail(3, 5)
		}, "the rebuild of disk 3 ("},
		{"a failed disk of a running node has no destination", func(w *scene) {
			w.fail(3)
			w.kill(4)
		}, "[rebuild-blocked info]|disk replace 3 PATH"},
		{"it has begun", func(w *scene) {
			w.fail(3)
			w.disk(3).Rebuilding = true
		}, "[]"},
		{"an operator has begun it", func(w *scene) {
			w.fail(3)
			w.evacuate(3)
		}, "[]"},
		{"migrations are paused", func(w *scene) {
			w.fail(3)
			w.State.Moving.Stopped = true
		}, "[]"},
		{"there is no leader", func(w *scene) {
			w.fail(3)
			w.Leader = 0
		}, "[]"},
		{"many disks, and spares", twoLost, "[rebuild info]|likewise for the other disks"},
		{"many disks, and no spare", sparesInUse, "[unhealed info]|more than a quarter"},
		{"many disks, and an unusable spare", func(w *scene) {
			sparesInUse(w)
			w.addDisk(5)
			w.addDisk(5)
			w.fail(8)
			w.evacuate(9)
		}, "[unhealed info]"},
		{"many disks, and a spare that does not fit", func(w *scene) {
			sparesInUse(w)
			w.disk(7).Node = 6
			w.addDisk(1)
			w.addDisk(1)
			w.fail(9)
		}, "[unhealed info]"},
	})
}

func TestARebuildIsDueWhenItsDelayHasPassed(t *testing.T) {
	w, watch := newScene(t), &MoveWatch{}
	for _, want := range []string{"[]", "in about 30 minutes", "is about to start"} {
		s := Judge(w.View)
		watch.Add(w.View, s)
		expect(t, listing(s, "rebuild"), want)
		w.fail(3)
		w.wait(30 * minuteNs)
	}
}
