package core

import (
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

func (r *rig) grow(mib uint64, disks ...raid.DiskID) {
	r.t.Helper()
	r.must(&membership.Grow{Vol: 1, SizeBytes: mib << 20, Disks: disks})
}

// made returns the reply with which a disk would confirm its last Make.
func (r *rig) made(d raid.DiskID) (reply raid.DiskReply) {
	r.t.Helper()
	for _, q := range r.out.Disk {
		if m, ok := q.(*raid.ReqMake); ok && m.Disk == d {
			reply = raid.DiskReply{Kind: raid.RepShards, Vol: m.Vol, Disk: d, ID: m.ID, To: m.From}
		}
	}
	if reply.ID == 0 {
		r.t.Fatalf("disk %d was not asked to make shards", d)
	}
	return reply
}

func refused(reply raid.DiskReply) raid.DiskReply {
	reply.Kind, reply.Nack, reply.Err = raid.RepNack, raid.NackRefused, "no space"
	return reply
}

func (r *rig) diskSays(replies ...raid.DiskReply) {
	r.n.DiskReplies(r.now, replies)
	r.settle()
}

// makeAllShards confirms the growth of volume 1 in the name of its disks.
func (r *rig) makeAllShards() {
	g := r.volume(1).Growth
	for _, d := range g.Disks {
		r.must(&membership.Grown{Vol: 1, Gen: g.Gen, Disk: d, UUID: r.n.State().Disk(d).UUID})
	}
}

func TestOnlyItsOwnReplyConfirmsADisksNewShards(t *testing.T) {
	r := twoDisks(t)
	r.grow(16, 1, 2, 4)
	reply := r.made(4)
	r.expectOrders("keep 1/1", "make 1/1", "make 4/1")
	toAnotherOrder, toAnotherNode := reply, reply
	toAnotherOrder.ID += 99
	toAnotherNode.To = 3
	r.diskSays(toAnotherOrder, toAnotherNode)
	r.expect("disks that have made their shards", r.volume(1).Growth.Made, raid.DiskSet{})
	r.diskSays(reply)
	r.expect("disks that have made their shards", r.volume(1).Growth.Made, raid.DiskSet{4})
	r.pass(makeAgainNs) // disk 1 is still working
	r.expect("proposals", len(proposals[*membership.Grown](r)), 1)
	r.expectOrders()
}

func TestALostConfirmationIsRepeatedEverySecond(t *testing.T) {
	r := twoDisks(t)
	r.grow(16, 1, 2, 3)
	reply := r.made(1)
	r.expectOrders("keep 1/1", "make 1/1")
	r.stalled = true
	r.diskSays(reply)
	r.pass(grownAgainNs + 500*ms)
	r.expect("proposals", len(proposals[*membership.Grown](r)), 2)
	r.expectOrders()
}

func TestADiskThatRefusesItsShardsIsAskedAgainLater(t *testing.T) {
	r := twoDisks(t)
	r.grow(16, 2, 3, 4)
	r.diskSays(refused(r.made(4)))
	r.diskSays(raid.DiskReply{Kind: raid.RepShards, Vol: 1, Disk: 4, To: 1}) // it answers no request
	r.expectOrders("make 4/1")
	r.pass(makeAgainNs - ms)
	r.expectOrders()
	r.pass(ms)
	r.diskSays(refused(r.made(4)))
	r.expect("events", r.logged("cannot make its new shards: no space"), 1)
	r.expect("proposals", len(proposals[*membership.Grown](r)), 0)
}

func TestAGrowthLeavesOrphanedDataAloneUntilAnOperatorDiscardsIt(t *testing.T) {
	r := twoDisks(t)
	r.recoverCluster()
	r.open(4, forgottenGrowth, raid.Holding{Vol: 9, Gen: 55, Start: 1})
	r.grow(16, 1, 2, 4)
	r.pass(100 * ms)
	r.expectOrders("keep 1/1", "make 1/1")
	r.must(&membership.DiskForget{Disk: 4, Gen: r.n.State().Disk(4).AttachGen})
	r.pass(100 * ms)
	r.expectOrders("delete 4/1", "make 4/1")
}

func TestACancelledGrowthFreesItsShards(t *testing.T) {
	r := twoDisks(t)
	r.grow(16, 1, 2, 4)
	r.forget()
	r.grow(8)
	r.expectOrders("keep 1/1", "clear 4/1")
}

func TestAGrowthThatReplacesAnotherHasItsOwnShards(t *testing.T) {
	r := twoDisks(t)
	r.grow(16, 2, 3, 4)
	late := r.made(4)
	r.forget()
	r.restore(&membership.Grow{Vol: 1, SizeBytes: 8 << 20},
		&membership.Grow{Vol: 1, SizeBytes: 24 << 20, Disks: raid.DiskSet{2, 3, 4}})
	r.diskSays(late)
	r.expectOrders("keep 1/1", "make 4/1")
	r.expect("disks that have made their shards", r.volume(1).Growth.Made, raid.DiskSet{})
}

func TestOnlyAPartOfAPoolWaitsForMetadataBackups(t *testing.T) {
	r := twoDisks(t)
	r.n.Copied(r.now, []uint64{1})
	r.grow(16, 1, 2, 3)
	r.diskSays(r.made(1))
	r.expect("a plain growth is confirmed by", r.volume(1).Growth.Made, raid.DiskSet{1})
	r.forget()
	r.must(&membership.GrowPool{Vol: 1, Ver: r.volume(1).Data.Ver, MiB: 8, Works: raid.DiskSet{1, 2, 3}})
	r.expect("backups are requested", r.out.Copy, true)
	r.diskSays(r.made(1))
	r.expect("a part is confirmed by", r.volume(1).Growth.Made, raid.DiskSet{})
	backups := []uint64{r.n.group.Applied()}
	r.n.Copied(r.now, backups)
	r.says[2] = func(hb *wire.Heartbeat) { hb.Copied = backups }
	r.pass(100 * ms)
	r.expect("after the backup", r.volume(1).Growth.Made, raid.DiskSet{1})
}

// Otherwise the disk would keep the leftovers of an earlier plan, or delete the new shards.
func TestAnOrderExemptsOnlyShardsThatAreBeingMade(t *testing.T) {
	r := twoDisks(t)
	r.grow(16, 1, 2, 3)
	r.expect("the newest generation that counts", r.out.Disk[0].(*raid.ReqShards).Gen, r.volume(1).Growth.Gen-1)
}

func TestEachStepOfAMigrationUpdatesTheDisks(t *testing.T) {
	planned := func(gen uint64) membership.Volume {
		return membership.Volume{Data: &raid.Volume{}, Planned: &membership.Migration{Gen: gen}}
	}
	idle := membership.Volume{Data: &raid.Volume{}}
	copying := membership.Volume{Data: &raid.Volume{Dests: []raid.DestShard{{Placement: raid.Placement{Gen: 5}}}}}
	for name, c := range map[string]struct {
		before, after membership.Volume
		updates       bool
	}{
		"nothing happens":               {idle, idle, false},
		"a plan waits":                  {planned(5), planned(5), false},
		"a plan is dropped":             {planned(5), idle, true},
		"a plan is replaced":            {planned(5), planned(6), true},
		"copying is abandoned":          {copying, idle, true},
		"a cutover ends":                {membership.Volume{Data: &raid.Volume{Swapped: true}}, idle, true},
		"a whole migration was skipped": {idle, membership.Volume{Data: &raid.Volume{Moved: 5}}, true},
	} {
		expectSame(t, name, shardSetChanged(&c.before, &c.after), c.updates)
	}
}

func TestStatusExcusesOnlyABriefHandoffForAChangeOfShards(t *testing.T) {
	grow := func(r *rig) { r.grow(16) }
	for name, c := range map[string]struct {
		before, after func(*rig)
		excused       bool
	}{
		"a growth": {before: grow, excused: true},
		"a shrink": {before: func(r *rig) {
			r.edit(1, func(v *membership.Volume) {
				v.Pool = &membership.Pool{Shrink: &membership.Shrink{Stage: membership.ShrinkLeaving}}
			})
		}, excused: true},
		"a growth whose next owner takes over": {grow, func(r *rig) { r.must(r.takeover(1, 2)) }, true},
		"a growth that is served again":        {grow, func(r *rig) { r.serveAt(1, 2) }, false},
		"a growth that takes too long":         {grow, func(r *rig) { r.pass(cutoverGraceNs) }, false},
		"a growth whose site is switched off":  {grow, func(r *rig) { r.switchOff(1) }, false},
		"a growth that is planned afterwards":  {func(*rig) {}, func(r *rig) { grow(r); r.makeAllShards() }, false},
		"a growth whose owner has died": {func(r *rig) {
			grow(r)
			r.endTerms(3)
			r.must(r.takeover(1, 2))
		}, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := servedBy(t, 3)
			c.before(r)
			r.release(1)
			if c.after != nil {
				c.after(r)
			}
			r.expect("in a cutover", r.n.View(r.now).Volumes[0].InCutover, c.excused)
		})
	}
}

func TestWhenAnOwnerHandsOffToGrow(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*rig)
		epoch   raid.Epoch
	}{
		"all disks have their shards": {func(r *rig) { r.makeAllShards() }, 2},
		"a disk lacks its shards":     {func(*rig) {}, 1},
		"the new disks are out of reach": {func(r *rig) {
			for _, id := range r.peers() {
				r.say(id, func(hb *wire.Heartbeat) { hb.Disks = hb.Disks[:1] })
			}
			r.makeAllShards()
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			r := twoDisks(t)
			r.release(1)
			r.serveAt(1, 1)
			r.grow(16, 4, 5, 6)
			c.prepare(r)
			r.pass(100 * ms)
			r.expect("epochs of this owner", r.volume(1).Data.Epoch-1, c.epoch)
		})
	}
}

func TestWhichPartOfAPoolCountsAsHanging(t *testing.T) {
	all := raid.DiskSet{1, 2, 3}
	for name, c := range map[string]struct {
		prepare func(*rig)
		works   raid.DiskSet
		hangs   bool
	}{
		"its disks are busy":          {func(*rig) {}, all, false},
		"its disks are busy for long": {func(r *rig) { r.now += 60 * second }, all, true},
		"an awaited disk is lost":     {func(*rig) {}, raid.DiskSet{1, 2}, true},
		"a local disk refuses":        {func(r *rig) { r.diskSays(refused(r.made(1))) }, all, true},
		"it only awaits its handoff": {func(r *rig) {
			r.makeAllShards()
			r.now += 60 * second
		}, all, false},
		"it is made on too few disks that still work": {func(r *rig) { r.makeAllShards() }, raid.DiskSet{1}, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := servedBy(t, 3)
			r.must(&membership.GrowPool{Vol: 1, Ver: r.volume(1).Data.Ver, MiB: 8, Works: all})
			v := r.n.vols.of(1)
			v.pool.planned, v.pool.sinceNs = 1, r.now
			c.prepare(r)
			r.expect("it hangs", v.partHangs(r.now+partWaitNs, c.works, &r.n.book), c.hangs)
		})
	}
}

func TestTheFirstSnapshotPlansOnePool(t *testing.T) {
	r := servedBy(t, 1)
	r.expectReply(r.ask(aboutSnapshots(1, wire.SnapshotList)), succeeds)
	r.stalled = true
	r.ask(aboutSnapshots(1, wire.SnapshotCreate))
	r.pass(poolAgainNs / 2)
	r.expect("plans while the proposal is on its way", len(proposals[*membership.GrowPool](r)), 1)
	r.resume()
	r.pass(2 * poolAgainNs)
	r.expect("plans while disks make the shards", len(proposals[*membership.GrowPool](r)), 1)
	r.diskSays(refused(r.made(1)))
	r.pass(partWaitNs - 2*poolAgainNs - 100*ms)
	r.expect("plans shortly after a refusal", len(proposals[*membership.GrowPool](r)), 1)
	r.pass(200 * ms)
	if r.n.vols.of(1).pool.askedNs < r.now-200*ms {
		t.Error("the owner does not look for other disks")
	}
}

func TestEverySnapshotWithoutSpaceIsRefusedImmediately(t *testing.T) {
	r := servedBy(t, 1)
	r.freeSpace(0)
	for range 2 {
		r.expectReply(r.ask(aboutSnapshots(1, wire.SnapshotCreate)), "not enough space")
	}
}

func TestWhenAnOwnerHandsOffToMigrate(t *testing.T) {
	plan := func(r *rig, retries uint8, made ...raid.DiskID) {
		r.edit(1, func(v *membership.Volume) {
			v.Retries = retries
			v.Planned = &membership.Migration{Gen: 99, Made: made,
				Shards: []raid.DestShard{{Placement: raid.Placement{Disk: 5, Gen: 99}}}}
		})
	}
	for name, c := range map[string]struct {
		event    func(*rig)
		handsOff bool
	}{
		"the destination is ready":  {func(r *rig) { plan(r, 0, 5) }, true},
		"it lacks its shard":        {func(r *rig) { plan(r, 0) }, false},
		"a cutover has just failed": {func(r *rig) { plan(r, 1, 5) }, false},
		"that was some time ago":    {func(r *rig) { plan(r, 1, 5); r.n.vols.of(1).turnsNs -= turnAgainNs }, true},
		"it was not ready since then": {func(r *rig) {
			plan(r, 1, 5)
			r.n.vols.of(1).turnsNs -= turnAgainNs
			plan(r, 1)
			plan(r, 1, 5)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, statetest.New(t, membership.MaxFeatureLevel, 3, 2))
			r.serveAt(r.create(onDisks(1, 2, 3)), 1)
			r.stalled = true
			r.forget()
			c.event(r)
			r.pass(100 * ms)
			r.expect("it hands off", len(proposals[*membership.VolumeCommand](r)) > 0, c.handsOff)
		})
	}
}

func TestAGrowthOntoOneDiskDoesNotExposeTheOrphanedDataOfAnother(t *testing.T) {
	r := twoDisks(t)
	r.must(&membership.DiskAdd{Node: 1, UUID: membership.UUID{9}, CapacityMiB: 100})
	r.recoverCluster()
	r.open(7)
	r.open(4, forgottenGrowth)
	r.grow(16, 2, 3, 7)
	r.expectOrders("make 7/1")
	r.expect("orphaned volumes", r.n.UnknownOn(4), "[1]")
}

func TestAReturnedDiskMakesTheShardsOfEachPartThatItHasMissed(t *testing.T) {
	r := following(t)
	r.serveAt(r.create(thinly), 3)
	r.forget()
	r.edit(1, func(v *membership.Volume) {
		v.Data.Member(1).InSync = false
		v.Pool.Deferred = []membership.DeferredShards{{Gen: 2, Disks: raid.DiskSet{1}},
			{Gen: 3, Disks: raid.DiskSet{1}}}
	})
	r.expectOrders("keep 1/1", "make 1/1", "keep 1/1", "make 1/1")
}
