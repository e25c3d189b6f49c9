package core

import (
	"math"
	"slices"
	"testing"

	"clade/cluster/core/front"
	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// How many blocks leave a pool of 2 MiB half full, in urgent need of a part, and nearly full.
const halfFull, urgent, nearlyFull = 280, 400, 460

// smallPool returns the owner of a thin volume whose pool has 2 MiB, on disks that are full.
func smallPool(t *testing.T) *rig {
	r := following(t)
	r.setWall()
	r.freeSpace(1)
	r.serveAt(r.create(thinly), 1)
	return r
}

func (r *rig) freeSpace(mib uint64) {
	s := r.n.State()
	for i := range s.Disks {
		s.Disks[i].CapacityMiB = s.UsedMiB(s.Disks[i].ID) + mib
	}
}

// fill writes the first blocks of volume 1.
func (r *rig) fill(blocks uint64) {
	var frames []front.SANFrame
	for block := range blocks {
		frames = append(frames, front.SANFrame{RxNs: r.now, Data: r.hostWrite(block)})
	}
	for burst := range slices.Chunk(frames, 10) {
		r.n.Frames(r.now, burst)
		r.pass(ms)
	}
	r.pass(100 * ms)
}

func TestWhenAPoolGrows(t *testing.T) {
	for name, c := range map[string]struct {
		blocks uint64
		others poolGrowth
		plans  int
	}{
		"it is empty":                        {0, poolGrowth{}, 0},
		"it is half full":                    {halfFull, poolGrowth{}, 1},
		"copies have to leave the space":     {halfFull, poolGrowth{reservedMiB: 1000}, 1},
		"another volume is short":            {halfFull, poolGrowth{othersShort: true}, 0},
		"it is nearly full, like that other": {nearlyFull, poolGrowth{othersShort: true}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			r := smallPool(t)
			r.fill(c.blocks)
			v := r.n.vols.of(1)
			r.expect("it is short on full disks", v.Map.Short(), c.blocks == nearlyFull)
			r.freeSpace(100)
			r.stalled, v.pool = true, c.others
			r.forget()
			v.Wake()
			for _, ns := range []int64{ms, poolAgainNs / 2} {
				r.pass(ns)
				r.expect("plans", len(proposals[*membership.GrowPool](r)), c.plans)
			}
			r.expect("it is short on disks with space", v.Map.Short(), false)
		})
	}
}

func growingOntoAMissingDisk(v *membership.Volume) {
	extents := []raid.Extent{{Regions: 1, Shards: []raid.Placement{{Disk: 2}, {Disk: 3}, {Disk: 9}}}}
	v.Growth = &membership.Growth{SizeBytes: 16 << 20, Gen: 99, Extents: extents, Disks: raid.DiskSet{2, 3, 9}}
}

func TestAnOperatorsGrowthThatHangsGivesWayOnlyToAnUrgentPart(t *testing.T) {
	for name, c := range map[string]struct {
		blocks, freeMiB uint64
		cancellations   int
	}{
		"the pool has enough space": {0, 100, 0},
		"the pool can wait":         {halfFull, 100, 0},
		"the pool cannot wait":      {urgent, 100, 1},
		"the disks are full":        {urgent, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			r := smallPool(t)
			r.fill(c.blocks)
			r.stalled = true
			r.edit(1, growingOntoAMissingDisk)
			r.n.State().Disks = append(r.n.State().Disks, membership.Disk{ID: 9, State: membership.DiskFailed})
			r.freeSpace(c.freeMiB)
			r.forget()
			r.pass(partWaitNs + poolAgainNs/2)
			r.expect("cancellations", r.logged("its growth is cancelled"), c.cancellations)
			r.expect("plans", len(proposals[*membership.GrowPool](r)), c.cancellations)
			r.expect("it would interrupt a resync to grow", r.n.vols.of(1).poolTurns(true), false)
		})
	}
}

func TestOnlyAnUrgentPartInterruptsAResync(t *testing.T) {
	r := smallPool(t)
	v := r.n.vols.of(1)
	r.fill(halfFull)
	r.expect("for a half full pool", v.poolTurns(true), false)
	r.fill(urgent)
	r.expect("for an urgent part", v.poolTurns(true), true)
	r.expect("for one that is not ready", v.poolTurns(false), false)
	r.stalled = true
	v.Owner.Release(r.now)
	r.expect("during a release", v.poolTurns(true), false)
}

func (r *rig) takeScheduledSnapshot() {
	q := aboutSnapshots(1, wire.SnapshotSchedule)
	q.Snapshot.Schedule = &wire.Schedule{Hourly: 2, Delete: true}
	r.ask(q)
	r.pass(400 * ms)
}

// replication executes requests about the link of volume 1, and returns the last view.
func (r *rig) replication(requests ...replication.Request) (view replication.View) {
	r.t.Helper()
	owner := func(request replication.Request) (replication.Reply, error) {
		request.Nonce, request.IntervalMs = replication.ID{1, byte(r.serial)}, 10_000
		q := aboutSnapshots(1, wire.SnapshotReplicate)
		q.Snapshot.Replication = &request
		call := r.ask(q)
		r.pass(100 * ms)
		r.expectReply(call, succeeds)
		reply := *r.replies[call].Snapshots.Replication
		view = reply.View
		return reply, nil
	}
	for _, request := range requests {
		request.Link = testLink
		if _, err := replication.Command(owner, request); err != nil {
			r.t.Fatal(err)
		}
	}
	return view
}

func startingAs(role replication.Role) replication.Request {
	return replication.Request{Op: replication.OpStart, Role: role, Keep: replication.Retention{Hourly: 1}}
}

func (r *rig) takeRecoveryPoint() {
	q := aboutSnapshots(1, wire.SnapshotSchedule)
	q.Snapshot.Schedule = &wire.Schedule{Delete: true}
	r.ask(q)
	r.replication(startingAs(replication.Primary), replication.Request{Op: replication.OpSync})
}

func TestWhenAFullVolumeDeletesItsOwnSnapshots(t *testing.T) {
	scheduled, point := (*rig).takeScheduledSnapshot, (*rig).takeRecoveryPoint
	for name, c := range map[string]struct {
		take                    func(*rig)
		offer                   wire.ReclaimStep
		stalled, growing, frees bool
		deletes                 bool
	}{
		"a snapshot, before that of another volume": {take: scheduled, offer: wire.ReclaimSnapshot, deletes: true},
		"no snapshot while space is unused":         {take: scheduled, offer: wire.ReclaimUnused},
		"a snapshot, if that takes too long": {take: scheduled, offer: wire.ReclaimUnused, stalled: true,
			deletes: true},
		"a point, if nothing else is left":     {take: point, deletes: true},
		"no point while others have snapshots": {take: point, offer: wire.ReclaimSnapshot},
		"a point, if they take too long": {take: point, offer: wire.ReclaimSnapshot, stalled: true,
			deletes: true},
		"no point while a deletion frees space":    {take: point, frees: true},
		"no point while a growth waits for a disk": {take: point, growing: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := smallPool(t)
			r.n.reclaim.dueNs = math.MaxInt64 // the test takes the steps
			r.fill(halfFull)
			c.take(r)
			r.fill(halfFull)
			if c.growing {
				r.edit(1, growingOntoAMissingDisk)
			}
			nowNs := r.now
			if c.stalled {
				nowNs += 60 * second
			}
			v, deleted := r.n.vols.of(1), false
			other := poolView{conf: &membership.Volume{Data: &raid.Volume{ID: 2}}, PoolReport: offering(c.offer, 0)}
			for range 3 { // the first counts what a deletion would free
				if c.frees {
					v.Space = &wire.PoolReport{Relieves: true}
				}
				v.pool.relieve(nowNs, v.Volume, []poolView{other}, func(string) { deleted = true })
				r.pass(50 * ms)
			}
			r.expect("it deletes", deleted, c.deletes)
		})
	}
}

func TestARequestAboutSnapshotsIsExecutedSoonAfterATakeover(t *testing.T) {
	r := following(t)
	r.stalled = true
	r.must(r.takeover(r.create(), 1))
	call := r.ask(aboutSnapshots(1, wire.SnapshotList))
	r.resume()
	r.pass(100 * ms)
	r.expectReply(call, succeeds)
}

// Volume 1 has an unused part, and volume 3 is short of space.
func TestAVolumeReleasesSpaceOnlyWhenItIsItsTurn(t *testing.T) {
	for name, c := range map[string]struct {
		other    wire.Offer
		releases bool
	}{
		"another volume has only snapshots": {wire.Offer{Step: wire.ReclaimSnapshot}, true},
		"another volume comes first":        {wire.Offer{Step: wire.ReclaimUnused, OldestMs: -1}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := smallPool(t)
			r.freeSpace(100)
			r.must(&membership.GrowPool{Vol: 1, Ver: r.volume(1).Data.Ver, MiB: 8, Works: raid.DiskSet{1, 2, 3}})
			r.makeAllShards()
			r.pass(200 * ms)
			r.serveAt(r.create(thinly), 3)
			r.serveAt(r.create(thinly), 3)
			r.freeSpace(0)
			r.says[3] = reporting(wire.VolumeReport{Vol: 2, Pool: &wire.PoolReport{Parts: 1, Offer: c.other}},
				wire.VolumeReport{Vol: 3, Pool: &wire.PoolReport{Parts: 1, Short: true}})
			r.pass(500 * ms)
			r.expect("it releases the part", len(proposals[*membership.ShrinkPool](r)) > 0, c.releases)
		})
	}
}

func TestAReplicaGrowsOnlyIntoSpaceThatOtherVolumesDoNotNeed(t *testing.T) {
	for name, c := range map[string]struct {
		reservedMiB uint64
		plans       int
	}{"they need a part of it": {10, 1}, "they need all of it": {1000, 0}} {
		t.Run(name, func(t *testing.T) {
			r := smallPool(t)
			r.fill(halfFull)
			r.replication(startingAs(replication.Primary), replication.Request{Op: replication.OpDemote, Force: true})
			r.freeSpace(100)
			v := r.n.vols.of(1)
			r.stalled, v.pool = true, poolGrowth{reservedMiB: c.reservedMiB}
			r.forget()
			v.Wake()
			r.pass(ms)
			r.expect("plans", len(proposals[*membership.GrowPool](r)), c.plans)
		})
	}
}

func TestAReplicaPausesWhileOtherVolumesNeedTheFreeSpace(t *testing.T) {
	for name, c := range map[string]struct {
		freeMiB, reservedMiB uint64
		paused               bool
	}{
		"no volume needs space":  {0, 0, false},
		"they need a part of it": {100, 10, false},
		"they need all of it":    {100, 1000, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := following(t)
			r.setWall()
			r.freeSpace(1)
			r.serveAt(r.create(thinly, func(c *membership.Create) { c.CopyOf = membership.UUID(testLink) }), 1)
			view := r.replication(startingAs(replication.Replica))
			r.freeSpace(c.freeMiB)
			r.n.vols.of(1).pool.reservedMiB = c.reservedMiB
			primary := &replication.View{Link: testLink, Role: replication.Primary, SizeBytes: view.SizeBytes}
			view = r.replication(replication.Request{Op: replication.OpObserve, Peer: primary})
			r.expect("it pauses", view.State == replication.NoSpace, c.paused)
		})
	}
}
