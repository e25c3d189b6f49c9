package plan

import (
	"fmt"
	"testing"

	. "clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

// storageWorld returns a function that starts a cluster with a disk of 10 GiB on each node, after
// some changes.
func storageWorld(nodes int, changes ...change) func(*testing.T) *world {
	return func(t *testing.T) *world {
		w := newWorld(t, nodes, 0)
		w.State.FeatureLevel = int(capRooms)
		inTurn(changes...)(w)
		return w
	}
}

// migrate describes the leader's next decisions about data. A migration is shown with its volume,
// its reason and the number of its shards.
func (w *world) migrate() string {
	w.now += 1e9
	decisions := w.p.planSpares(w.State, w.now)
	decisions = append(decisions, w.p.planMigrations(w.State, w.now)...)
	decisions = append(decisions, w.p.planSeparated(w.State, w.now)...)
	return joined(decisions, func(d Decision) string {
		if c, ok := d.Propose.(*Move); ok && len(c.Shards) > 0 {
			return fmt.Sprintf("v%d %s x%d", c.Vol, c.Why, len(c.Shards))
		}
		return d.Why
	})
}

// looks lets the leader see the present state. Its decisions get lost.
func looks(w *world) { w.migrate() }

func evacuates(d raid.DiskID) change { return applies(&DiskEvacuate{Disk: d, Gen: 1}) }

func diskIs(id raid.DiskID, edit func(*Disk)) change {
	return func(w *world) { edit(w.State.Disk(id)) }
}

func diskBecomes(d raid.DiskID, state DiskState) change {
	return applies(&DiskSetState{Disk: d, Gen: 1, State: state})
}

func fails(d raid.DiskID) change { return func(w *world) { w.lose(d) } }

// rebuilding fails a disk whose rebuild a previous leader has begun.
func rebuilding(d raid.DiskID) change {
	return inTurn(fails(d), diskIs(d, func(d *Disk) { d.Rebuilding = true }))
}

func orphans(d raid.DiskID) change { return applies(&DiskOrphans{Disk: d, Gen: 1, MiB: 1}) }

// hasFree shrinks disks to what they hold, plus some free space.
func hasFree(mib uint64, disks ...raid.DiskID) change {
	return func(w *world) {
		for _, d := range disks {
			w.State.Disk(d).CapacityMiB = w.State.UsedMiB(d) + mib
		}
	}
}

func frozen(v raid.VolumeID) change { return volumeIs(v, func(v *Volume) { v.Data.Forced = true }) }

func chooses(v raid.VolumeID, disks ...raid.DiskID) change {
	return applies(&VolumeMove{Vol: v, Disks: disks})
}

func pinned(v raid.VolumeID, disks ...raid.DiskID) change {
	return volumeIs(v, func(v *Volume) { v.Choice.Disks = disks })
}

func wantsLayout(v raid.VolumeID, k, m int) change {
	return applies(&VolumeMove{Vol: v, Layout: raid.Layout{K: k, M: m}})
}

func wantsParity(reserved ...raid.DiskID) change {
	return applies(&VolumeMove{Vol: 1, Parity: 2, For: reserved})
}

// plansShard plans a migration of the first extent of volume 1.
func plansShard(why MoveReason, from, to raid.DiskID) change {
	return applies(&Move{Vol: 1, Why: why, Shards: []ShardMove{{From: from, To: to}}})
}

func plansLayout(w *world) { w.Must(1, &Move{Vol: 1, Why: MoveLayout}) }

func plansParity(w *world) { w.Must(1, &Move{Vol: 1, Why: MoveParity, Parity: true}) }

// begins lets the owner of volume 1 begin to copy its planned migration.
func begins(w *world) {
	for _, d := range w.vol().Planned.Disks() {
		w.makeRound(d)
	}
	w.release()
	w.activate(w.vol().Data.InSync()...)
}

func copied(w *world) { w.copies() }

func paused(w *world) { w.Must(1, &SetMoving{Stopped: new(true)}) }

func rebalanceIsOn(w *world) { w.State.Moving.Rebalance = true }

func TestAnOwnerRunsOneMigrationAtATime(t *testing.T) {
	const second = "v2 leaves x1"
	running := inTurn(evacuates(3), plansShard(MoveEvacuate, 3, 7))
	runningRebuild := inTurn(rebuilding(3), plansShard(MoveLost, 3, 7))
	scenarios{
		"two volumes of an owner":   after(evacuates(3), evacuates(6)).expect("v1 leaves x1"),
		"volumes of two owners":     after(evacuates(3), evacuates(6), owns(2, 2)).expect("v1 leaves x1, v2 leaves x1"),
		"one is running":            after(running, evacuates(6)).expect(""),
		"it waits for its disk":     after(running, evacuates(6), dies(7)).expect(second),
		"a rebuild does not wait":   after(running, rebuilding(6)).expect("v2 lost x1"),
		"except for a rebuild":      after(runningRebuild, rebuilding(6)).expect(""),
		"a rebuild comes first":     after(evacuates(3), rebuilding(6)).expect("v2 lost x1"),
		"a layout change runs":      after(wantsLayout(1, 1, 1), plansLayout, evacuates(6)).expect(second),
		"all migrations are paused": after(evacuates(3), paused).expect(""),
	}.run(t, storageWorld(10, stored(2, 1024, 1, 2, 3), stored(2, 1024, 4, 5, 6)), (*world).migrate)
}

func TestOnlyAServedVolumeIsMigrated(t *testing.T) {
	shrinks := volumeIs(1, func(v *Volume) { v.Pool = &Pool{Parts: []uint64{1}, Shrink: &Shrink{Stage: ShrinkEmpty}} })
	activating := inTurn(released(1), applies(&Takeover{Vol: 1, Epoch: 1, Next: 2, Node: 2, Term: 1}))
	for want, request := range map[string]change{
		"v1 leaves x1":                     evacuates(3),
		"changing the layout of volume v1": wantsLayout(1, 1, 1),
		"adding parity to volume v1":       wantsParity(4),
	} {
		t.Run(want, func(t *testing.T) {
			scenarios{
				"it is served":            after().expect(want),
				"its owner has restarted": after(reboots(1)).expect(""),
				"it is not active yet":    after(activating).expect(""),
				"its pool is shrinking":   after(shrinks).expect(""),
				"it is switched off":      after(applies(&Handoff{Vol: 1, Epoch: 1, Rest: true})).expect(""),
				"it was forced":           after(frozen(1)).expect(""),
			}.run(t, storageWorld(5, stored(2, 1024, 1, 2, 3), request), (*world).migrate)
		})
	}
}

// manyExtents adds a 2+1 volume with shards of 1 MiB on disks 1 to 3.
func manyExtents(count uint64) change {
	return func(w *world) {
		c := statetest.Create(Slot(w.State.NextVolume), 2, 1, 2*count)
		c.Disks, c.ExtentMiB = raid.DiskSet{1, 2, 3}, 2
		w.own(w.Must(1, c).Volume, 1)
	}
}

func TestWhatOneMigrationContains(t *testing.T) {
	large := inTurn(hasFree(20<<10, 1, 2, 3), stored(2, 30<<10, 1, 2, 3))
	twoExtents := stored(1, 2048, 1, 2, 3, 4)
	scenarios{
		"a limited amount of data":   after(large, evacuates(3)).expect("v1 leaves x18"),
		"a limited number of shards": after(manyExtents(MaxMigrationShards+1), evacuates(3)).expect("v1 leaves x512"),
		"shards of several disks":    after(twoExtents, evacuates(2), evacuates(4)).expect("v1 leaves x2"),
		"only one reason":            after(twoExtents, evacuates(2), rebuilding(4)).expect("v1 lost x1"),
		"nothing beside a stalled one": after(twoExtents, evacuates(2), plansShard(MoveEvacuate, 2, 5), dies(5),
			evacuates(4)).expect(""),
		"parity waits for its disk to be vacated": after(stored(2, 1024, 1, 2, 3), wantsParity(3)).
			expect("v1 parity x1"),
		"a layout waits for a rebuild": after(stored(2, 1024, 1, 2, 3), wantsLayout(1, 1, 1), rebuilding(3)).
			expect("v1 lost x1"),
		"parity waits for a growth": after(stored(2, 1024, 1, 2, 3), wantsParity(4),
			applies(&Grow{Vol: 1, SizeBytes: 2 << 30})).expect(""),
	}.run(t, storageWorld(6), (*world).migrate)
}

func TestQuickMigrationsOfALargeVolumeDoubleInSize(t *testing.T) {
	v, sizes := &Volume{Data: &raid.Volume{ID: 1, Size: 100 << 40}}, batchSizes{}
	for i, c := range []struct {
		completes bool
		tookNs    int64
		wantMiB   uint64
	}{{true, 1e9, 2 * migrationMiB}, {false, 1e9, 2 * migrationMiB}, {true, 60e9, migrationMiB}} {
		sizes.proposed(v, 0)
		v.Data.Moved += uint64(boolRank(c.completes))
		if sizes.expire(c.tookNs); sizes.next(v) != c.wantMiB {
			t.Errorf("after migration %d, the next one has %d MiB, want %d", i, sizes.next(v), c.wantMiB)
		}
	}
}

// Volume 1 takes 2 GiB on each of three disks, and the fourth disk is empty.
func TestWhenRebalancingBegins(t *testing.T) {
	const begun = "v1 spreads x3"
	now := applies(&SetMoving{Rebalance: new(true)})
	second := func(then change) change { return inTurn(stored(1, 2, 1, 2), then, now) }
	stale := ownerDoes(2, raid.VolumeCommand{Kind: raid.CmdStale, Disk: 2})
	settled := inTurn(looks, waits(settleNs))
	adds := applies(&DiskAdd{Node: 1, UUID: UUID{99}, CapacityMiB: 1})
	scenarios{
		"under a new leader":         after().expect(""),
		"when the disks are settled": after(settled).expect(begun),
		"on an operator's request":   after(now).expect(begun),
		"if it is in progress": after(func(w *world) { w.State.Moving.RebalancedMiB = 1 }).
			expect(begun),
		"just after a disk was added":          after(settled, adds).expect(""),
		"just after an evacuation was ordered": after(adds, settled, evacuates(5)).expect(""),
		"just after a disk has returned": after(settled, diskBecomes(3, DiskDetached), looks,
			diskIs(3, func(d *Disk) { d.State = DiskOK })).expect(""),
		"another volume is resyncing": after(second(stale)).expect(""),
		"another volume was forced":   after(second(frozen(2))).expect(""),
		"a disk is detached":          after(now, diskBecomes(3, DiskDetached)).expect(""),
		"a disk is unknown":           after(now, func(w *world) { w.State.Disks = w.State.Disks[1:] }).expect(""),
		"a node is down":              after(now, dies(3)).expect(""),
	}.run(t, storageWorld(4, stored(2, 4096, 1, 2, 3), rebalanceIsOn), (*world).migrate)
}

func TestWhenALostDiskIsReplacedOrRebuilt(t *testing.T) {
	const delayNs, rebuild = 60e9, "v1 lost x1"
	const spare = "disk 3 has been unavailable for too long: disk 4 replaces it"
	config := func(spareNs, rebuildNs int64) change {
		return func(w *world) { w.p = New(Config{SpareNs: spareNs, RebuildNs: rebuildNs}) }
	}
	lost := inTurn(fails(3), looks, waits(delayNs))
	noSpare := stored(1, 64, 4, 5)
	forked := func(v raid.VolumeID) change { return volumeIs(v, func(v *Volume) { v.Data.Fork.Disk = 1 }) }
	otherClass := inTurn(stored(1, 64, 1, 5), ofClass(ClassSSD, 1, 2, 3, 5), ofClass(ClassHDD, 4))
	returns := diskBecomes(3, DiskOK)
	scenarios{
		"a spare fits":                after(lost).expect(spare),
		"that was just proposed":      after(lost, looks).expect(""),
		"that proposal was lost":      after(lost, looks, waits(spareAgainNs)).expect(spare),
		"a rebuild was just proposed": after(noSpare, lost, looks, func(w *world) { w.now -= 900 * ms }).expect(""),
		"the disk has just failed":    after(looks, waits(delayNs), fails(3)).expect(""),
		"spares are turned off":       after(config(0, 0), lost).expect(""),
		"its volume has forked":       after(lost, forked(1)).expect(""),
		"another volume has forked": after(stored(1, 64, 1, 2), fails(3), forked(2), looks, waits(delayNs)).
			expect(spare),
		"the disk is being evacuated":       after(lost, evacuates(3)).expect(rebuild),
		"no spare fits":                     after(noSpare, lost).expect(rebuild),
		"its class has space, but no spare": after(otherClass, hasFree(600, 5), lost).expect(rebuild),
		"but the rebuild would be blocked":  after(otherClass, lost, frozen(1)).expect(spare),
		"its class is unknown":              after(otherClass, ofClass("", 3, 5), lost).expect(spare),
		"its node turns out to be a whole rack": after(noSpare, inRacksNamed("abcde"),
			nodeIs(3, func(n *Node) { n.Rack = "" }), dies(3), looks, waits(delayNs), looks, inRacksNamed("abcde")).
			expect(""),
		"rebuilds are turned off": after(config(delayNs, 0), noSpare, lost).expect(""),
		"the disk is removed in time": after(noSpare, lost, looks,
			func(w *world) { w.State.Volumes, w.State.Disks = nil, w.State.Disks[:2] }).expect(""),
		"the disk returns in time": after(noSpare, lost, looks, returns).expect(""),
	}.run(t, storageWorld(5, stored(2, 1024, 1, 2, 3), config(delayNs, delayNs)), (*world).migrate)
}

func TestWhichLostDisksCountAsTooMany(t *testing.T) {
	retires := applies(&NodeRetire{Node: 3})
	scenarios{
		"a quarter":                    after(fails(3)).expect("[]"),
		"more":                         after(fails(3), fails(4)).expect("[3 4]"),
		"one's node is retired":        after(fails(3), fails(4), retires).expect("[]"),
		"one is still being rebuilt":   after(rebuilding(3), fails(4)).expect("[3 4]"),
		"one was rebuilt completely":   after(fails(3), rebuilding(4)).expect("[]"),
		"one was evacuated completely": after(fails(3), fails(4), evacuates(4)).expect("[]"),
	}.run(t, storageWorld(4, stored(2, 1024, 1, 2, 3)),
		func(w *world) string { return fmt.Sprint(TooManyLost(w.State)) })
}

func TestWhenAnUnfitSpareIsReported(t *testing.T) {
	tooSmall := hasFree(1, 4)
	scenarios{
		"it is too small": after(fails(3), tooSmall).expect("4"),
		"the disk works": after(tooSmall, ownerDoes(1, raid.VolumeCommand{Kind: raid.CmdStale, Disk: 3})).
			expect("0"),
		"the disk is still in sync":   after(diskBecomes(3, DiskFailed), tooSmall).expect("0"),
		"the disk is being evacuated": after(fails(3), tooSmall, evacuates(3)).expect("0"),
		"the disk is empty": after(fails(3), orphans(1), orphans(2), orphans(4),
			func(w *world) { w.State.Volumes = nil }).
			expect("0"),
		"the disk was removed": after(func(w *world) { w.State.Disks = w.State.Disks[:2] }).expect("0"),
	}.run(t, storageWorld(4, stored(2, 1024, 1, 2, 3)), func(w *world) string {
		spare, _ := UnfitSpare(w.State, 3)
		return fmt.Sprint(spare)
	})
}
