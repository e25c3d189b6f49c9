package report

import (
	"fmt"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// Each volume would fit on its own. They share 260 GiB, and each allocates 4 GiB per day.
func TestThinVolumesRunOutOfSpaceTogether(t *testing.T) {
	for volumes, days := range map[int]int{2: 0, 10: 6} {
		w := movingCluster()
		like := w.State.Volumes[0]
		w.State.Volumes, w.Volumes = nil, nil
		for i := range volumes {
			d := like.Data.Clone()
			d.ID, d.Extents = raid.VolumeID(i+1), d.Extents[:1]
			w.State.Volumes = append(w.State.Volumes, &membership.Volume{Data: d, Slot: membership.Slot(i + 1),
				Domain: membership.DomainDisk,
				Pool:   &membership.Pool{SizeBytes: 100 << 30, Parts: []uint64{2 << 30 / raid.BlockBytes}}})
			w.Volumes = append(w.Volumes, KnownVolume{Owned: &wire.VolumeReport{Pool: &wire.PoolReport{Bytes: 2 << 30, DayBytes: 4 << 30}}})
		}
		for i := range w.State.Disks { // this node has no heartbeats from others
			w.State.Disks[i].Node = 1
		}
		s := &Status{Volumes: make([]VolumeStatus, volumes)}
		if s.addSpace(w); int(s.Volumes[0].Space.DaysLeft) != days {
			t.Errorf("%d volumes: %+v, want %d days", volumes, s.Volumes[0].Space, days)
		}
	}
}

// use lets a thin volume use a share of the space that is available to it.
func (w *scene) use(id raid.VolumeID, percent uint64) *wire.PoolReport {
	p := w.thin(id)
	p.FreeBytes = 0
	p.Bytes = Judge(w.View).Volume(id).Space.AvailableBytes*percent/(100-percent) + 1<<20
	return p
}

// twoClasses makes disk 4 a hard disk and the others SSDs, which is the class of e7.1.
func (w *scene) twoClasses(named bool) {
	for i := range w.State.Disks {
		w.State.Disks[i].Class = membership.ClassSSD
	}
	w.disk(4).Class = membership.ClassHDD
	w.vol(1).Choice.Class = membership.VolumeClass{Name: membership.ClassSSD, Named: named}
}

func TestVolumesThatRunOutOfSpace(t *testing.T) {
	small := func(w *scene) *wire.PoolReport {
		p := w.use(1, 95)
		w.vol(1).Pool.SizeBytes = gib
		return p
	}
	check(t, reported("room"), []situation{
		{"half used", func(w *scene) { w.use(1, 50) }, "[]"},
		{"three quarters", func(w *scene) { w.use(1, 75) },
			"[volume-1-room-75 notice]|75 %|-> add disks (clade disk add), or delete a volume (|!likewise"},
		{"several volumes", func(w *scene) {
			w.another()
			w.use(1, 80)
			w.use(2, 80)
		}, "[volume-1-room-75 notice]|likewise e7.2"},
		{"nine tenths", func(w *scene) { w.use(1, 90) }, "[volume-1-room-90 urgent]|!scheduled"},
		{"the schedule will give way", func(w *scene) { w.use(1, 90).Holds = []wire.Holding{{Kind: wire.HoldNewest}} },
			"the oldest first"},
		{"writes will wait", func(w *scene) { w.use(1, 90).Holds = []wire.Holding{{Kind: wire.HoldProtected}} },
			"[volume-1-room-90 urgent]|!deleted"},
		{"in the trash", func(w *scene) {
			w.use(1, 95)
			w.vol(1).Trash = &membership.Trash{}
		}, "[]"},
		{"it has space for its whole size", func(w *scene) { small(w) }, "[]"},
		{"but has snapshots", func(w *scene) { small(w).Snapshots = 1 }, "room-90|snapshot list e7.1"},
		{"but has a schedule", func(w *scene) { small(w).Schedule.Daily = 1 }, "room-90"},
		{"but is full", func(w *scene) { small(w).Full = true }, "room-full"},
		{"it grows fast", func(w *scene) { w.thin(1).DayBytes = 4 * gib }, "[volume-1-room-soon notice]|days"},
		{"it grows slowly", func(w *scene) { w.thin(1).DayBytes = gib / 4 }, "[]"},
		{"a class binds it", func(w *scene) {
			w.twoClasses(true)
			w.thin(1).Full = true
		}, "add disks of class ssd|--class any"},
		{"it only prefers a class", func(w *scene) {
			w.twoClasses(false)
			w.thin(1).Full = true
		}, "room-full|!class"},
		{"there is only one class", func(w *scene) {
			w.twoClasses(true)
			w.disk(4).Class, w.thin(1).Full = membership.ClassSSD, true
		}, "room-full|!class"},
		{"a replica in a group", func(w *scene) {
			asReplicaGroup(w)
			w.thin(1).Full = true
		}, "lower the retention|--group vm"},
		{"another member of a group", func(w *scene) {
			w.group(1)
			w.thin(1).Full = true
		}, "room-full|!retention"},
		{"a full rack", func(w *scene) {
			w.racks("aabc", 2, 1, 1, 3, 4)
			w.disk(4).CapacityMiB, w.thin(1).Full = w.State.UsedMiB(4), true
		}, "the fullest racks"},
	})
}

func TestAFullClusterLeavesTheAlertToItsFullVolume(t *testing.T) {
	check(t, reported("capacity"), []situation{
		{"no volume is affected", unchanged, "[capacity notice]|after 0s"},
		{"a volume is full", func(w *scene) { w.thin(1).Full = true }, "[capacity info]"},
		{"its space is out of sight", func(w *scene) {
			w.thin(1)
			w.isolate()
			w.Volumes[0].Owned = nil
		}, "after 1h"},
	}, (*scene).fill)
}

// e7.1 is thin, has 1 GiB free, and could allocate 16 GiB more. It grows by 1 GiB a day.
func TestTheDaysThatAVolumeHasLeft(t *testing.T) {
	small := func(w *scene, id raid.VolumeID) *wire.PoolReport {
		p := w.thin(id)
		w.vol(id).Pool.SizeBytes = 3 * gib
		return p
	}
	check(t, func(w *scene) string { return fmt.Sprintf("%.0f", Judge(w.View).Volumes[0].Space.DaysLeft) }, []situation{
		{"alone", unchanged, "^17$"},
		{"another one grows too", func(w *scene) { w.thin(2).DayBytes = gib }, "^9$"},
		{"the other one has all its space", func(w *scene) {
			w.thin(2).DayBytes = gib
			w.vol(2).Pool.SizeBytes = gib
		}, "^17$"},
		{"the other one is of its class", func(w *scene) {
			w.thin(2).DayBytes, w.vol(2).Choice.Class = gib, membership.NamedClass("ssd")
		}, "^9$"},
		{"the other one is of another class", func(w *scene) {
			w.thin(2).DayBytes, w.vol(2).Choice.Class = gib, membership.NamedClass("hdd")
		}, "^17$"},
		{"only the other one grows", func(w *scene) { w.thin(1).DayBytes, w.thin(2).DayBytes = 0, gib }, "^0$"},
		{"it has all its space", func(w *scene) { w.thin(2).DayBytes, w.vol(1).Pool.SizeBytes = gib, gib }, "^0$"},
		{"it will fit", func(w *scene) {
			small(w, 1)
			w.thin(2)
		}, "^0$"},
		{"its snapshots have no bound", func(w *scene) { small(w, 1).Snapshots = 1 }, "^17$"},
		{"nor has its schedule", func(w *scene) { small(w, 1).Schedule.Daily = 1 }, "^17$"},
	}, (*scene).another, func(w *scene) {
		w.twoClasses(true)
		w.thin(1).DayBytes = gib
	})
}

func TestWhatAThinVolumeIsBusyWith(t *testing.T) {
	shrink := func(w *scene, obstacle string) {
		w.thin(1).Sweep.Shrink = wire.ShrinkReport{Bytes: gib, Obstacle: obstacle}
	}
	moving := func(w *scene, seconds int64) {
		w.thin(1).Sweep.Shrink = wire.ShrinkReport{Bytes: gib, Moving: true, Seconds: seconds, Left: 60}
	}
	read := func(w *scene) string {
		s := Judge(w.View)
		text := listing(s) + w.plainJSON(s.Volumes[0].Fragmentation())
		if x := s.Volumes[0].Space.Shrinking; x != nil {
			text += x.State + ": " + x.Text()
		}
		return text
	}
	check(t, read, []situation{
		{"nothing", func(w *scene) { w.thin(1).Sweep.Defragment.Obstacle = "old" }, "[]|percent:null|}$|!waiting"},
		{"receiving", func(w *scene) { w.thin(1).Receiving = true }, "[volume-1-receiving info]|--abort"},
		{"being copied", func(w *scene) {
			w.another()
			w.thin(1).Receiving, w.vol(1).Pool.CopyFrom = true, 2
		}, "--from v2@SNAPSHOT"},
		{"its schedule fails", func(w *scene) { w.thin(1).ScheduleError = "too many" }, "[volume-1-schedule notice]"},
		{"a degraded volume is not scrubbed", func(w *scene) {
			w.report(1).Scrub.LateHours = scrubLateHours
			w.stale(3)
		}, "[volume-1]"},
		{"about to return space", func(w *scene) { shrink(w, "") }, "[]|pending: will return 1.0 GiB"},
		{"returning space waits for a resync", func(w *scene) {
			shrink(w, "")
			w.stale(3)
		}, "[volume-1]|waiting: cannot return"},
		{"returning space is blocked", func(w *scene) { shrink(w, "EIO") },
			"[volume-1-shrink-blocked notice]|now: EIO|volume scrub e7.1"},
		{"a block cannot be moved", func(w *scene) {
			shrink(w, "EIO")
			w.thin(1).Sweep.Stuck = "EIO"
		}, "[volume-1-move-stuck notice]"},
		{"returning space slowly, beside a thick volume", func(w *scene) {
			w.another()
			moving(w, 60)
		}, "[volume-1-shrink info]"},
		{"returning space slowly, beside a full volume", func(w *scene) {
			w.another()
			moving(w, 60)
			w.thin(2).Full = true
		}, "volume-1-shrink-late notice"},
		{"beginning to return space, beside a full volume", func(w *scene) {
			w.another()
			moving(w, 1)
			w.thin(2).Full = true
		}, "[volume-2-room-full urgent]"},
		{"defragmenting", func(w *scene) {
			w.thin(1).Sweep.Defragment = wire.DefragmentReport{Measured: true, Percent: 30, Running: true}
			w.stale(3)
		}, "percent:30|waiting:the volume is degraded"},
	}, func(w *scene) { w.thin(1) })
}
