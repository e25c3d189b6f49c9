package report

import (
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

func TestDisksThatCannotBeUsed(t *testing.T) {
	check(t, reported(), []situation{
		{"a disk with data is missing", func(w *scene) { w.unplug(3) },
			"[disk-3]|on node n3) is missing ->|disk attach 3|disk replace 3 PATH"},
		{"an empty disk is missing", func(w *scene) { w.unplug(4) }, "[disk-4]|disk remove 4"},
		{"a disk has failed", func(w *scene) { w.fail(3) }, "[disk-3, volume-1 from disk-3]|has failed ->"},
		{"its node has a spare", func(w *scene) {
			w.addDisk(3)
			w.fail(3)
		}, "disk evacuate 3|!disk replace"},
		{"the spare is too small", func(w *scene) {
			w.disk(4).CapacityMiB = 100
			w.fail(3)
		}, "spare-3 info|spare disk 4 cannot replace disk 3"},
		{"another node knows why", func(w *scene) {
			w.fail(4)
			w.note(4).Err, w.note(4).Do = "EIO", "reseat it"
		}, "[disk-4]|has failed: EIO -> on node n4: reseat it"},
		{"this node knows why", func(w *scene) {
			w.unplug(1)
			w.note(1).Err, w.note(1).Do = "EIO", "reseat it"
		}, "[disk-1]|is missing: EIO -> reseat it"},
		{"its node knows no reason", func(w *scene) {
			w.unplug(3)
			w.note(3).Path = "/dev/sdx"
		}, "is missing -> connect it again"},
		{"an error of a disk that works again", func(w *scene) { w.note(3).Err = "EIO" }, "[]"},
		{"a disk with data is detached", func(w *scene) {
			w.disk(3).State, w.note(3).OthersUs = membership.DiskDetached, 100
			w.disk(3).Repairs = membership.Repairs{Blocks: 1, Places: 1}
		}, "[disk-3]|is detached|disk replace 3|!disk remove"},
		{"an empty disk is detached", func(w *scene) { w.disk(4).State = membership.DiskDetached },
			"[disk-4]|is detached|disk remove 4"},
		{"its node has left", func(w *scene) { w.disk(4).State, w.disk(4).Node = membership.DiskDetached, 9 },
			"of a node that has left"},
		{"the drive is named by its serial number", func(w *scene) {
			w.unplug(3)
			w.disk(3).Hardware.Serial = "S123"
		}, "on node n3, serial number S123)"},
		{"another disk has its name now", func(w *scene) {
			w.addDisk(3)
			w.unplug(3)
			w.note(5).Path = w.disk(3).Label
		}, "disk 3 (formerly /dev/disk0"},
		{"this node has not sent a heartbeat yet", func(w *scene) {
			w.unplug(1)
			w.from(1).Said = nil
		}, "n1 is starting, and has not opened disk 1"},
		{"several disks with data", func(w *scene) {
			w.addDisk(3)
			w.unplug(3, 5)
		}, "[disk-3 from node-3-disks, disk-5 from node-3-disks, node-3-disks]|2 of the 2 disks|replace each"},
		{"several disks beside a spare", func(w *scene) {
			w.addDisk(3)
			w.addDisk(3)
			w.fail(3, 5)
			w.note(5).Path = "/dev/sdc"
		}, "node-3-disks|2 of the 3 disks|rebuild each"},
		{"several empty disks", func(w *scene) {
			w.addDisk(4)
			w.unplug(4, 5)
		}, "node-4-disks|remove each"},
		{"orphaned data", func(w *scene) { w.note(4).Unknown = []raid.VolumeID{1, 8} },
			"[unknown-4 notice]|another version of volume v1 and of 1 volume that|disk forget 4"},
		{"orphaned data of deleted volumes", func(w *scene) { w.note(4).Unknown = []raid.VolumeID{8, 9} },
			"data of 2 volumes that"},
	})
}

func TestSlowDisks(t *testing.T) {
	slow := func(w *scene, nowUs uint32) { w.note(3).NowUs, w.note(3).OthersUs = nowUs, 500 }
	check(t, reported(), []situation{
		{"still in use", func(w *scene) { slow(w, 50_000) }, "[disk-3]|takes 50 ms, but 0.50 ms|still wait for it"},
		{"not measured again yet", func(w *scene) { slow(w, 0) }, "[disk-3]|is slow"},
		{"left out", func(w *scene) {
			slow(w, 50_000)
			w.note(3).LeftOut, w.disk(3).Evacuating = true, true
		}, "[disk-3]|Volumes do not use it now|wait until it is empty"},
		{"fast again", func(w *scene) { slow(w, 600) }, "[disk-3 info]|as fast as the others"},
		{"fast again, but not resynced", func(w *scene) {
			slow(w, 600)
			w.stale(3)
		}, "[disk-3, volume-1 from disk-3]|as fast as the others"},
		{"a few stalls", func(w *scene) { w.note(3).Stalls, w.note(3).Stalled = 2, true },
			"[disk-3-stalled info]|2 stalls|if it reaches 5"},
		{"many stalls", func(w *scene) { w.note(3).Stalls = 5 }, "[disk-3-stalls notice]|should be replaced"},
		{"dropped after a stall", func(w *scene) {
			w.note(3).Stalls, w.note(3).Stalled = 1, true
			w.stale(3)
		}, "[disk-3, volume-1 from disk-3]|because of the last stall"},
		{"stale long after a stall", func(w *scene) {
			w.note(3).Stalls = 1
			w.stale(3)
		}, "[disk-3-stalled info, volume-1]"},
		{"a lasting stall is one problem", func(w *scene) {
			slow(w, 50_000)
			w.note(3).Stalls, w.note(3).Stalled = 1, true
			w.stale(3)
		}, "[disk-3, disk-3-stalled info, volume-1 from disk-3]|is slow"},
	})
}

func TestDoubtfulDrives(t *testing.T) {
	rotating := func(w *scene, writeUs uint32, guessed bool) {
		w.disk(3).Hardware.Detected = membership.Detection{Class: membership.ClassHDD, Guessed: guessed}
		w.note(3).NowUs = writeUs
	}
	failing := &wire.Smart{Failing: true}
	enlarged := &wire.DiskSpace{UnusedMiB: 1024}
	check(t, reported("disk", "smart"), []situation{
		{"a hard disk is too fast to flush", func(w *scene) { rotating(w, 200, false) },
			"[disk-3-flushes info]|0.20 ms"},
		{"a hard disk takes its time", func(w *scene) { rotating(w, 8000, false) }, "[]"},
		{"a hard disk was not measured", func(w *scene) { rotating(w, 0, false) }, "[]"},
		{"a virtual disk is fast", func(w *scene) { rotating(w, 200, true) }, "[]"},
		{"an SSD is fast", func(w *scene) { w.note(3).NowUs = 200 }, "[]"},
		{"its node doubts its flushes", func(w *scene) {
			rotating(w, 200, false)
			w.note(3).FlushDoubt = "cache=unsafe"
		}, "ignores flushes|cache=unsafe"},
		{"it predicts its failure", func(w *scene) { w.note(3).Smart = failing },
			"[disk-3-smart]|migrate its data while it still works"},
		{"an empty disk predicts its failure", func(w *scene) { w.note(4).Smart = failing }, "disk remove 4"},
		{"it is being evacuated already", func(w *scene) { w.note(3).Smart, w.disk(3).Evacuating = failing, true },
			"wait until it is empty"},
		{"worn out", func(w *scene) { w.note(3).Smart = &wire.Smart{WearPercent: new(90)} },
			"[disk-3-worn notice]|90%"},
		{"a little worn", func(w *scene) {
			w.note(3).Smart, w.disk(3).Hardware.Serial = &wire.Smart{WearPercent: new(89)}, "S123"
		}, "[]"},
		{"not monitored", func(w *scene) { w.disk(3).Hardware.Serial = "S123" }, "[smart-missing choice]|of disk 3"},
		{"a missing disk has only that problem", func(w *scene) {
			*w.note(3) = wire.DiskNote{Disk: 3, Stalls: 9, FlushDoubt: "why", Smart: failing, Space: enlarged}
			w.unplug(3)
		}, "[disk-3]"},
		{"enlarged", func(w *scene) { w.note(3).Space = enlarged }, "[disk-3-enlarged info]|by 1.0 GiB|disk detach 3"},
		{"an enlarged disk that a volume needs must not be detached", func(w *scene) {
			w.note(3).Space = enlarged
			w.stale(2)
		}, "[disk-3-enlarged info]|!disk detach"},
		{"enlarged, but being evacuated", func(w *scene) { w.note(3).Space, w.disk(3).Evacuating = enlarged, true },
			"[]"},
		{"not enlarged", func(w *scene) { w.note(3).Space = &wire.DiskSpace{WrittenMiB: 5} }, "[]"},
	})
}

func TestTheStatusOfADisk(t *testing.T) {
	check(t, shown(func(s *Status) any { return s.Disks[2] }), []situation{
		{"any volume could continue without it", unchanged, "state:ok|!needed_by|!written_mib"},
		{"a degraded volume needs it", func(w *scene) { w.stale(2) }, "needed_by:[e7.1]"},
		{"a volume does not need its stale disk", func(w *scene) { w.stale(3) }, "!needed_by"},
		{"a volume without parity needs it", func(w *scene) { w.serve(1, 0, 3) }, "needed_by:[e7.2]"},
		{"a degraded volume has parity left", func(w *scene) {
			w.racks("----", 2, 2)
			w.stale(2)
		}, "!needed_by"},
		{"a clone needs the disks of its parent", func(w *scene) {
			w.serve(1, 1, 1, 4)
			w.vol(2).Origin = &membership.Origin{Parent: 1}
			w.stale(2)
		}, "needed_by:[e7.1,e7.2]"},
		{"its node reports its path and usage", func(w *scene) {
			w.note(3).Path, w.note(3).Space = "/dev/sdx", &wire.DiskSpace{WrittenMiB: 5}
		}, "label:/dev/sdx|written_mib:5"},
		{"its node reports no path", func(w *scene) { w.note(3).Stalls = 1 }, "label:/dev/disk0|stalls:1"},
		{"a dead node's disk keeps only its last path", func(w *scene) {
			w.note(3).Path, w.note(3).Stalls = "/dev/sdx", 1
			w.kill(3)
		}, "state:unreachable|label:/dev/sdx|!stalls"},
		{"its node has just started", func(w *scene) { w.from(3).TermNs = w.NowNs }, "state:ok|!opening"},
	})
}
