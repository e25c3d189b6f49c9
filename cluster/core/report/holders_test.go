package report

import (
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// hold lets e7.1 hold 1 GiB in some snapshots, the oldest of which is named s.
func (w *scene) hold(kind wire.HoldKind, snapshots int) {
	p := w.thin(1)
	p.Holds = append(p.Holds, wire.Holding{Kind: kind, Bytes: gib, Snapshots: snapshots, Oldest: "s"})
}

func holding(kind wire.HoldKind, snapshots int, before ...func(*scene)) func(*scene) {
	return func(w *scene) {
		for _, step := range before {
			step(w)
		}
		w.hold(kind, snapshots)
	}
}

// trash moves a volume into the trash, an hour after the start of 1970, for a minute.
func (w *scene) trash(id raid.VolumeID) {
	w.vol(id).Trash = &membership.Trash{Name: "db", Seconds: 60, SinceMs: 3600_000}
}

func TestWhatHoldsSpaceAndHowItIsReleased(t *testing.T) {
	const deleteOne, list = "do:clade snapshot delete e7.1@s", "do:clade snapshot list e7.1"
	grouped := func(w *scene) { w.group(1) }
	inSet := func(w *scene) {
		grouped(w)
		w.groupSnapshot(membership.SetManual, false)
	}
	cloned := func(w *scene) { w.clone(1) }
	check(t, shown(func(s *Status) any { return s.Capacity.Holders }), []situation{
		{"nothing", unchanged, "^[]$"},
		{"kinds that this release does not know", holding(wire.HoldKinds+1, 1, holding(0, 1)), "^[]$"},
		{"unused space", holding(wire.HoldUnused, 0, inSet), "released:automatically|!do:"},
		{"a manual snapshot", holding(wire.HoldManual, 1, cloned, backedUp),
			"what:snapshot s,released:never|" + deleteOne},
		{"several", holding(wire.HoldManual, 3), "what:3 snapshots, from s|" + list},
		{"a scheduled snapshot", holding(wire.HoldScheduled, 1), "released:automatically|" + deleteOne},
		{"the newest", holding(wire.HoldNewest, 1), "released:for its own volume|" + deleteOne},
		{"a cloned snapshot", holding(wire.HoldCloned, 1, inSet, cloned), "or delete v2"},
		{"its clones are in the trash", holding(wire.HoldCloned, 1), list},
		{"an exported snapshot", holding(wire.HoldExported, 1, inSet), list},
		{"a recovery point", holding(wire.HoldPoints, 1, inSet), "what:recovery point|" + list},
		{"a snapshot for backups", holding(wire.HoldPoints, 1, backedUp), "what:backup snapshot"},
		{"or for replication", holding(wire.HoldPoints, 1, backedUp, asPrimary), "backup or replication snapshot"},
		{"a member's own snapshot", holding(wire.HoldManual, 1, asReplicaGroup), deleteOne},
		{"a group snapshot", holding(wire.HoldManual, 1, inSet), "do:clade group delete-snapshot vm@s"},
		{"group snapshots", holding(wire.HoldManual, 2, inSet), "do:clade group snapshots vm"},
		{"the points of a replicated group", holding(wire.HoldReceived, 2, asReplicaGroup), "lower the retention"},
		{"the points of a promoted group", holding(wire.HoldReceived, 2, grouped), list},
		{"a volume in the trash", holding(wire.HoldManual, 1, func(w *scene) { w.trash(1) }),
			"kind:trash|delete --purge v1|!manual"},
		{"a migration", func(w *scene) { w.migrate(membership.MoveRebalance) }, "kind:migration|migration pause"},
		{"orphaned data", func(w *scene) { w.disk(4).OrphanedMiB = 5 }, "kind:orphaned|disk forget 4"},
	})
}

// fill shrinks the disks to what they hold.
func (w *scene) fill() {
	for i := range w.State.Disks {
		d := &w.State.Disks[i]
		d.CapacityMiB = w.State.UsedMiB(d.ID)
	}
}

func TestAdviceForAFullCluster(t *testing.T) {
	trashed := func(count raid.VolumeID) func(*scene) {
		return func(w *scene) {
			for id := range count {
				w.another()
				w.trash(id + 2)
			}
			w.fill()
		}
	}
	unevenRacks := func(w *scene) {
		w.racks("aabc", 2, 1, 1, 3, 4)
		w.thin(1)
		w.disk(4).CapacityMiB = w.State.UsedMiB(4)
	}
	check(t, reported(CapacityKey), []situation{
		{"only live data", (*scene).fill, "healthy [capacity notice]|volumes or snapshots (|!trash"},
		{"snapshots", holding(wire.HoldManual, 1, holding(wire.HoldUnused, 0), (*scene).fill),
			"degraded [capacity]|overcommitted|held by snapshot \"s\" of e7.1 (v1)|!unused|!share racks"},
		{"a snapshot that holds nothing", func(w *scene) {
			w.fill()
			w.thin(1).Holds = []wire.Holding{{Kind: wire.HoldManual, Snapshots: 1}}
		}, "[capacity]|!held by"},
		{"the trash comes first", trashed(2), "-> empty the trash|--purge v2 v3; or add disks|!held by"},
		{"a large trash", trashed(5), "5 deleted volumes|--purge VOLUME"},
		{"a full rack", unevenRacks, "raw space is unusable|volume domain e7.1 machine"},
		{"a full rack in one of two classes", func(w *scene) {
			unevenRacks(w)
			w.addDisk(1)
			w.twoClasses(true)
			w.disk(4).Class, w.disk(5).Class = membership.ClassSSD, membership.ClassHDD
		}, "[capacity-ssd]|volume domain e7.1 machine"},
	})
}

func TestWhatKeepsAVolumeInTheTrash(t *testing.T) {
	check(t, shown(func(s *Status) any { return s.Volumes[0].Trash }), []situation{
		{"only its period", unchanged, "expires_ms:3660000|!needed_by"},
		{"its period has not begun", func(w *scene) { w.vol(1).Trash.SinceMs = 0 }, "!expires_ms:6"},
		{"a clone", func(w *scene) { w.clone(1) }, "its clones: v2"},
		{"a group snapshot", func(w *scene) { w.groupSnapshot(membership.SetManual, false) }, "a group snapshot"},
	}, func(w *scene) { w.trash(1) })
}

func TestTheTrashIsListedApart(t *testing.T) {
	w := newScene(t)
	w.another()
	w.trash(1)
	s := Judge(w.View)
	if live, trashed := SplitTrash(s.Volumes); len(live) != 1 || live[0].ID != 2 || len(trashed) != 1 {
		t.Errorf("live %+v, in the trash %+v", live, trashed)
	}
	expect(t, s.Capacity.Text(), "2.0 GiB in the trash")
	expect(t, (*Capacity)(nil).TrashAdvice(), "^$") // older releases report no capacity
}

func TestAdviceNamesWhatWouldFreeSpace(t *testing.T) {
	s := &Status{Volumes: []VolumeStatus{{Address: "e7.1", Name: "db"}, {Address: "e7.2", Name: "logs"}}}
	s.Volumes[0].AllocatedBytes, s.Volumes[1].AllocatedBytes = 1<<30, 7<<30
	for bytes, helps := range map[uint64]bool{2 << 20: false, 200 << 20: true} {
		c := &Capacity{AllocatedBytes: 8 << 30,
			Holders: []Holder{{Volume: "e7.1", Snapshots: 1, Bytes: bytes, Do: "delete the snapshot"}}}
		do := s.largestAdvice("") + c.holderAdvice()
		advised := strings.Contains(do, "delete the snapshot")
		if !strings.Contains(do, "is logs, with 7.0 GiB") || advised != helps || c.holdsLittle("e7.1") == helps {
			t.Errorf("a snapshot of %d bytes: %s", bytes, do)
		}
	}
}
