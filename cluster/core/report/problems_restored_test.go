package report

import (
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// Images that predate a migration lack the volume, so its owner cannot tell that they are old.
func TestAVolumeThatItsOwnerCannotServeMayBeOnRestoredDisks(t *testing.T) {
	for why, advised := range map[string]bool{"": false, "too few disks have answered": true} {
		s := Status{Leader: 1, Nodes: []NodeStatus{{State: "up", Paths: make([]wire.PathReport, 1)}}}
		s.volumeProblem(&VolumeStatus{Address: "e7.1", Health: "down", Suspended: why})
		if do := s.Problems[0].Do; strings.Contains(do, undoRestore) != advised {
			t.Errorf("%q: %q", why, do)
		}
	}
}

func TestAResyncOntoAnOvercommittedDiskNeedsSpace(t *testing.T) {
	for usedMiB, want := range map[uint64]string{100: "resyncs automatically", 107: "disk 2 lacks 7 MiB"} {
		s := Status{Disks: []DiskStatus{
			{ID: 1, State: "ok", CapacityMiB: 100, UsedMiB: 200},
			{ID: 2, State: "ok", CapacityMiB: 100, UsedMiB: usedMiB},
		}}
		s.volumeProblem(&VolumeStatus{Address: "e7.1", Health: "degraded", Stale: raid.DiskSet{2}})
		if do := s.Problems[0].Do; !strings.Contains(do, want) {
			t.Errorf("%d MiB: %q", usedMiB, do)
		}
	}
}

// goBack stalls a volume whose owner has found older data on some disks.
func (w *scene) goBack(id raid.VolumeID, disks ...raid.DiskID) {
	w.stall(id)
	w.said(1).Volumes = append(w.said(1).Volumes, wire.VolumeReport{Vol: id, Behind: disks})
}

// floors records the commit points of the volumes, by id, at some hours of 1970.
func (w *scene) floors(hours ...int64) {
	for i, hour := range hours {
		w.State.Recoveries.Floors = append(w.State.Recoveries.Floors, membership.VolumeFloor{
			Vol: raid.VolumeID(i + 1), Floor: raid.Floor{Epoch: 2, Seq: 50, AtMs: hour * 3600_000}})
	}
}

func TestDisksThatWentBackInTime(t *testing.T) {
	check(t, reported("volume"), []situation{
		{"all disks are there", func(w *scene) { w.goBack(1, 2, 3) },
			"[volume-1 urgent]|disks 2 and 3 (n2, n3) went back to an older state,|force e7.1 --old-data|!upgrade"},
		{"the time is known", func(w *scene) {
			w.goBack(1, 2, 3)
			w.floors(5)
		}, "an older state than that of about|05:00|!newer writes"},
		{"the current data is on a node that is down", func(w *scene) {
			w.goBack(1, 2)
			w.kill(3)
		}, "[volume-1 urgent]|bring back disk 3 (n3)"},
		{"a dead node's finding", func(w *scene) {
			w.stall(1)
			w.said(4).Volumes = []wire.VolumeReport{{Vol: 1, Behind: raid.DiskSet{2}}}
			w.kill(4)
		}, "!went back"},
		{"a rewind is requested", func(w *scene) {
			w.goBack(1, 2, 3)
			w.vol(1).Data.RewindTo = raid.DiskSet{2, 3}
		}, "being rewound|!force"},
		{"hosts may have written to both histories", func(w *scene) {
			w.stall(1)
			w.report(1).Fork = raid.Fork{Disk: 1, Epoch: 1}
			w.vol(1).Data.Members[0].FloorMs = 5 * 3600_000
		}, "the data of about|05:00|disk 1 (n1) has newer writes|force e7.1 --dry-run|!--old-data"},
		{"one command for several volumes, but not for a fork", func(w *scene) {
			w.another()
			w.another()
			w.goBack(1, 2, 3)
			w.goBack(2, 2, 3)
			w.vol(3).Data.Fork.Disk = 1
		}, "force --all --old-data|force e7.3 --dry-run|!than that of|!data of about"},
		{"a volume that awaits current data is not forced with others", func(w *scene) {
			w.serve(2, 1, 1, 2, 4)
			w.goBack(1, 2, 3)
			w.goBack(2, 2)
			w.kill(4)
		}, "force e7.1 --old-data|!--all"},
	})
}

func TestVolumesThatWentBackShareTheTimeClosestToTheImage(t *testing.T) {
	check(t, findingsText, []situation{
		{"the earliest write that is missing", func(w *scene) {
			for id := range raid.VolumeID(4) {
				w.goBack(id+1, 2, 3)
			}
			w.floors(0, 5, 0, 7)
		}, "^4 volumes are not served|05:00"},
		{"the latest write before a fork", func(w *scene) {
			for i, hour := range []int64{5, 7, 6, 0} {
				d := w.State.Volumes[i].Data
				d.Fork.Disk, d.Members[0].FloorMs = 1, hour*3600_000
			}
		}, "^4 volumes are not served|07:00"},
	}, (*scene).another, (*scene).another, (*scene).another)
}

func TestTheLastWriteToRestoredDisksIsDated(t *testing.T) {
	check(t, shown(lastVolume), []situation{
		{"hosts have written since the fork", unchanged, "restored_ms:18000000"},
		{"hosts have not written", func(w *scene) { w.vol(1).Data.Hist[0].End = 50 }, "went_back|!restored_ms"},
		{"the floor is from before the fork", func(w *scene) { w.vol(1).Data.Fork.Epoch = 2 },
			"went_back|!restored_ms"},
	}, func(w *scene) {
		d := w.vol(1).Data
		d.Fork, d.Hist = raid.Fork{Disk: 1, Epoch: 1}, []raid.HistRange{{From: 1, To: 1, End: 40}}
		w.floors(5)
	})
}
