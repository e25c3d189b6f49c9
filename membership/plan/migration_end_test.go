package plan

import (
	"strings"
	"testing"

	. "clade/membership"
	"clade/raid"
)

const (
	destinationLeaves = "a destination disk is being evacuated"
	otherDisks        = "an operator has chosen other disks"
	rebuildFirst      = "the rebuild of a lost disk has priority"
)

// cancelReason returns why the leader cancels the migration of volume 1, if it does.
func (w *world) cancelReason() string {
	_, why, _ := strings.Cut(w.migrate(), "migration of volume v1 is cancelled: ")
	return why
}

// migrating returns a cluster of six nodes with a volume on disks 1 to 3, after some changes.
func migrating(changes ...change) func(*testing.T) *world {
	return storageWorld(6, stored(2, 1024, 1, 2, 3), inTurn(changes...))
}

func undone(w *world) { w.Must(1, &VolumeMove{Vol: 1, Undo: true}) }

func unsure(w *world) { volumeIs(1, func(v *Volume) { v.Data.Unsure = true })(w) }

// tooFewDisks leaves volume 1 with one of its three disks.
func tooFewDisks(w *world) { inTurn(diskBecomes(1, DiskFailed), diskBecomes(2, DiskFailed))(w) }

func ofClass(class DiskClass, disks ...raid.DiskID) change {
	return func(w *world) {
		for _, d := range disks {
			w.State.Disk(d).Class = class
		}
	}
}

func inClassSSD(v raid.VolumeID, named bool) change {
	return volumeIs(v, func(v *Volume) { v.Choice.Class = VolumeClass{Name: ClassSSD, Named: named} })
}

func TestWhenAnEvacuationIsCancelled(t *testing.T) {
	stalls := inTurn(looks, waits(stallNs))
	scenarios{
		"its destination is evacuated":    after(evacuates(4)).expect(destinationLeaves),
		"orphaned data is found too late": after(begins, orphans(4)).expect(""),
		"the copying takes long":          after(begins, stalls).expect(""),
		"its destination stays away": after(begins, dies(4), stalls).
			expect("a destination disk has been unavailable for too long"),
		"migrations are paused":         after(begins, paused).expect("an operator has paused all migrations"),
		"but it may hold the last copy": after(begins, paused, frozen(1)).expect(""),
		"another disk is being rebuilt": after(begins, rebuilding(2)).expect(""),
		"its source is unknown after a recovery": after(func(w *world) { w.State.Disks = w.State.Disks[3:] }).
			expect(""),
		"its destination is unknown": after(func(w *world) { w.State.Disks = w.State.Disks[:3] }).
			expect(""),
		"other disks are chosen":                after(chooses(1, 1, 2, 5)).expect(""),
		"the volume is forced before it begins": after(frozen(1)).expect(""),
		"a thin volume lacks space":             after(thinVolume(2, 1, 4, 5, 6), hasFree(0, 4)).expect(""),
	}.run(t, migrating(evacuates(3), plansShard(MoveEvacuate, 3, 4)), (*world).cancelReason)
}

func TestWhenARebuildIsCancelled(t *testing.T) {
	scenarios{
		"the disk stays lost":          after().expect(""),
		"the disk is back":             after(diskBecomes(3, DiskOK)).expect("the disk is back"),
		"it is back, but must go away": after(diskBecomes(3, DiskOK), evacuates(3)).expect(""),
	}.run(t, migrating(fails(3), plansShard(MoveLost, 3, 4)), (*world).cancelReason)
}

func TestWhenAMigrationToChosenDisksIsCancelled(t *testing.T) {
	scenarios{
		"the choice stands":          after().expect(""),
		"it is undone":               after(undone).expect(otherDisks),
		"it has ended":               after(volumeIs(1, func(v *Volume) { v.Choice.Moves = false })).expect(otherDisks),
		"the source is now chosen":   after(chooses(1, 1, 3, 4)).expect(otherDisks),
		"the destination is no more": after(chooses(1, 1, 2, 5)).expect(otherDisks),
	}.run(t, migrating(chooses(1, 1, 2, 4), plansShard(MoveChosen, 3, 4)), (*world).cancelReason)
}

func TestWhenAddedParityIsCancelled(t *testing.T) {
	const changed = "the request for more parity was cancelled, or the volume has changed"
	adding := inTurn(wantsParity(4), plansParity)
	vacating := inTurn(wantsParity(3), plansShard(MoveParity, 3, 4))
	scenarios{
		"the request stands":       after(adding).expect(""),
		"the volume grows":         after(adding, applies(&Grow{Vol: 1, SizeBytes: 2 << 30})).expect(changed),
		"its disk is evacuated":    after(adding, evacuates(4)).expect(destinationLeaves),
		"a disk is to be vacated":  after(vacating).expect(""),
		"a disk is being vacated":  after(vacating, begins).expect(""),
		"that is no longer needed": after(vacating, begins, undone).expect(changed),
	}.run(t, migrating(), (*world).cancelReason)
}

// The volume becomes a mirror on disks 4 and 5.
func TestWhenALayoutChangeIsCancelled(t *testing.T) {
	const cancelled, lostDisks = "the layout change was cancelled", "the volume has permanently lost disks"
	starves := inTurn(thinVolume(1, 1, 4, 5), hasFree(0, 1, 2, 3, 4, 5, 6))
	retried := volumeIs(1, func(v *Volume) { v.Retries = 1 })
	scenarios{
		"the request stands":            after().expect(""),
		"another layout is requested":   after(wantsLayout(1, 3, 1)).expect(cancelled),
		"its disks are chosen":          after(chooses(1, 4, 5)).expect(""),
		"other disks are chosen":        after(chooses(1, 5, 6)).expect(otherDisks),
		"a destination is evacuated":    after(evacuates(4)).expect(destinationLeaves),
		"a thin volume needs the space": after(begins, starves).expect("a thin or snapshotted volume needs the space"),
		"but the cutover is due":        after(begins, copied, starves).expect(""),
		"a disk must be rebuilt":        after(begins, rebuilding(3)).expect(rebuildFirst),
		"the cutover makes that moot":   after(begins, copied, rebuilding(3)).expect(""),
		"unless a cutover has failed":   after(begins, copied, rebuilding(3), retried).expect(rebuildFirst),

		"an incomplete copy is useless":         after(begins, undone, tooFewDisks).expect(cancelled),
		"a complete copy may be the last one":   after(begins, copied, undone, tooFewDisks).expect(""),
		"only the disks know which copy counts": after(begins, undone, unsure).expect(""),
		"they are asked before it begins":       after(unsure).expect(""),
		"the volume was forced":                 after(begins, copied, frozen(1)).expect(lostDisks),
	}.run(t, migrating(wantsLayout(1, 1, 1), plansLayout), (*world).cancelReason)
}

func TestWhenAnOptionalMigrationIsCancelled(t *testing.T) {
	const off = "rebalancing was turned off"
	rebalances := inTurn(rebalanceIsOn, plansShard(MoveRebalance, 3, 4))
	returns := inTurn(ofClass(ClassSSD, 1, 2, 4), inClassSSD(1, true), plansShard(MoveReturn, 3, 4))
	scenarios{
		"rebalancing continues":         after(rebalances).expect(""),
		"it is turned off":              after(rebalances, applies(&SetMoving{Rebalance: new(false)})).expect(off),
		"the volume is pinned":          after(rebalances, pinned(1, 1, 2, 3)).expect(off),
		"a disk must be rebuilt":        after(rebalances, rebuilding(2)).expect(rebuildFirst),
		"that is its own destination":   after(rebalances, begins, rebuilding(4)).expect(""),
		"a shard returns to its class":  after(returns).expect(""),
		"its disk has joined the class": after(returns, ofClass(ClassSSD, 3)).expect("a class has changed"),
	}.run(t, migrating(), (*world).cancelReason)
}

// The volume is on disks 1 to 3, and node 1 serves it.
func TestWhenARequestIsComplete(t *testing.T) {
	replaced := func(d raid.DiskID) change { return applies(&DiskEvacuate{Disk: d, Gen: 1, Remove: true}) }
	retires := applies(&NodeRetire{Node: 6})
	const retired = "node n6 is retired and holds no data"
	parted := volumeIs(1, func(v *Volume) { v.Separating = true })
	scenarios{
		"a replaced disk is empty":     after(replaced(6)).expect("disk 6 was replaced, and is empty"),
		"it holds shards":              after(replaced(3), paused).expect(""),
		"it holds orphaned data":       after(replaced(6), orphans(6)).expect(""),
		"a retired node is empty":      after(retires).expect(retired),
		"its disk holds orphaned data": after(retires, orphans(6)).expect(""),
		"another node's disk does":     after(retires, orphans(5)).expect(retired),
		"it serves a volume":           after(owns(6, 1), retires).expect(""),
		"it served one before it died": after(owns(6, 1), retires, dies(6)).expect(retired),
		"a volume is on its chosen disks": after(chooses(1, 1, 2, 3, 4)).
			expect("volume v1 has the disks or the layout that were chosen for it"),
		"but is still migrating": after(evacuates(3), plansShard(MoveEvacuate, 3, 4), chooses(1, 1, 2, 4),
			pinned(1, 1, 2, 3, 4)).expect(""),
		"a volume's shards are apart": after(parted).expect("all shards of volume v1 are now on different machines"),
		"but one is migrating":        after(parted, evacuates(3), plansShard(MoveEvacuate, 3, 4)).expect(""),
	}.run(t, migrating(), (*world).migrate)
}

func TestWhenTemporarySettingsEnd(t *testing.T) {
	const ended = "no migrations remain"
	moving := func(m Moving) change { return func(w *world) { w.State.Moving = m } }
	fast, degraded := applies(&SetMoving{Fast: new(true)}), diskBecomes(3, DiskDetached)
	later := func(ns int64) change { return inTurn(looks, waits(ns)) }
	gone := moving(Moving{Gone: []Gone{{Disk: 9}}})
	scenarios{
		"the last migration has ended": after(moving(Moving{Begun: true})).expect(ended),
		"another waits for an owner":   after(moving(Moving{Begun: true}), evacuates(3), released(1)).expect(""),
		"fast mode was just set":       after(moving(Moving{Fast: true})).expect(""),
		"no migration has followed it": after(fast, later(awaitMovesNs)).expect(ended),
		"it was set again":             after(fast, later(awaitMovesNs), fast).expect(""),
		"there was nothing to rebalance": after(moving(Moving{Rebalance: true, Now: true}), later(awaitMovesNs)).
			expect(ended),
		"rebalancing waits for a disk": after(moving(Moving{Rebalance: true, Now: true, Begun: true}), degraded).
			expect(""),
		"it was interrupted": after(moving(Moving{Rebalance: true, RebalancedMiB: 1, Begun: true}), degraded).
			expect(""),
		"it was turned off":       after(moving(Moving{RebalancedMiB: 1, Begun: true}), degraded).expect(ended),
		"it has not begun":        after(moving(Moving{Rebalance: true, Begun: true}), degraded).expect(ended),
		"a disk was just removed": after(gone).expect(""),
		"a day ago": after(gone, later(goneNs)).
			expect("forgetting disks and nodes that were removed a day ago"),
		"a quiet day": after(later(goneNs)).expect(""),
	}.run(t, migrating(), (*world).migrate)
}

// Disk 4 has failed to allocate the shards of a migration.
func TestHowLongADiskThatFailedToAllocateIsAvoided(t *testing.T) {
	stalled := func(plans change) change {
		return inTurn(plans, looks, waits(stallNs), looks, func(w *world) {
			w.Must(1, &MoveDrop{Vol: 1, Gen: w.vol().Planned.Gen})
		})
	}
	evacuation := inTurn(evacuates(3), stalled(plansShard(MoveEvacuate, 3, 4)))
	scenarios{
		"the next attempt":        after(evacuation).expect("disk 5"),
		"hours later":             after(evacuation, waits(avoidNs)).expect("disk 4"),
		"no other disk has space": after(evacuation, hasFree(0, 5, 6)).expect("disk 4"),
		"a layout needs the disk": after(hasFree(0, 1, 2, 3, 6), wantsLayout(1, 1, 1), stalled(plansLayout)).
			expect("disks 4 and 5"),
	}.run(t, migrating(), func(w *world) string {
		w.now += 1e9
		for _, d := range w.p.planMigrations(w.State, w.now) {
			w.Must(1, d.Propose)
		}
		return w.vol().Planned.Disks().Text()
	})
}

// The planned shards would extend a copy of the first extent, which no longer exists.
func TestAPlanThatContinuesADiscardedLayoutChangeIsCancelled(t *testing.T) {
	w := storageWorld(6, stored(2, 2048, 1, 2, 3), wantsLayout(1, 1, 1), plansLayout)(t)
	w.vol().Planned.Shards = w.vol().Planned.Shards[2:]
	if got := w.cancelReason(); got != "the volume has changed since the migration was planned" {
		t.Errorf("the reason is %q", got)
	}
}
