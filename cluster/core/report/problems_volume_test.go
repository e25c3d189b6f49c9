package report

import (
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// giveUp replaces disks with empty ones although e7.1 needs them.
func (w *scene) giveUp(disks ...raid.DiskID) {
	w.vol(1).GivenUp = disks
	w.stall(1)
}

// moveTo makes another node the owner of e7.1, and returns its report.
func (w *scene) moveTo(node raid.NodeID) *wire.VolumeReport {
	d := w.vol(1).Data
	d.Owner = node
	w.said(node).Volumes = []wire.VolumeReport{{Vol: 1, Epoch: d.Epoch}}
	return &w.said(node).Volumes[0]
}

func TestTheHealthOfAVolume(t *testing.T) {
	cutover := func(w *scene) {
		d := w.vol(1).Data
		d.Released, d.Active, w.Volumes[0].InCutover = d.Epoch, false, true
	}
	check(t, shown(lastVolume), []situation{
		{"served", unchanged, "owner_name:n1|health:healthy|tolerates:1|!forcing|!went_back|!limit|!growing|!copy_of"},
		{"released by its owner", func(w *scene) { w.vol(1).Data.Released = w.vol(1).Data.Epoch },
			"owner:0|health:down|forcing"},
		{"its owner has no lease", func(w *scene) { w.LeaseValid = false }, "health:down"},
		{"its owner is silent", func(w *scene) {
			w.moveTo(2)
			w.from(2).AtNs = 1
		}, "health:down"},
		{"in a cutover", cutover, "owner_name:n1|health:healthy"},
		{"its owner has died in a cutover", func(w *scene) {
			cutover(w)
			w.node(1).Held = false
		}, "owner:0|health:down"},
		{"too few disks to end a cutover", func(w *scene) {
			cutover(w)
			w.unplug(2, 3)
		}, "health:down"},
		{"another node has suspended it", func(w *scene) { w.moveTo(2).Suspended = "why" }, "health:suspended|forcing"},
		{"that report is from an earlier epoch", func(w *scene) {
			w.moveTo(2).Suspended = "why"
			w.vol(1).Data.Epoch++
		}, "health:healthy"},
		{"too few disks are in sync", func(w *scene) { w.stale(2, 3) }, "health:suspended"},
		{"forked", func(w *scene) { w.vol(1).Data.Fork.Disk = 1 }, "health:down|went_back:{disks:[2,3]"},
		{"lost", func(w *scene) { w.giveUp(2, 3) }, "health:lost|forcing"},
		{"degraded and full", func(w *scene) {
			w.stale(3)
			w.thin(1).Full = true
		}, "health:degraded|condition:full"},
		{"down and full", func(w *scene) {
			w.stall(1)
			w.thin(1).Full = true
		}, "health:down|!condition"},
		{"created to receive a snapshot", func(w *scene) {
			w.thin(1)
			w.vol(1).Pool.CopyOf = membership.UUID{0xAB}
		}, "copy_of:ab00"},
		{"thin", func(w *scene) { w.thin(1) }, "thin:true|extent_bytes:1073741824|written_bytes:1073741824|!copy_of"},
		{"rate limited", func(w *scene) { w.vol(1).Limit.IOPS, w.report(1).Throttle.Waiting = 100, 3 },
			"limit:{iops:100|waiting:3"},
		{"a config string with control characters", func(w *scene) { w.vol(1).Control.Config = []byte("a\x1bb\xff") },
			"config:a.b.,"},
		{"an exported snapshot with a client", func(w *scene) {
			w.vol(1).Exports = []membership.Export{{Slot: 9}}
			w.Volumes[0].Shown = [][]ClientStatus{{{Reads: 77}}}
		}, "address:e7.9|reads:77"},
	})
}

func TestDegradedVolumes(t *testing.T) {
	resync := []raid.ResyncStatus{{Disk: 3, Done: 1, Total: 4}}
	loses := func(w *scene, from raid.NodeID, to ...raid.NodeID) {
		for _, id := range to {
			w.said(from).Links = append(w.said(from).Links, wire.LinkReport{Node: id, Lost: 20})
		}
	}
	check(t, reported("volume"), []situation{
		{"resyncing", func(w *scene) { w.report(1).Resync = resync },
			"[volume-1]|1 of 4 MiB copied -> nothing|after 1h"},
		{"resyncing while the disk seems to be missing", func(w *scene) {
			w.report(1).Resync = resync
			w.unplug(3)
		}, "resyncs automatically"},
		{"its disk is missing", func(w *scene) { w.unplug(3) }, "[volume-1 from disk-3]|bring back|after 0s"},
		{"a node is down", func(w *scene) { w.kill(3) }, "[volume-1 from node-3]"},
		{"a slow disk in sync is not the cause", func(w *scene) { w.note(2).OthersUs = 100 }, "[volume-1]"},
		{"the disk holds another version", func(w *scene) {
			w.note(3).Unknown, w.note(3).OthersUs = []raid.VolumeID{1}, 100
		}, "[volume-1]|disk forget 3"},
		{"an unrelated disk holds another version", func(w *scene) { w.note(4).Unknown = []raid.VolumeID{1} },
			"!disk forget"},
		{"the owner does not reach the disk's node", func(w *scene) { w.cut(1, 3) }, "[volume-1 from apart-1-3]"},
		{"the disk's node loses packets", func(w *scene) { loses(w, 3, 1, 2) }, "[volume-1 from node-3-loss]"},
		{"packet loss does not affect a local disk", func(w *scene) {
			w.moveTo(3)
			loses(w, 3, 1, 2)
		}, "[volume-1]"},
		{"in the trash", func(w *scene) { w.vol(1).Trash = &membership.Trash{} }, "it is in the trash, and"},
	}, func(w *scene) { w.stale(3) })
}

func TestVolumesThatAreNotServed(t *testing.T) {
	const force = "clade volume force e7.1"
	unsure := func(w *scene) { w.vol(1).Data.Unsure = true }
	check(t, reported("volume"), []situation{
		{"between two owners", unchanged, "down [volume-1 urgent]|failover should end this|!force"},
		{"in the trash, it only degrades the cluster", func(w *scene) { w.vol(1).Trash = &membership.Trash{} },
			"degraded [volume-1 urgent]"},
		{"two disks are dead", func(w *scene) { w.unplug(2, 3) },
			"[volume-1 urgent from disk-2]|bring back disks 2 and 3|" + force + " (|!--old-data"},
		{"two disks have failed", func(w *scene) {
			w.disk(2).State, w.disk(3).State = membership.DiskFailed, membership.DiskFailed
		}, "bring back disks 2 and 3|" + force},
		{"one dead disk needs no force", func(w *scene) { w.unplug(3) }, "!force"},
		{"disks on nodes that are down may be intact", func(w *scene) {
			w.kill(2, 3)
			w.unplug(4)
		}, "[volume-1 urgent from node-2]|-> start the nodes that are down|!force"},
		{"nodes come before missing disks", func(w *scene) {
			w.kill(2)
			w.unplug(3)
		}, "-> start the nodes that are down"},
		{"nodes come before detached disks", func(w *scene) {
			w.kill(2)
			w.disk(3).State = membership.DiskDetached
		}, "-> start the nodes that are down"},
		{"the owner's reason matters only if all nodes are up", func(w *scene) {
			w.kill(2, 3)
			w.report(1).Suspended = "why"
		}, "-> start the nodes that are down"},
		{"a stale disk does not make a thick volume use old data", func(w *scene) {
			w.stale(3)
			w.unplug(2)
		}, force + " (|!--old-data"},
		{"a thin volume is rewound", func(w *scene) {
			w.thin(1)
			w.stale(3)
			w.unplug(2)
		}, force + " --old-data"},
		{"a thin volume has nothing to rewind to", func(w *scene) {
			w.thin(1)
			w.unplug(2, 3)
		}, force + " (|!--old-data"},
		{"a recovered thin volume is not rewound", func(w *scene) {
			w.thin(1)
			w.stale(3)
			w.unplug(2)
			unsure(w)
		}, force + " (|!--old-data|!newer writes"},
		{"only old data is left of a thin volume", func(w *scene) {
			w.thin(1)
			w.stale(3)
			w.unplug(1, 2)
		}, force + " --old-data"},
		{"two disks are detached", func(w *scene) {
			w.disk(2).State, w.disk(3).State = membership.DiskDetached, membership.DiskDetached
		}, "these are detached: disks 2 and 3.|disk attach|" + force},
		{"a disk was damaged after a recovery", unsure, "newer writes may be on disk N|" + force},
		{"after a recovery, nodes come first", func(w *scene) {
			unsure(w)
			w.kill(4)
		}, "!force"},
		{"a disk holds another version", func(w *scene) { w.note(2).Unknown = []raid.VolumeID{1} }, "disk forget 2"},
		{"the SAN is down", func(w *scene) { w.path(2).Carrier = false }, "[volume-1 urgent from node-2-san-0]"},
		{"lost", func(w *scene) {
			w.giveUp(2, 3)
			w.unplug(2)
		}, "down [volume-1 urgent]|LOST its data together with disks 2 and 3|" + force + "|volume delete e7.1"},
		{"nothing is left of a volume in the trash", func(w *scene) {
			w.giveUp(1, 2, 3)
			w.vol(1).Trash = &membership.Trash{}
		}, "LOST|delete --purge v1|!force"},
	}, func(w *scene) { w.stall(1) })
}

func TestForceIsAdvisedOnlyIfANamedRackMayBeDestroyed(t *testing.T) {
	down := func(racks string, leader raid.NodeID) func(*scene) {
		return func(w *scene) {
			w.racks(racks, 2, 1, 1, 2, 3)
			w.kill(2, 3)
			w.stall(1)
			w.Leader = leader
		}
	}
	check(t, reported("volume-1"), []situation{
		{"a whole rack is down", down("abbcd", 1), "volume force"},
		{"a part of a rack is down", down("abbbc", 1), "is not served|!volume force"},
		{"machines without a rack are down", down("a--bc", 1), "is not served|!volume force"},
		{"this node may be the one that is cut off", down("abbcd", 0), "is not served|!volume force"},
	})
}

func TestSuspendedVolumes(t *testing.T) {
	check(t, reported("volume"), []situation{
		{"two disks are missing", func(w *scene) { w.unplug(2, 3) },
			"down [volume-1 urgent from disk-2]|bring that disk back|volume force e7.1"},
		{"a dead SAN path is not the cause", func(w *scene) { w.path(2).Carrier = false }, "[volume-1 urgent]"},
		{"a disk reports damage", func(w *scene) { w.report(1).Suspended = "disk 2 " + raid.ReportsDamage },
			"put the current one back, then restart n1|disk detach DISK"},
		{"after an internal error", func(w *scene) { w.report(1).Halted = true }, "clade support"},
		{"forced, and resyncing", func(w *scene) { w.stale(2, 3) }, "nothing: it accepts writes again|!force"},
		{"forced, with too few disks to resync", func(w *scene) { w.fail(2, 3) },
			"[volume-1 urgent]|still needs: 1|disk replace"},
	}, func(w *scene) { w.report(1).Suspended = "too few disks" })
}

func TestUnreadableData(t *testing.T) {
	check(t, reported(), []situation{
		{"of a thick volume", func(w *scene) { w.report(1).Scrub.Lost = 2 },
			"[volume-1-lost]|16 KiB|the log names the blocks|!block map"},
		{"of a thin volume", func(w *scene) {
			w.thin(1)
			w.report(1).Scrub.Lost = 2
		}, "more is lost if|read the whole volume"},
		{"after a salvage", func(w *scene) { w.thin(1).LostBytes = 4096 }, "[volume-1-lost]|!more is lost if"},
		{"lost snapshots", func(w *scene) { w.thin(1).LostSnapshots = true },
			"[volume-1-lost-snapshots]|snapshot list|volume scrub"},
		{"until disks are back", func(w *scene) {
			w.report(1).Awaited = raid.AwaitedStatus{Blocks: 1, Disks: raid.DiskSet{2, 3}}
		}, "[volume-1-awaited urgent]|1 block cannot be read until disks 2 and 3 are back|replace DISK"},
	})
}

func TestWhatAGrowthWaitsFor(t *testing.T) {
	allocated := func(w *scene) { w.vol(1).Growth.Made = w.vol(1).Growth.Disks }
	refuses := func(w *scene, node raid.NodeID, id raid.VolumeID) {
		w.said(node).NoSpace = []wire.NoSpaceReport{{Vol: id, Why: "a disk is full"}}
	}
	check(t, shown(lastVolume), []situation{
		{"the allocation", unchanged, "growing:disks 1, 2 and 3 must allocate|allocated_bytes:4294967296|!growth_held"},
		{"a full disk", func(w *scene) { refuses(w, 2, 1) }, "growing:a disk is full,growth_held:true"},
		{"another volume is refused", func(w *scene) { refuses(w, 2, 9) }, "!growth_held"},
		{"a refusal of a dead node", func(w *scene) {
			refuses(w, 4, 1)
			w.kill(4)
		}, "!growth_held"},
		{"a missing disk", func(w *scene) { w.unplug(2) }, "disk 2 is missing, and must allocate|growth_held"},
		{"two missing disks", func(w *scene) { w.unplug(2, 3) }, "disk 2 is missing, and must allocate"},
		{"too few disks for the new part", func(w *scene) {
			allocated(w)
			w.unplug(2, 3)
		}, "the new part needs it|growth_held"},
		{"the owner, as parity covers a missing disk", func(w *scene) {
			allocated(w)
			w.unplug(3)
		}, "waits for the volume's owner|!growth_held"},
		{"a suspension", func(w *scene) {
			allocated(w)
			w.report(1).Suspended = "why"
		}, "no longer suspended|growth_held"},
		{"a resync", func(w *scene) {
			allocated(w)
			w.report(1).Resync = []raid.ResyncStatus{{Disk: 3}}
		}, "until disk 3 is resynced|!growth_held"},
	}, func(w *scene) {
		w.cluster.Must(1, &membership.Grow{Vol: 1, SizeBytes: 4 * gib, Disks: raid.DiskSet{1, 2, 3}})
	})
}
