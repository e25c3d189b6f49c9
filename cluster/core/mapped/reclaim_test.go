package mapped

import (
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// givingWay chooses --when-full delete.
func (v *served) givingWay() *served {
	v.must(request{Op: wire.SnapshotSchedule, Schedule: &wire.Schedule{Delete: true}})
	return v
}

func newMemberGivingWay(t *testing.T) *served {
	v := newMember(t)
	v.commit(&membership.GroupSchedule{Group: 1, Schedule: membership.SetSchedule{Delete: true}})
	return v
}

func TestAFullVolumeDeletesNothingByDefault(t *testing.T) {
	for name, hold := range map[string]func(*served){
		"a scheduled snapshot":            func(v *served) { v.hold("a", blockmap.Scheduled, 100) },
		"the base of replication":         func(v *served) { v.holdPoint(100) },
		"a point from before a promotion": func(v *served) { v.hold("a", blockmap.Received, 100) },
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolume(t)
			hold(v)
			v.fill(100, 3)
			v.relieve()
			expect(t, "snapshots", len(v.stored()), 1)
			expect(t, "the offer to other volumes", v.Space.Offer.Step, 0)
			v.givingWay().relieve()
			v.expectSnapshots("")
		})
	}
}

// hold takes a snapshot that alone holds a number of blocks, because they are then overwritten.
func (v *served) hold(name string, flags uint32, blocks int) blockmap.Snapshot {
	v.t.Helper()
	v.write(0, blocks, 1)
	s := v.take(name, flags)
	v.write(0, blocks, 2)
	return s
}

// holdPoint is hold for the base of a primary. Unless it is pinned first, the map deletes it.
func (v *served) holdPoint(blocks int) {
	v.t.Helper()
	v.write(0, blocks, 1)
	s := v.newSnapshot("point", 1, v.nextID())
	s.Flags = blockmap.Temporary
	v.setLink(blockmap.Link{ID: [16]byte{1}, Role: blockmap.Primary, Base: s.ID})
	v.job(func(k *blockmap.Keeper, token uint64) { k.Create(token, s) })
	v.write(0, blocks, 2)
}

// repeat calls a step of reclaiming for a second, as the node does.
func (v *served) repeat(step func()) {
	for range 10 {
		step()
		v.run(10 * turnNs)
	}
}

// relieve lets a volume that lacks space take its own steps.
func (v *served) relieve() {
	v.repeat(func() {
		if v.Map.Short() {
			v.Relieve(v.log)
		}
		if v.Map.Short() && !v.Space.Relieves {
			v.Map.ReleasePoints(v.log)
		}
	})
}

func TestAFullVolumeDeletesOnlyWhatHelpsAndIsExpendable(t *testing.T) {
	const scheduled, many = blockmap.Scheduled, 100
	for name, c := range map[string]struct {
		setUp func(*served)
		left  string
	}{
		"manual snapshots stay": {func(v *served) { v.hold("a", 0, many) }, "a"},
		"the oldest is enough":  {func(v *served) { v.hold("a", scheduled, many); v.hold("b", scheduled, many) }, "b"},
		"even the newest goes":  {func(v *served) { v.hold("a", scheduled, many) }, ""},
		"too little to gain":    {func(v *served) { v.hold("a", scheduled, 1) }, "a"},
		"exported":              {func(v *served) { v.hold("a", scheduled, many); exportA(v) }, "a"},
		"cloned":                {func(v *served) { v.hold("a", scheduled, many); v.clone("a") }, "a"},
		"writes wait instead": {func(v *served) {
			v.hold("a", scheduled, many)
			v.must(request{Op: wire.SnapshotSchedule, Schedule: &wire.Schedule{Wait: true}})
		}, "a"},
		"a manual snapshot shares its blocks": {func(v *served) {
			v.write(0, many, 1)
			v.take("a", scheduled)
			v.snapshot("b")
			v.write(0, many, 2)
		}, "a b"},
		"scheduled before points": {func(v *served) { v.holdPoint(many); v.hold("a", scheduled, many) }, "point"},
		"points if only they help": {func(v *served) {
			v.take("a", scheduled)
			v.holdPoint(many)
		}, "a"},
		"points that gain too little": {func(v *served) { v.holdPoint(1) }, "point"},
		"points from before a promotion": {func(v *served) {
			v.hold("a", blockmap.Received, many)
			v.hold("b", blockmap.Received, many)
		}, "b"},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolume(t).givingWay()
			c.setUp(v)
			before := len(v.stored())
			v.fill(many, 3)
			v.relieve()
			v.relieve()
			v.expectSnapshots(c.left)
			expect(t, "logged deletions", len(v.events), before-len(v.stored()))
			v.expectBlock(0, 2)
		})
	}
}

func TestOnlyHostsWritesMakeAVolumeShort(t *testing.T) {
	for name, c := range map[string]struct {
		then func(*served)
		want bool
	}{
		"hosts write":             {nothing, true},
		"the pool can grow":       {func(v *served) { v.Map.Cramped(false) }, false},
		"in the trash":            {func(v *served) { v.Conf.Trash = &membership.Trash{} }, false},
		"a replica":               {makeReplica, false},
		"written before takeover": {func(v *served) { v.restart(); v.Map.Cramped(true) }, true},
		"unchanged since takeover": {func(v *served) {
			v.snapshot("b")
			v.restart()
			v.Map.Cramped(true)
		}, false},
		"a write waits for a snapshot's blocks": {func(v *served) { v.snapshot("b"); v.run(lookNs) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolumeWithA(t)
			v.fill(1, 3)
			c.then(v)
			expect(t, "short", v.Map.Short(), c.want)
		})
	}
}

func TestTheReportSaysWhyEachSnapshotIsKept(t *testing.T) {
	for name, c := range map[string]struct {
		flags uint32
		use   func(*served)
		want  wire.HoldKind
	}{
		"manual":    {0, nothing, wire.HoldManual},
		"exported":  {blockmap.Scheduled, exportA, wire.HoldExported},
		"cloned":    {blockmap.Scheduled, func(v *served) { v.clone("a") }, wire.HoldCloned},
		"scheduled": {blockmap.Scheduled, nothing, wire.HoldNewest},
		"in the trash": {blockmap.Scheduled, func(v *served) { v.Conf.Trash = &membership.Trash{} },
			wire.HoldProtected},
		"received": {blockmap.Received, makeReplica, wire.HoldReceived},
		"demoted":  {0, makeReplica, wire.HoldReceived},
		"promoted": {blockmap.Received, nothing, wire.HoldPoints},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolume(t).givingWay()
			v.hold("a", c.flags, 3)
			c.use(v)
			v.run(second)
			if expect(t, "holdings", len(v.Space.Holds), 1); !t.Failed() {
				h := v.Space.Holds[0]
				expect(t, "holding", h, wire.Holding{Kind: c.want, Bytes: 3 * raid.BlockBytes, Snapshots: 1,
					Oldest: "a", OldestMs: h.OldestMs})
			}
		})
	}
}

// The estimate counts later writes, so it misses the blocks that hosts have trimmed.
func TestMeasuringFindsWhatTheEstimateMisses(t *testing.T) {
	v := newVolume(t).givingWay()
	expect(t, "measures without snapshots", v.Map.Measure(), false)
	v.write(0, 100, 1)
	v.snapshot("a")
	v.write(0, 100, 0)
	v.run(second)
	expect(t, "estimate", v.Space.Holds[0].Bytes, 0)
	expect(t, "measures", v.Map.Measure(), true)
	v.run(second)
	expect(t, "measures again", v.Map.Measure(), false)
	expect(t, "measured", v.Space.Holds[0].Bytes >= 100*raid.BlockBytes, true)

	v.snapshot("b")
	v.must(request{Op: wire.SnapshotDelete, Name: "a"})
	v.run(second)
	expect(t, "after the snapshot's deletion", v.Space.Holds[0].Bytes, 0)
}

// newGiver returns a volume whose second part is needed only for the blocks that hold keeps.
func newGiver(t *testing.T, hold func(*served)) *served {
	v := newVolume(t).givingWay()
	v.growPool(2)
	hold(v)
	v.run(second)
	return v
}

func TestAVolumeGivesWayOnlyIfThatHelpsTheOther(t *testing.T) {
	const blocks = 300
	two := func(v *served) { v.hold("a", blockmap.Scheduled, blocks); v.take("b", blockmap.Scheduled) }
	for name, c := range map[string]struct {
		hold    func(*served)
		step    wire.ReclaimStep
		useless bool
		left    string
		shrinks bool
	}{
		"unused parts":         {hold: nothing, step: wire.ReclaimUnused, shrinks: true},
		"useless unused parts": {hold: nothing, step: wire.ReclaimUnused, useless: true},
		"a scheduled snapshot": {hold: two, step: wire.ReclaimSnapshot, left: "b"},
		"a useless deletion":   {hold: two, step: wire.ReclaimSnapshot, useless: true, left: "a b"},
		"an outdated offer":    {hold: two, step: wire.ReclaimPoints, left: "a b"},
		"recovery points":      {hold: func(v *served) { v.holdPoint(blocks) }, step: wire.ReclaimPoints},
		"unused parts go first": {hold: func(v *served) {
			v.take("a", blockmap.Scheduled)
			v.take("b", blockmap.Scheduled)
		}, step: wire.ReclaimSnapshot, left: "a b"},
		"never the newest": {hold: func(v *served) { v.hold("a", blockmap.Scheduled, blocks) },
			step: wire.ReclaimSnapshot, left: "a"},
		"a deletion that frees no part": {step: wire.ReclaimSnapshot, left: "a b", hold: func(v *served) {
			v.hold("a", blockmap.Scheduled, 1)
			v.take("b", blockmap.Scheduled)
			v.write(1, 2*blocks, 1)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			v := newGiver(t, c.hold)
			need := Need{Address: "e7.2", Helps: func(int) bool { return !c.useless }}
			v.repeat(func() { v.GiveWay(c.step, need, v.log) })
			v.expectSnapshots(c.left)
			expect(t, "shrinks", v.Conf.ShrinkStage() != membership.ShrinkNone, c.shrinks)
			if c.useless {
				expect(t, "offer after declining", v.Space.Offer.Step, 0)
				v.skip(declineNs)
				expect(t, "offer later", v.Space.Offer.Step, c.step)
			}
		})
	}
}

func TestAnUnfinishedCopyGivesWay(t *testing.T) {
	for _, helps := range []bool{false, true} {
		v := newGiver(t, func(v *served) {
			write := v.beginReceive()
			for block := range uint64(600) {
				write.Spans = []wire.Span{{Offset: block * raid.BlockBytes, Bytes: raid.BlockBytes}}
				v.step(write)
			}
		})
		expect(t, "offer", v.Space.Offer.Step, wire.ReclaimCopy)
		v.repeat(func() { v.GiveWay(wire.ReclaimCopy, Need{Helps: func(int) bool { return helps }}, v.log) })
		expect(t, "discarded", v.must(request{Op: wire.SnapshotList}).Receiving.Discarded, helps)
	}
}

func TestAFlattenGivesWayBeforeSnapshots(t *testing.T) {
	_, clone := newHalfFlattened(t)
	clone.Map.Flatten.Follow(FlattenConditions{AncestorsHealthy: true}, clone.log)
	clone.take("a", blockmap.Scheduled)
	clone.fill(500, 2)
	expect(t, "can help itself", clone.Space.Relieves, true)
	clone.relieve()
	expect(t, "cancelled for space", clone.Conf.Origin.OutOfSpace, true)
	clone.expectSnapshots("a")
	clone.expectBlock(0, 1)
}

// Most of a set's space may be in another member, so the next deletion waits for its report.
func TestAnEvictionWaitsForTheOtherMembers(t *testing.T) {
	for name, c := range map[string]struct {
		confirms, deleting bool
		afterNs            int64
		waits              bool
	}{
		"not confirmed":          {waits: true},
		"confirmed":              {confirms: true},
		"silent for long":        {afterNs: EvictionPatienceNs},
		"still deleting":         {deleting: true, afterNs: EvictionPatienceNs, waits: true},
		"deleting for very long": {deleting: true, afterNs: evictionMaxNs},
	} {
		t.Run(name, func(t *testing.T) {
			v := newMemberGivingWay(t)
			v.write(0, 100, 1)
			oldest := v.takeSet("a", membership.SetScheduled)
			v.write(0, 100, 2)
			v.takeSet("b", membership.SetScheduled)
			v.write(0, 100, 3)
			v.fill(100, 4)
			v.repeat(func() { v.Relieve(v.log) })
			v.expectSnapshots("b")
			expect(t, "named in the report", *v.Space.Evicting, oldest)

			sibling := &wire.PoolReport{Deleting: c.deleting}
			if c.confirms {
				sibling.Evicted = []membership.SetID{oldest}
			}
			v.skip(c.afterNs)
			v.Map.FollowSiblings(Siblings{sibling}, v.log)
			expect(t, "waits", v.Map.Evicting(), c.waits)
		})
	}
}

func TestAMemberDeletesOnlyItsPartOfAnEvictedPoint(t *testing.T) {
	for name, c := range map[string]struct {
		state func(*served)
		left  string
	}{
		"promoted":        {nothing, "b"},
		"still a replica": {makeReplica, "a b"},
		"exported":        {exportA, "a b"},
		"without a lease": {func(v *served) { v.leaseLost = true; v.run(second) }, "a b"},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolume(t).givingWay()
			set := membership.SetOf(v.take("a", blockmap.Received).ID)
			v.take("b", blockmap.Received)
			v.setLink(blockmap.Link{Keep: blockmap.Schedule{Hourly: 9}})
			c.state(v)
			before := len(v.events)
			siblings := Siblings{{}, {SetEvictions: wire.SetEvictions{Evicting: &set}}}
			v.repeat(func() { v.Map.FollowSiblings(siblings, v.log) })
			v.expectSnapshots(c.left)
			expect(t, "logged", len(v.events) > before, c.left == "b")
			expect(t, "confirmed", len(v.Space.Evicted) == 1, !v.leaseLost)
			expect(t, "evicts nothing else meanwhile", v.Map.Evicting(), true)
		})
	}
}

// newSpilled returns a volume that needs only its first part, but has block 999 in its second.
func newSpilled(t *testing.T) *served { return newVolume(t).givingWay().spill() }

func (v *served) spill() *served {
	v.fill(0, 1)
	v.growPool(2)
	v.write(999, 1, 5)
	v.write(0, 700, 0)
	v.run(second)
	return v
}

func TestAPoolReturnsPartsOnlyAfterTheirBlocksHaveMoved(t *testing.T) {
	v := newSpilled(t)
	v.skip(spareMs * ms / 2)
	expect(t, "stage while hosts may write again", v.Conf.ShrinkStage(), membership.ShrinkNone)
	v.backupsLag = true
	v.skip(spareMs * ms / 2)
	v.run(second)
	expect(t, "stage until the metadata backups know", v.Conf.ShrinkStage(), membership.ShrinkEmpty)
	expect(t, "report", v.Space.Sweep.Shrink, wire.ShrinkReport{Moving: true, Percent: 100, Bytes: 2 << 20})
	expect(t, "blocks have moved", *v.rig.node.MovedBlocks > 0, true)
	v.backupsLag = false
	v.run(second)
	v.restart()
	expect(t, "parts", len(v.Conf.Pool.Parts), 1)
	v.expectBlock(999, 5)
}

func TestAShrinkIsCancelledWhenHostsNeedTheSpace(t *testing.T) {
	v := newSpilled(t)
	v.handingOff = true // no blocks move meanwhile
	v.skip(spareMs * ms)
	expect(t, "stage", v.Conf.ShrinkStage(), membership.ShrinkLeaving)
	expect(t, "idle", v.Map.IdleUntilNs(0, second), 0)
	v.write(0, 650, 1)
	v.run(second)
	expect(t, "stage after the writes", v.Conf.ShrinkStage(), membership.ShrinkNone)
	v.expectBlock(999, 5)
}

func TestSnapshotsThatShareTheirBlocksWithAPointGoFirst(t *testing.T) {
	v := newVolume(t).givingWay()
	v.write(0, 100, 1)
	v.take("a", blockmap.Scheduled)
	v.take("point", blockmap.Received)
	v.write(0, 100, 2)
	v.fill(100, 3)
	v.relieve()
	v.relieve()
	v.expectSnapshots("")
	expect(t, "the first deletion", strings.Contains(v.events[0], `scheduled snapshot "a"`), true)
}

func TestASnapshotGoesIfAWaitingOverwriteThenNeedsNoSpace(t *testing.T) {
	for name, c := range map[string]struct {
		block int
		left  string
	}{"an overwrite": {0, ""}, "a new block": {1000, "a"}} {
		v := newVolume(t).givingWay()
		v.fill(0, 1)
		v.take("a", blockmap.Scheduled)
		expect(t, name, v.await(v.startWrite(c.block, 1, 2)).Kind, raid.DoneDropped)
		v.relieve()
		v.expectSnapshots(c.left)
		expect(t, name+": it unblocks", v.Map.LastEviction().Benefit.Unblocks, c.left == "")
	}
}

func TestNoSnapshotIsDeletedForSpaceWhileThatCannotBeJudged(t *testing.T) {
	for name, hinder := range map[string]func(*served){
		"the time is unknown": func(v *served) { v.rig.node.Known.Clock.NowMs = 0 },
		"the lease is lost":   func(v *served) { v.leaseLost = true; v.run(second) },
		"another job runs":    func(v *served) { v.Map.upkeep.busy = true },
		"a deletion is pending": func(v *served) {
			v.Map.Blocks.Snapshots.Delete(99, v.stored()[1].Gen)
			v.diskStuck = true
			v.run(turnNs)
		},
	} {
		t.Run(name, func(t *testing.T) {
			v := newGiver(t, func(v *served) {
				v.hold("a", blockmap.Scheduled, 300)
				v.take("b", 0)
				v.take("c", blockmap.Scheduled)
			})
			need := Need{Helps: func(int) bool { return true }}
			v.Relieve(v.log) // these only start to count
			v.GiveWay(wire.ReclaimSnapshot, need, v.log)
			v.run(10 * turnNs)
			hinder(v)
			v.Relieve(v.log)
			v.GiveWay(wire.ReclaimSnapshot, need, v.log)
			expect(t, "deletions", len(v.events), 0)
		})
	}
}

func TestACountOfWhatADeletionFreesExpires(t *testing.T) {
	v := newVolume(t).givingWay()
	a := []blockmap.Snapshot{v.hold("a", blockmap.Scheduled, 100)}
	known := func() bool {
		_, known := v.Map.freedBy(a, allBlocks)
		v.run(10 * turnNs)
		return known
	}
	expect(t, "at first", known(), false)
	expect(t, "after the count", known(), true)
	v.skip(gainLifeNs)
	expect(t, "after a pause", known(), false)
	v.must(request{Op: wire.SnapshotRollback, Name: "a"})
	expect(t, "after a rollback", known(), false)
}

func TestTheNewestSetGivesWayOnlyForAMemberThatIsStuck(t *testing.T) {
	for name, c := range map[string]struct {
		sibling wire.PoolReport
		want    wire.HoldKind
	}{
		"stuck":              {wire.PoolReport{Short: true, Full: true}, wire.HoldScheduled},
		"it can help itself": {wire.PoolReport{Short: true, Full: true, Relieves: true}, wire.HoldNewest},
		"not full yet":       {wire.PoolReport{Short: true}, wire.HoldNewest},
		"no host writes":     {wire.PoolReport{Full: true}, wire.HoldNewest},
	} {
		v := newMemberGivingWay(t)
		v.takeSet("a", membership.SetScheduled)
		v.run(turnNs)
		v.Map.FollowSiblings(Siblings{&c.sibling}, v.log)
		v.run(turnNs)
		expect(t, name, v.Space.Holds[0].Kind, c.want)
	}
}

func TestASetWithAPinnedMemberNeverGivesWay(t *testing.T) {
	v := newMemberGivingWay(t)
	other := v.create(true)
	set := v.takeSet("a", membership.SetScheduled)
	row := v.State.Groups.Set(set)
	row.Members = append(row.Members, membership.SetMember{Vol: other.ID})
	other.Conf.Exports = []membership.Export{{Snapshot: set.SnapshotID(other.ID)}}
	other.Stop()
	v.run(second)
	expect(t, "holding", v.Space.Holds[0].Kind, wire.HoldProtected)
}

func TestAnEvictionWhoseProposalIsLostIsRepeated(t *testing.T) {
	v := newMemberGivingWay(t)
	v.write(0, 100, 1)
	v.takeSet("a", membership.SetScheduled)
	v.write(0, 100, 2)
	v.fill(100, 3)
	v.raftDown = true
	step := func() { v.Map.FollowSiblings(nil, v.log); v.Relieve(v.log) }
	v.repeat(step)
	expect(t, "proposals in the first second", len(proposals[*membership.SetDelete](v.rig)), 1)
	v.raftDown = false
	v.repeat(step)
	v.expectSnapshots("")
}

func TestAFlattenGivesWayToAnotherVolume(t *testing.T) {
	for _, helps := range []bool{false, true} {
		_, clone := newHalfFlattened(t)
		clone.handingOff = true // the flatten does not continue meanwhile
		clone.growPool(1)
		clone.Map.Flatten.Follow(FlattenConditions{AncestorsHealthy: true, Paused: true}, clone.log)
		clone.handingOff = false
		clone.run(second)
		step := wire.HoldFlatten.Step()
		clone.Map.reclaim.declinedNs[wire.ReclaimUnused] = clone.nowNs
		clone.repeat(func() { clone.GiveWay(step, Need{Helps: func(int) bool { return helps }}, clone.log) })
		expect(t, "cancelled", clone.Conf.Origin.OutOfSpace, helps)
		clone.expectBlock(0, 1)
	}
}

func TestASmallDeletionIsMadeOnlyIfWritesResume(t *testing.T) {
	for name, c := range map[string]struct {
		free    int // blocks that a trim frees in the full pool
		refused bool
		left    string
	}{
		"no write waits yet":    {40, false, "a"},
		"it lets writes resume": {40, true, ""},
		"they would still wait": {0, true, "a"},
	} {
		v := newVolume(t).givingWay()
		v.hold("a", blockmap.Scheduled, 30)
		v.write(30, 660-c.free-30, 3)
		if c.refused {
			v.fill(660-c.free, 3)
			v.write(30, c.free, 0)
		}
		v.repeat(func() { v.Relieve(v.log) })
		expect(t, name, len(v.stored()) == 0, c.left == "")
	}
}

func TestAPointThatGainsTooLittleIsNotOffered(t *testing.T) {
	v := newVolume(t).givingWay()
	v.holdPoint(1)
	v.fill(100, 3)
	v.Map.ReleasePoints(v.log)
	v.run(lookNs)
	expect(t, "while it is counted", v.Space.Replication.Expendable, true)
	v.relieve()
	expect(t, "after the count", v.Space.Replication.Expendable, false)
	v.Map.Cramped(false)
	v.run(lookNs)
	expect(t, "when the volume can grow again", v.Space.Replication.Expendable, true)
}

func TestNoPointIsReleasedWhileTheVolumeIsBusy(t *testing.T) {
	v := newVolume(t).givingWay()
	v.holdPoint(100)
	v.fill(100, 3)
	v.Map.upkeep.busy = true
	v.repeat(func() { v.Map.ReleasePoints(v.log) })
	v.expectSnapshots("point")
	expect(t, "expendable", v.Space.Replication.Expendable, true)
	expect(t, "it relieves itself", v.Space.Relieves, true)
}

// Otherwise a volume could lose all its scheduled snapshots before the other one has got any space.
func TestWhatADeletionFreesIsOfferedBeforeTheNextSnapshot(t *testing.T) {
	v := newGiver(t, func(v *served) {
		v.hold("a", blockmap.Scheduled, 300)
		v.take("b", blockmap.Scheduled)
		v.take("c", blockmap.Scheduled)
	})
	need := Need{Helps: func(int) bool { return true }}
	v.throttle()
	for len(v.events) == 0 {
		v.GiveWay(wire.ReclaimSnapshot, need, v.log)
		v.Map.reclaim.awaitedUntilNs = 0
		v.runBusy(turnNs)
	}
	v.runBusy(lookNs)
	expect(t, "the offer during the deletion", v.Space.Offer.Step, wire.ReclaimUnused)
	expect(t, "it relieves itself", v.Space.Relieves, true)
	expect(t, "it measures meanwhile", v.Map.Measure(), false)
	v.skip(10 * second)
	v.repeat(func() { v.GiveWay(wire.ReclaimUnused, Need{Helps: func(int) bool { return false }}, v.log) })
	expect(t, "the offer if that was not enough", v.Space.Offer.Step, wire.ReclaimSnapshot)

	v.repeat(func() { v.GiveWay(wire.ReclaimSnapshot, need, v.log) })
	v.expectSnapshots("b c") // the unused part alone would help now
	v.repeat(func() { v.GiveWay(wire.ReclaimUnused, need, v.log) })
	expect(t, "shrinks", v.Conf.ShrinkStage() != membership.ShrinkNone, true)
}

func TestAVolumeThatReturnsSpaceDeletesNothingMeanwhile(t *testing.T) {
	v := newGiver(t, func(v *served) { v.holdPoint(300) })
	v.Conf.Pool.Shrink = &membership.Shrink{Parts: 1, Stage: membership.ShrinkKnown}
	v.repeat(func() { v.GiveWay(wire.ReclaimPoints, Need{Helps: func(int) bool { return true }}, v.log) })
	v.expectSnapshots("point")
}

func TestAManualSnapshotAndADiscardedCopyAreNotOffered(t *testing.T) {
	v := newGiver(t, func(v *served) { v.hold("a", 0, 300) })
	expect(t, "a manual snapshot", v.Space.Offer, wire.Offer{})
	v = newVolume(t).givingWay()
	v.step(v.beginReceive())
	v.must(request{Op: wire.SnapshotAbort})
	v.run(second)
	expect(t, "holdings after a discard", len(v.Space.Holds), 0)
}

func TestWhyPointsAreKept(t *testing.T) {
	v := newVolume(t).givingWay()
	v.take("old", blockmap.Received)
	v.snapshot("manual")
	current := v.take("current", blockmap.Received)
	v.setLink(blockmap.Link{ID: theLink, Role: blockmap.Replica, Current: current.ID,
		Keep: blockmap.Schedule{Hourly: 9}})
	v.run(lookNs)
	for _, h := range v.Space.Holds {
		want := map[wire.HoldKind]string{wire.HoldReceived: "old", wire.HoldManual: "manual"}[h.Kind]
		expect(t, "the oldest of its kind", h.Oldest, want)
	}
}

func TestWhenSnapshotsAreMeasuredAgain(t *testing.T) {
	for name, c := range map[string]struct {
		then     func(*served)
		measures bool
	}{
		"unchanged":           {func(v *served) { v.skip(measureEveryNs / 2) }, false},
		"a minute later":      {func(v *served) { v.skip(measureEveryNs) }, true},
		"just after a change": {func(v *served) { v.snapshot("c"); v.run(lookNs) }, false},
		"a while after one":   {func(v *served) { v.snapshot("c"); v.skip(measureEveryNs / 2) }, true},
		"with fewer of them":  {func(v *served) { v.startDeletion(2); v.skip(measureEveryNs / 2) }, true},
		"without a lease":     {func(v *served) { v.leaseLost = true; v.skip(measureEveryNs) }, false},
	} {
		v := newVolumeWithA(t)
		v.snapshot("b")
		v.growPool(2) // unused space needs no count
		v.Map.Measure()
		jobs := v.Map.last
		expect(t, "a second count meanwhile", v.Map.Measure() && v.Map.last == jobs, true)
		v.run(turnNs)
		expect(t, "after the count", v.Map.Measure(), false)
		c.then(v)
		expect(t, name, v.Map.Measure(), c.measures)
	}
}

func TestACountRunsOnceAndStopsAtEnough(t *testing.T) {
	v := newVolume(t).givingWay()
	list := []blockmap.Snapshot{v.hold("a", 0, 100), v.hold("b", 0, 100)}
	jobs := v.Map.last
	for range 3 {
		v.Map.freedBy(list, fullBlocks)
	}
	v.run(second)
	blocks, _ := v.Map.freedBy(list, fullBlocks)
	expect(t, "steps", v.Map.last-jobs, 1)
	expect(t, "counted blocks", blocks, 104)
	_, known := v.Map.freedBy(list, allBlocks)
	expect(t, "the whole count is known", known, false)
}

func TestACountContinuesAfterASnapshotWithALostMap(t *testing.T) {
	v := newVolume(t).givingWay()
	list := []blockmap.Snapshot{v.hold("a", 0, 10), v.hold("b", 0, 20)}
	v.restart()
	v.Map.freedBy(list[1:], allBlocks) // its map is cached afterwards
	v.run(turnNs)
	v.unreadable = []byte{}
	v.Map.freedBy(list, allBlocks)
	v.run(turnNs)
	blocks, _ := v.Map.freedBy(list, allBlocks)
	expect(t, "counted blocks", blocks, 24)
}

func TestAMemberConfirmsAnEvictionOnlyWhenItsSpaceIsFree(t *testing.T) {
	for name, c := range map[string]struct {
		state    func(*served, membership.SetID)
		confirms bool
	}{
		"the set still exists": {func(*served, membership.SetID) {}, false},
		"its blocks are being freed": {func(v *served, set membership.SetID) {
			v.throttle()
			v.commit(&membership.SetDelete{Set: set})
		}, false},
		"they are free": {func(v *served, set membership.SetID) { v.commit(&membership.SetDelete{Set: set}) }, true},
		"another job runs": {func(v *served, set membership.SetID) {
			v.commit(&membership.SetDelete{Set: set})
			v.Map.upkeep.busy = true
		}, false},
	} {
		v := newMemberGivingWay(t)
		set := v.takeSet("a", membership.SetScheduled)
		c.state(v, set)
		v.runBusy(5 * turnNs)
		v.Map.FollowSiblings(Siblings{{SetEvictions: wire.SetEvictions{Evicting: &set}}}, v.log)
		v.runBusy(turnNs)
		expect(t, name, len(v.Space.Evicted) == 1, c.confirms)
		v.Map.FollowSiblings(Siblings{{}}, v.log)
		v.runBusy(turnNs)
		expect(t, name+": after the eviction", len(v.Space.Evicted), 0)
	}
}
