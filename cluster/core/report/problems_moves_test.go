package report

import (
	"fmt"
	"slices"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// migrate starts to copy the first shard of e7.1 on disk 3 to disk 4.
func (w *scene) migrate(why membership.MoveReason) {
	v := w.vol(1)
	position := slices.IndexFunc(v.Data.Extents[0].Shards, func(p raid.Placement) bool { return p.Disk == 3 })
	v.Data.Dests = []raid.DestShard{{Position: position, Placement: raid.Placement{Disk: 4, Gen: 2}}}
	v.MovesFor = why
}

func (w *scene) evacuate(id raid.DiskID) {
	w.disk(id).Evacuating, w.disk(id).EvacuationMiB = true, w.State.UsedMiB(id)
}

// evacuating starts the evacuation of disk 3.
func evacuating(w *scene) {
	w.evacuate(3)
	w.migrate(membership.MoveEvacuate)
}

// movesText reads the migrations, each after its reason and its volumes, and then the listing.
func movesText(w *scene) (text string) {
	s := fullStatus(w.View)
	for _, m := range s.Moves {
		text += fmt.Sprintf("%s %v: %s.\n", m.Reason, m.Volumes, m.Text())
	}
	return text + listing(s, "move", "empty", "retired", "heal-room")
}

func TestWhatARunningMigrationWaitsFor(t *testing.T) {
	planned := func(w *scene) {
		v := w.vol(1)
		v.Planned, v.Data.Dests = &membership.Migration{Shards: v.Data.Dests, Why: v.MovesFor}, nil
	}
	refuse := func(w *scene, node raid.NodeID) { w.said(node).NoSpace = []wire.NoSpaceReport{{Vol: 1, Why: "full"}} }
	check(t, movesText, []situation{
		{"nothing", unchanged,
			"^empty [e7.1]: moving disk 3 to other disks: 0 of 1024 MiB|keep their redundancy.\nhealthy []"},
		{"its owner reports progress", func(w *scene) { w.report(1).Move.Full = 100 }, "100 of 1024 MiB"},
		{"that progress is of an earlier migration", func(w *scene) {
			planned(w)
			w.report(1).Move.Full, w.from(2).Said = 100, nil
		}, ": 0 of 1024 MiB"},
		{"its destination", func(w *scene) { w.unplug(4) }, "waiting: destination disk 4 is missing.\n|[]"},
		{"space on its destination", func(w *scene) {
			planned(w)
			refuse(w, 4)
		}, "waiting: full"},
		{"a refusal after the allocation", func(w *scene) { refuse(w, 4) }, "!waiting"},
		{"a refusal of a dead node", func(w *scene) {
			planned(w)
			refuse(w, 2)
			w.from(2).AtNs = 1
		}, "!waiting"},
		{"a suspension", func(w *scene) { w.report(1).Suspended = "why" }, "waiting: volume v1 is suspended"},
		{"a resync", func(w *scene) { w.report(1).Resync = []raid.ResyncStatus{{Disk: 2}} },
			"disk 2 is resynced first"},
		{"an operator", func(w *scene) { w.report(1).Move.Unreadable = 1 }, "[move-empty-3-n3]|evacuate 3 --undo"},
		{"an operator, although it is paused", func(w *scene) {
			w.report(1).Move.Unreadable, w.State.Moving.Stopped = 1, true
		}, "no disk can read|[moves-stopped choice]"},
		{"a pause", func(w *scene) { w.State.Moving.Stopped = true }, "are paused|[moves-stopped choice]"},
		{"a pause, with the source lost", func(w *scene) {
			w.State.Moving.Stopped = true
			w.kill(3)
		}, "[moves-stopped]"},
		{"no pause, with the source lost", func(w *scene) { w.kill(3) }, "[]"},
		{"a pause after everything is copied", func(w *scene) {
			w.State.Moving.Stopped = true
			d := w.vol(1).Data
			d.Extents, d.Copied = d.Extents[:1], d.DestRegions()
		}, "1024 of 1024 MiB; all"},
		{"another migration waits for it", func(w *scene) {
			w.serve(1, 0, 2)
			w.vol(2).Choice = membership.Choice{Disks: raid.DiskSet{1}, Moves: true}
		}, "e7.2 to disk 1: 0 of 2048 MiB; waiting: other migrations go first"},
		{"one running volume is enough", func(w *scene) {
			w.disk(3).Evacuating = false
			w.another()
			w.evacuate(3)
			w.vol(2).Data.Dests, w.vol(2).MovesFor = w.vol(1).Data.Dests, membership.MoveEvacuate
			w.vol(2).Data.Extents, w.report(2).Suspended = w.vol(1).Data.Extents, "why"
		}, "empty [e7.1 e7.2]|!waiting"},
	}, evacuating)
}

func TestMigrationsAreListedByTheirReason(t *testing.T) {
	retire := func(w *scene, id raid.NodeID) { w.node(id).Retires, w.node(id).Draining = true, true }
	parity := func(w *scene) {
		w.racks("----", 2, 2)
		w.stale(4)
		w.vol(1).Choice = membership.Choice{Parity: 2, For: raid.DiskSet{4}, ParityMiB: 1024}
	}
	check(t, movesText, []situation{
		{"none", unchanged, "^healthy []"},
		{"this node was removed", func(w *scene) {
			w.evacuate(3)
			w.Self, w.State.NextNode = 5, 6
		}, "^down []"},
		{"an evacuation has no destination", func(w *scene) {
			w.evacuate(3)
			w.fail(4)
		}, "[move-empty-3-n3]|is blocked"},
		{"a destination is being resynced", func(w *scene) {
			w.evacuate(3)
			w.vol(1).Data.Members = append(w.vol(1).Data.Members, raid.Member{Disk: 4})
		}, "disk 4 has to be in sync first"},
		{"a rebuild", func(w *scene) {
			w.fail(3)
			w.disk(3).Rebuilding, w.disk(3).Replacement = true, 4
		}, "^heal [e7.1]: moving lost disk 3 to other disks|!redundancy|[]"},
		{"a rebuild whose disk has returned", func(w *scene) { w.migrate(membership.MoveLost) }, "^heal|!redundancy"},
		{"such a rebuild is paused", func(w *scene) {
			w.migrate(membership.MoveLost)
			w.State.Moving.Stopped = true
		}, "[moves-stopped]"},
		{"a rebuild that became an evacuation", func(w *scene) {
			w.migrate(membership.MoveLost)
			w.evacuate(3)
		}, "^empty"},
		{"an evacuation that was cancelled", func(w *scene) { w.migrate(membership.MoveEvacuate) }, "^empty"},
		{"a node with data retires", func(w *scene) { retire(w, 3) },
			"^retire [e7.1]: moving node n3 to other nodes|!waiting|!disk 3"},
		{"its data has no destination", func(w *scene) {
			retire(w, 3)
			w.fail(4)
		}, "node retire n3 --undo"},
		{"an empty node retires", func(w *scene) { retire(w, 4) }, "^retire []|hands off its volumes"},
		{"another node is about to leave, and does not vote", func(w *scene) {
			retire(w, 4)
			w.node(4).Leaving = true
			w.kill(2, 3)
		}, "hands off its volumes|!move-retire"},
		{"a retiring node's vote is needed", func(w *scene) {
			retire(w, 4)
			w.node(4).Leaving, w.State.Voters.Cur = true, []raid.NodeID{4}
		}, "[move-retire-0-n4]|!--undo"},
		{"this node retires, and has yet to leave", func(w *scene) {
			retire(w, 4)
			w.Self, w.State.Voters.Cur = 4, []raid.NodeID{4}
		}, "^retire|hands off its volumes"},
		{"a node is removed without a retirement", func(w *scene) {
			w.node(4).Leaving, w.State.Voters.Cur = true, []raid.NodeID{4}
		}, "!retire"},
		{"an evacuation that has ended", func(w *scene) { w.evacuate(4) }, "^healthy [empty-4 info]"},
		{"an evacuated disk is still to be removed", func(w *scene) {
			w.disk(4).Evacuating, w.disk(4).Removes = true, true
		}, "^empty []"},
		{"orphaned data", func(w *scene) { w.disk(4).OrphanedMiB = 5 }, "^healthy []"},
		{"orphaned data blocks an evacuation", func(w *scene) { w.disk(4).OrphanedMiB, w.disk(4).Evacuating = 5, true },
			"[move-empty-4-n4]|disk forget 4"},
		{"to chosen disks that it has", func(w *scene) {
			w.vol(1).Choice = membership.Choice{Disks: raid.DiskSet{1, 2, 3}, Moves: true, MiB: 3 << 20}
		}, "^volume []: moving e7.1 to disks 1, 2 and 3: 3.0 of 3.0 TiB"},
		{"to a class", func(w *scene) {
			w.vol(1).Choice = membership.Choice{Disks: raid.DiskSet{1, 2, 4}, Moves: true, ToClass: true, MiB: 1024}
			w.vol(1).Choice.Class.Name = "hdd"
			w.migrate(membership.MoveChosen)
		}, "e7.1 to class hdd: 0 of 1024 MiB"},
		{"apart", func(w *scene) {
			w.migrate(membership.MoveSeparate)
			w.report(1).Move.Full = 24
		}, "shards that share a machine: 24 of 512 MiB"},
		{"apart, with racks", func(w *scene) {
			w.cluster.SetRacks("abcd")
			w.migrate(membership.MoveSeparate)
		}, "share a rack or a machine"},
		{"rebalancing", func(w *scene) {
			w.migrate(membership.MoveRebalance)
			w.State.Moving.RebalancedMiB = 2048
		}, "^spread [e7.1]: moving data to emptier disks: 1536 of 2048 MiB"},
		{"parity is planned", func(w *scene) {
			w.vol(1).Choice = membership.Choice{Parity: 2, For: raid.DiskSet{4}, ParityMiB: 1024}
			w.State.Moving.Stopped = true
		}, "^parity [e7.1]: moving e7.1 to layout 2+2: 0 of 1024 MiB; waiting: all migrations are paused"},
		{"parity is being computed, which no pause stops", func(w *scene) {
			parity(w)
			w.State.Moving.Stopped = true
			w.report(1).Resync = []raid.ResyncStatus{{Disk: 3, Total: 9}, {Disk: 4, Done: 24, Total: 1024}}
		}, "2+2: 24 of 1024 MiB, about"},
		{"its resync is still scanning", func(w *scene) {
			parity(w)
			w.report(1).Resync = []raid.ResyncStatus{{Disk: 4, Scanning: true}}
		}, "2+2: 0 of 1024 MiB, about"},
		{"its disk is missing", func(w *scene) {
			parity(w)
			w.unplug(4)
		}, "disk 4, which gets the new parity, cannot be used"},
		{"a layout change yields to a rebuild", func(w *scene) {
			w.fail(3)
			w.disk(3).Rebuilding, w.vol(1).Choice.Layout = true, raid.Layout{K: 1, M: 1}
		}, "the rebuild of a lost disk has priority"},
		{"a new layout", func(w *scene) { w.vol(1).Choice.Layout = raid.Layout{K: 1, M: 1} },
			"^layout [e7.1]|as redundant as before"},
		{"a layout change needs the disk that is being evacuated", func(w *scene) {
			w.vol(1).Choice.Layout = raid.Layout{K: 3, M: 1}
			w.evacuate(3)
		}, "[move-layout-0-e7.1]|migrate e7.1 --undo"},
	})
}

func TestWhenRebalancingStarts(t *testing.T) {
	check(t, movesText, []situation{
		{"after a pause", unchanged, "half an hour"},
		{"on request", func(w *scene) { w.State.Moving.Now = true }, "^spread|!waiting"},
		{"it continues", func(w *scene) { w.State.Moving.RebalancedMiB = 1024 }, "^spread|: 1024 of|!waiting"},
		{"after a resync", func(w *scene) { w.stale(3) }, "must have all their disks"},
	}, func(w *scene) {
		for range 7 {
			w.another()
		}
		w.State.Moving = membership.Moving{Rebalance: true}
	})
}

// An operator pulls out what status calls empty.
func TestWhichDisksAndNodesMayBeTakenAway(t *testing.T) {
	gone := func(g membership.Gone) func(*scene) {
		return func(w *scene) { w.State.Moving.Gone = []membership.Gone{g} }
	}
	check(t, reportedWithMoves("empty", "retired", "disk"), []situation{
		{"an evacuated disk", func(w *scene) { w.evacuate(4) }, "[empty-4 info]|can be pulled out"},
		{"not while it holds shards", func(w *scene) { w.evacuate(3) }, "[]"},
		{"not while it holds orphaned data", func(w *scene) { w.disk(4).Evacuating, w.disk(4).OrphanedMiB = true, 5 },
			"[move-empty-4-n4]"},
		{"not before the cluster has removed it", func(w *scene) {
			w.disk(4).Evacuating, w.disk(4).Removes = true, true
		},
			"[]"},
		{"a rebuilt disk", func(w *scene) {
			w.fail(4)
			w.disk(4).Rebuilding = true
		}, "[disk-4]|shards have moved"},
		{"a disk that never had shards", func(w *scene) { w.fail(4) }, "[disk-4]|!shards have moved"},
		{"a rebuilt disk that has returned", func(w *scene) { w.disk(4).Rebuilding = true }, "[]"},
		{"a replaced disk", gone(membership.Gone{Disk: 9, Node: "n2", Label: "/dev/old"}), "[empty-9 info]"},
		{"not if another disk has its name now", gone(membership.Gone{Disk: 9, Node: "n2", Label: "/dev/disk0"}), "[]"},
		{"unless that is on another node", func(w *scene) {
			w.addDisk(1)
			gone(membership.Gone{Disk: 9, Node: "n2", Label: "/dev/new"})(w)
		}, "[empty-9 info]"},
		{"a disk of a node that has left", gone(membership.Gone{Disk: 9, Node: "n9"}), "[]"},
		{"a retired node", gone(membership.Gone{Node: "n9"}), "[retired-n9 info]|can be switched off"},
		{"not if its name is in use again", gone(membership.Gone{Node: "n2", Shared: true}), "[]"},
	})
}

func TestTooLittleSpaceForARebuild(t *testing.T) {
	check(t, reportedWithMoves("heal-room"), []situation{
		{"the others cannot take the largest disk's data", unchanged, "[heal-room choice]|disk 2 if it fails"},
		{"they can", func(w *scene) { w.disk(4).CapacityMiB = 1024 }, "[]"},
		{"rebalancing is off", func(w *scene) { w.State.Moving.Rebalance = false }, "[]"},
		{"a disk has failed", func(w *scene) { w.fail(5) }, "[]"},
		{"a disk is being evacuated", func(w *scene) { w.evacuate(5) }, "[]"},
		{"the layout needs all disks anyway", func(w *scene) {
			w.racks("---", 2, 1)
			w.fill()
			w.State.Moving.Rebalance = true
		}, "[]"},
		{"nothing could be rebuilt without parity", func(w *scene) {
			w.racks("---", 1, 0)
			w.fill()
			w.State.Moving.Rebalance = true
		}, "[]"},
	}, func(w *scene) {
		w.addDisk(4)
		w.fill()
		w.disk(2).CapacityMiB++
		w.State.Moving.Rebalance = true
	})
}

func TestTheSpeedOfAMigrationIsThatOfTheLastMinute(t *testing.T) {
	w, watch := newScene(t), &MoveWatch{}
	evacuating(w)
	for _, step := range []struct {
		name      string
		seconds   int64
		copiedMiB uint32
		suspended string
		want      float64
	}{
		{"at its start", 0, 0, "", 0},
		{"too early to tell", 1, 10, "", 0},
		{"fast", 29, 300, "", 10},
		{"slower", 30, 330, "", 1},
		{"it begins again after a failover", 10, 100, "", 0},
		{"measured from there", 10, 150, "", 5},
		{"while it waits", 10, 150, "why", 0},
		{"without progress", 10, 150, "", 0},
	} {
		w.wait(step.seconds * 1e9)
		w.vol(1).Data.Copied, w.report(1).Suspended = step.copiedMiB, step.suspended
		s := Judge(w.View)
		if watch.Add(w.View, s); s.Moves[0].MiBPerSecond != step.want || s.Moves[0].LeftNs <= 0 {
			t.Errorf("%s: %+v, want %v MiB/s", step.name, s.Moves[0], step.want)
		}
	}
}

func TestTheProgressOfALayoutChange(t *testing.T) {
	copied := func(w *scene) { w.vol(1).Data.Copied = w.vol(1).Data.DestRegions() }
	check(t, movesText, []situation{
		{"its owner reports progress", func(w *scene) { w.report(1).Move.Full = 100 }, "1+1: 200 of 4096 MiB, about"},
		{"a growth does not delay the copy", func(w *scene) { w.vol(1).Growth = &membership.Growth{} }, "!waiting"},
		{"everything is copied", copied, "4096 of 4096 MiB; as redundant"},
		{"a growth delays the cutover", func(w *scene) {
			copied(w)
			w.vol(1).Growth = &membership.Growth{}
		}, "v1 grows first"},
		{"a suspension comes before a growth", func(w *scene) {
			copied(w)
			w.vol(1).Growth, w.report(1).Suspended = &membership.Growth{}, "why"
		}, "v1 is suspended"},
	}, func(w *scene) {
		v := w.vol(1)
		v.Choice.Layout, v.MovesFor = raid.Layout{K: 1, M: 1}, membership.MoveLayout
		v.Data.Recoding.Layout = v.Choice.Layout
		for i, extent := range v.Data.Extents {
			for position := range 2 {
				v.Data.Dests = append(v.Data.Dests, raid.DestShard{Extent: uint32(i), Position: position,
					Placement: raid.Placement{Disk: raid.DiskID(position + 1), Gen: 2}, Regions: 2 * extent.Regions})
			}
		}
	})
}
