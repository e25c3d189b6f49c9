package plan

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	. "clade/membership"
	"clade/raid"
)

func describe(p *Schedule) string {
	steps := joined(p.Moves, func(m Step) string { return fmt.Sprintf("v%d %d>%d %s", m.Vol, m.From, m.To, m.Why) })
	for _, x := range p.Blocked {
		steps += fmt.Sprintf(", v%d %s blocked", x.Vol, x.Reason)
	}
	for _, x := range p.Deferred {
		steps += fmt.Sprintf(", v%d defers %d MiB on %d", x.Vol, x.MiB, x.Disk)
	}
	return strings.TrimPrefix(steps, ", ")
}

// schedule describes all migrations that are due.
func (w *world) schedule() string { return describe(Migrations(w.State, CurrentOptions(w.State))) }

// obstacles lists why migrations are blocked.
func (w *world) obstacles() string {
	return joined(Migrations(w.State, CurrentOptions(w.State)).Blocked,
		func(x Blocked) string { return x.Why.String() })
}

func onMachinesNamed(names string) change { return func(w *world) { w.SetMachines(names) } }

func inRacksNamed(names string) change {
	return func(w *world) {
		for i, name := range names {
			w.State.Nodes[i].Rack = string(name)
		}
	}
}

func domainIs(d FailureDomain) change { return volumeIs(1, func(v *Volume) { v.Domain = d }) }

// addsDisk adds a disk of 10 GiB to a node.
func addsDisk(n raid.NodeID) change { return func(w *world) { addDisk(w.State, n, 10<<10) } }

func replacedBy(old, replacement raid.DiskID) change {
	return diskIs(old, func(d *Disk) { d.Evacuating, d.Replacement = true, replacement })
}

// Mirror 1 is on disks 1 and 2, and mirror 2 fills disks 3 and 4. Only disk 2 has free space, which
// is of no use to mirror 1.
func TestWhichShardsMakeSpaceForOthers(t *testing.T) {
	const blocked, twoSteps = "v1 leaves blocked", "v2 3>2 room, v1 1>3 leaves"
	full := hasFree(0, 3, 4)
	second := inTurn(stored(1, 512, 3, 4), full)
	ssds := inTurn(ofClass(ClassSSD, 1, 2, 3, 4), inClassSSD(1, true))
	hardDisk := inTurn(addsDisk(1), ofClass(ClassHDD, 5))
	scenarios{
		"another volume's shard":       after(second, evacuates(1)).expect(twoSteps),
		"not one that is too small":    after(stored(1, 256, 3, 4), full, evacuates(1)).expect(blocked),
		"not one of a forced volume":   after(second, frozen(2), evacuates(1)).expect(blocked),
		"not one of a pinned volume":   after(second, pinned(2, 3, 4), evacuates(1)).expect(blocked),
		"unless it stays on its disks": after(second, pinned(2, 2, 3, 4), evacuates(1)).expect(twoSteps),
		"not one whose layout changes": after(second, wantsLayout(2, 1, 0), evacuates(1)).
			expect("v2 0>2 layout, v1 leaves blocked"),
		"not for an operator's choice": after(second, chooses(1, 2, 3)).expect("v1 chosen blocked"),

		"rather than leave the class": after(second, ssds, hardDisk, hasFree(512, 5), inClassSSD(2, true),
			rebuilding(1)).
			expect("v2 3>2 room, v1 1>3 lost"),
		"not on a disk of another class": after(second, ssds, ofClass(ClassHDD, 3), evacuates(1)).
			expect("v2 4>2 room, v1 1>4 leaves"),
		"not one that would leave its class": after(second, ofClass(ClassSSD, 3, 4), inClassSSD(2, true),
			evacuates(1)).expect(blocked),
		"unless the class is only preferred": after(second, ofClass(ClassSSD, 3, 4), inClassSSD(2, false),
			evacuates(1)).expect(twoSteps),
	}.run(t, storageWorld(4, stored(1, 512, 1, 2)), (*world).schedule)
}

// One extent is on disks 1 and 2, and the other fills disks 3 and 4.
func TestAVolumeMakesSpaceOnItsChosenDisks(t *testing.T) {
	scenarios{
		"all but the first are chosen": after(chooses(1, 2, 3, 4)).expect("v1 3>2 room, v1 1>3 chosen"),
		"the third is not chosen":      after(chooses(1, 2, 4)).expect("v1 4>2 room, v1 1>4 chosen, v1 chosen blocked"),
	}.run(t, storageWorld(4, stored(1, 2048, 1, 2, 3, 4), hasFree(0, 3, 4)), (*world).schedule)
}

// The volume is on disks 1 to 3. Of the empty disks 4 and 5, the first has more space.
func TestWhereAShardGoes(t *testing.T) {
	const to4, to5 = "v1 3>4 leaves", "v1 3>5 leaves"
	resyncing := volumeIs(1, func(v *Volume) { v.Data.Members = append(v.Data.Members, raid.Member{Disk: 4}) })
	member := volumeIs(1, func(v *Volume) {
		v.Data.Members = append(v.Data.Members,
			raid.Member{Disk: 4, InSync: true})
	})
	scenarios{
		"to the emptiest disk":        after(evacuates(3)).expect(to4),
		"also if the volume uses it":  after(evacuates(3), member).expect(to4),
		"but not if it is resyncing":  after(evacuates(3), resyncing).expect(to5),
		"to the emptiest machine":     after(evacuates(3), addsDisk(5), hasFree(6<<10, 6)).expect("v1 3>6 leaves"),
		"to a disk of the same class": after(evacuates(3), ofClass(ClassSSD, 3, 5)).expect(to5),
		"to a replacement of any class": after(ofClass(ClassSSD, 1, 2, 3, 4), inClassSSD(1, true), replacedBy(3, 5)).
			expect(to5),
		"not there at an older level": after(ofClass(ClassSSD, 1, 2, 3, 4), inClassSSD(1, true), replacedBy(3, 5),
			atLevel(capClasses)).expect(to4),
		"not to another shard's machine": after(onMachinesNamed("abcad"), domainIs(DomainNode), evacuates(3)).
			expect(to5),
		"whatever the failure domain": after(onMachinesNamed("abcad"), domainIs(DomainDisk), evacuates(3)).
			expect(to5),
		"nowhere, if its disk is back": after(rebuilding(3), diskBecomes(3, DiskOK)).expect(""),
		"a lost disk is rebuilt only once": after(evacuates(3), rebuilding(3), hasFree(0, 4, 5)).
			expect("v1 lost blocked"),
		"two shards of an extent": after(evacuates(2), evacuates(3)).expect("v1 2>4 leaves, v1 3>5 leaves"),

		"not to a disk reserved for parity": after(wantsParity(4), evacuates(3)).expect("v1 3>5 leaves, v1 0>4 parity"),
		"but within its own machine": after(domainIs(DomainMachine), onMachinesNamed("abccd"), addsDisk(5),
			wantsParity(4), evacuates(3), hasFree(0, 5, 6), addsDisk(3), hasFree(0, 4)).
			expect("v1 3>7 leaves, v1 parity blocked"),
		"nor beside that disk": after(addsDisk(4), wantsParity(4), evacuates(3)).
			expect("v1 3>5 leaves, v1 0>4 parity"),
		"a vacated disk's node is left too": after(addsDisk(3), wantsParity(3)).expect("v1 3>4 parity, v1 0>3 parity"),

		"off a destination that is evacuated": after(evacuates(3), plansShard(MoveEvacuate, 3, 4), begins,
			evacuates(4)).
			expect("v1 4>5 leaves"),
		"back, if its source may stay": after(plansShard(MoveRebalance, 3, 4), begins, evacuates(4)).
			expect("v1 4>3 leaves"),
		"into the space of a cancelled migration": after(evacuates(3), plansShard(MoveEvacuate, 3, 4), begins,
			hasFree(0, 4, 5), drops).expect(to4),
	}.run(t, storageWorld(5, stored(2, 1024, 1, 2, 3), hasFree(5<<10, 5)), (*world).schedule)
}

// drops cancels the running migration of volume 1.
func drops(w *world) { w.Must(1, &MoveDrop{Vol: 1, Gen: w.vol().MigrationGen()}) }

func TestAPlanMayAssumeThatAWorkingDiskIsLost(t *testing.T) {
	w := migrating(ofClass(ClassSSD, 1, 2, 3), inClassSSD(1, true), hasFree(0, 6))(t)
	if got := describe(Migrations(w.State, Options{Lost: raid.DiskSet{3, 4}})); got != "v1 3>5 lost" {
		t.Errorf("got %q, want a rebuild on disk 5, outside the class", got)
	}
}

func TestWhyAShardCannotLeaveItsDisk(t *testing.T) {
	const (
		name    = "e7.1 (2+1) "
		noSpace = "the other disks that " + name + "may use have too little space for its data on disk 3"
		noNode  = name + "needs disks on 3 nodes, without "
	)
	bound := inTurn(ofClass(ClassSSD, 1, 2, 3, 4), inClassSSD(1, true))
	removed := applies(&DiskRemove{Disk: 4})
	scenarios{
		"the volume was forced": after(frozen(1), bound).expect(name +
			"may have lost disks permanently, and cannot be migrated until it is fully redundant: see clade status"),
		"it lacks disks": after(tooFewDisks).expect(name +
			"has too few working disks, and can be migrated only while it is served: bring them back first"),
		"the other disk is full":      after(hasFree(0, 4)).expect(noSpace + ": add a disk first"),
		"it is full, and is away too": after(hasFree(0, 4), dies(4)).expect(noSpace + ": add a disk first"),
		"it is the full replacement":  after(hasFree(0, 4), replacedBy(3, 4)).expect(noSpace + ": add a disk first"),
		"the replacement is away": after(bound, replacedBy(3, 4), dies(4)).
			expect("the disk that replaces disk 3 does not work, " +
				"or node n4 is down or drained: bring it back, or migrate the data to other disks: " +
				"clade disk evacuate 3"),
		"only a disk beside another shard is away": after(hasFree(0, 4), addsDisk(2), diskBecomes(5, DiskDetached)).
			expect(noSpace + ": add a disk first"),
		"its class is full": after(hasFree(0, 4), bound).expect(noSpace + ", counting only the disks of class ssd: " +
			"add a disk of that class first, or choose another class (clade volume migrate --class)"),
		"a rebuild may use any class": after(hasFree(0, 4), bound, rebuilding(3)).
			expect(noSpace + ": add a disk first"),
		"a pinned volume has no class advice": after(hasFree(0, 4), bound, pinned(1, 1, 2, 3)).
			expect(noSpace + ": add a disk first"),
		"the other disk has another class": after(bound, ofClass(ClassHDD, 4)).expect(noNode +
			"disk 3 there are 2, counting only the disks of class ssd: " +
			"add a disk of that class first, or choose another class (clade volume migrate --class)"),
		"a node has no rack": after(hasFree(0, 4), nodeIs(4, func(n *Node) { n.NeedsRack = true })).expect(noNode +
			"disk 3 there are 2: add a disk first; node n4 gets no shards until it has a rack " +
			"(clade node set n4 --rack NAME)"),
		"its node is down, and no other is left": after(removed, dies(3)).
			expect(noNode + "n3 there are 2: add a node first"),
		"its node is down, and has a full disk": after(removed, addsDisk(3), hasFree(0, 5), dies(3)).
			expect(noSpace + ": add a disk first"),
		"the volume needs only disks": after(removed, dies(3), domainIs(DomainDisk)).
			expect(name + "needs 3 disks, without disk 3 there are 2: add a disk first"),
	}.run(t, storageWorld(4, stored(2, 1024, 1, 2, 3), evacuates(3)), (*world).obstacles)
}

// The volume is on disks 1 to 3, and is to become a mirror.
func TestWhatALayoutChangeSchedules(t *testing.T) {
	const mirror = "v1 0>4 layout, v1 0>5 layout"
	running := inTurn(plansLayout, begins)
	scenarios{
		"before it begins":                after().expect(mirror),
		"once it is planned":              after(plansLayout).expect(""),
		"while it runs":                   after(running).expect(""),
		"on the chosen disks":             after(running, chooses(1, 4, 5)).expect(""),
		"other disks are preferred":       after(running, pinned(1, 1, 2, 3)).expect(""),
		"after it was cancelled":          after(running, hasFree(0, 1, 2, 3, 4, 5, 6), drops).expect(mirror),
		"after it was undone":             after(running, undone).expect(""),
		"other disks are chosen":          after(running, chooses(1, 5, 6)).expect("v1 0>5 layout, v1 0>6 layout"),
		"a destination is evacuated":      after(running, evacuates(4)).expect("v1 0>5 layout, v1 0>6 layout"),
		"another layout than the planned": after(plansLayout, wantsLayout(1, 1, 0)).expect("v1 0>4 layout"),
		"another layout than the running": after(running, wantsLayout(1, 1, 0)).expect("v1 0>4 layout"),
		"an evacuation waits for it":      after(running, evacuates(3)).expect("v1 defers 512 MiB on 3"),
		"a rebuild restarts it": after(running, hasFree(0, 1, 2), rebuilding(3), evacuates(3)).
			expect("v1 3>4 lost, v1 0>5 layout, v1 0>6 layout"),
		"the volume was forced": after(frozen(1)).expect("v1 layout blocked"),
		"the space of its old shards is not rebalanced": after(running, rebalanceIsOn, stored(1, 512, 1, 2),
			hasFree(8<<10, 1, 2, 3), hasFree(8<<10+1200, 4, 5, 6)).expect(""),
	}.run(t, migrating(wantsLayout(1, 1, 1)), (*world).schedule)
}

// Volume 2 has lost disk 6, and only the new mirror of volume 1 is in the way of its rebuild.
func TestWhenALayoutChangeIsDiscardedForARebuild(t *testing.T) {
	scenarios{
		"its volume is healthy":                     after().expect(rebuildFirst),
		"its volume has lost disks during the copy": after(tooFewDisks).expect(""),
		"the copy is complete, but a cutover has failed": after(copied, tooFewDisks,
			volumeIs(1, func(v *Volume) { v.Retries = 1 })).expect(""),
		"its volume has too few disks":   after(copied, tooFewDisks).expect(""),
		"its volume's disks are unknown": after(unsure).expect(""),
	}.run(t, migrating(addsDisk(1), wantsLayout(1, 1, 1), hasFree(0, 1, 2, 3, 6, 7), plansLayout, begins,
		hasFree(512, 6, 7), stored(1, 512, 6, 7), hasFree(0, 4, 5), rebuilding(6)), (*world).cancelReason)
}

func TestWhyALayoutCannotBePlaced(t *testing.T) {
	scenarios{
		"the chosen disks are full": after(hasFree(0, 1, 2), chooses(1, 1, 2, 3), wantsLayout(1, 1, 1)).
			expect("e7.1 as 1+1 " +
				"needs 2048 MiB in addition to its current shards, and the chosen disks have too little space: " +
				"choose more disks"),
		"there are too many shards": after(manyExtents(2100), atLevel(capMigration), wantsLayout(2, 30, 2)).
			expect("e7.2 as 30+2 would need 67200 new shards in one step, and the limit is 65536: copy it to a new " +
				"volume"),
		"there are too few disks": after(domainIs(DomainDisk), wantsLayout(1, 6, 1)).
			expect("e7.1 as 6+1 needs 7 disks, but only 6 are available: add a disk first"),
		"a thin volume that is nearly starved anyway is no reason": after(thinVolume(1, 1, 4, 5),
			hasFree(0, 1, 2, 3, 4),
			hasFree(1024, 5), hasFree(0, 6), wantsLayout(1, 1, 0)).expect(""),
	}.run(t, migrating(), (*world).obstacles)
}

func TestWhatAddedParitySchedules(t *testing.T) {
	const blocked = "v1 parity blocked"
	scenarios{
		"before it begins":           after(wantsParity(4)).expect("v1 0>4 parity"),
		"once it is planned":         after(wantsParity(4), plansParity).expect(""),
		"while its disk is vacated":  after(wantsParity(3), plansShard(MoveParity, 3, 4)).expect("v1 0>3 parity"),
		"its disk cannot be vacated": after(wantsParity(3), hasFree(0, 4, 5, 6)).expect(blocked),
		"its disk is away":           after(wantsParity(4), dies(4)).expect(blocked),
		"the volume was forced":      after(wantsParity(4), frozen(1)).expect(blocked),
	}.run(t, migrating(), (*world).schedule)
}

// Disks 1 and 2 hold 2 GiB of a mirror in four shards each, and disks 3 and 4 are empty.
func TestWhatIsRebalanced(t *testing.T) {
	inProgress := func(w *world) { w.State.Moving.RebalancedMiB = 1 }
	oneNode := inTurn(hasFree(8<<10, 3, 4), addsDisk(1), hasFree(0, 2))
	scenarios{
		"a large difference":             after().expect("4"),
		"a difference below two shards":  after(inProgress, hasFree(8<<10+1000, 3, 4)).expect("0"),
		"a moderate one":                 after(hasFree(20<<10, 1, 2), hasFree(21<<10, 3, 4)).expect("0"),
		"that one, once it has begun":    after(hasFree(20<<10, 1, 2), hasFree(21<<10, 3, 4), inProgress).expect("2"),
		"a forced volume":                after(frozen(1)).expect("0"),
		"a volume that gets parity":      after(wantsParity(4)).expect("0"),
		"shards outside their class":     after(ofClass(ClassHDD, 1, 2, 3, 4), inClassSSD(1, false)).expect("0"),
		"while classes are detected":     after(ofClass(ClassSSD, 1, 3)).expect("0"),
		"while an evacuation is blocked": after(stored(3, 3, 1, 2, 3, 4), evacuates(4)).expect("0"),
		"between the disks of a machine": after(oneNode, hasFree(0, 3, 4)).expect("2"),
		"a moderate difference there": after(addsDisk(1), hasFree(0, 2, 3, 4), hasFree(20<<10, 1), hasFree(21<<10, 5)).
			expect("0"),
		"one that is moderate for the larger disk": after(addsDisk(1), hasFree(0, 2, 3, 4), hasFree(20<<10, 1),
			hasFree(22<<10+210, 5)).expect("0"),
		"not onto disks that are too small": after(hasFree(0, 1, 2), hasFree(500, 3, 4), addsDisk(3), addsDisk(3),
			hasFree(500, 5, 6)).expect("0"),
		"onto a machine with many fuller disks": after(hasFree(2<<10, 1, 2), hasFree(0, 4), addsDisk(3), addsDisk(3),
			hasFree(1<<10, 3, 5, 6)).expect("1"),
	}.run(t, storageWorld(4, halves(4), rebalanceIsOn), func(w *world) string {
		moves := Migrations(w.State, CurrentOptions(w.State)).Moves
		return fmt.Sprint(len(slices.DeleteFunc(moves, func(m Step) bool { return m.Why != MoveRebalance })))
	})
}

// halves adds a mirror on disks 1 and 2 with some extents of 512 MiB.
func halves(extents uint64) change {
	return func(w *world) {
		w.Must(1, &Create{Slot: 1, Name: "v1", SizeBytes: extents << 29, ExtentMiB: 512, Disks: raid.DiskSet{1, 2},
			Layout: raid.Layout{K: 1, M: 1, UnitBytes: 64 << 10}})
		pinned(1)(w)
		w.own(1, 1)
	}
}

func borrowed(d raid.DiskID) change {
	return inTurn(ofClass(ClassSSD, 1, 2, 3, 4), ofClass(ClassHDD, d), inClassSSD(1, true),
		volumeIs(1, func(v *Volume) { v.Choice.Borrowed = raid.DiskSet{d} }))
}

func separating(w *world) {
	inTurn(onMachinesNamed("aabc"), volumeIs(1, func(v *Volume) { v.Domain, v.Separating = DomainMachine, true }))(w)
}

func perRack(limit int) change { return volumeIs(1, func(v *Volume) { v.Choice.PerRack = limit }) }

func TestALimitedScheduleStopsEarly(t *testing.T) {
	for name, cause := range map[string]change{
		"evacuation":            evacuates(2),
		"separation":            separating,
		"spreading over racks":  inTurn(inRacksNamed("aabc"), perRack(1)),
		"return to the class":   borrowed(2),
		"rebalancing":           rebalanceIsOn,
		"rebalancing on a node": inTurn(rebalanceIsOn, addsDisk(1), hasFree(0, 2, 3, 4)),
		"added parity":          wantsParity(2),
	} {
		t.Run(name, func(t *testing.T) {
			s := storageWorld(4, halves(4), cause)(t).State
			opt := CurrentOptions(s)
			all := Migrations(s, opt).Moves
			opt.Limit = 1
			if first := Migrations(s, opt); len(all) < 2 || !slices.Equal(first.Moves,
				all[:1]) || first.Blocked != nil {
				t.Errorf("%+v, want the first of %+v", first, all)
			}
		})
	}
}

// The mirror has one extent, on disks 1 and 2.
func TestShardsThatMigrateWithoutARequest(t *testing.T) {
	crowded := inTurn(inRacksNamed("aabb"), perRack(1))
	thin := func(named bool) change { return inTurn(thinVolume(1, 0, 4), inClassSSD(2, named)) }
	tight := hasFree(600, 3) // and a tenth of the class is more than the rest
	scenarios{
		"two share a failure domain": after(separating).expect("v1 2>3 apart"),
		"nobody has asked to part them": after(separating, volumeIs(1, func(v *Volume) { v.Separating = false })).
			expect(""),
		"the volume was forced":        after(separating, frozen(1)).expect(""),
		"only another class has space": after(separating, ofClass(ClassSSD, 1, 2), inClassSSD(1, true)).expect(""),

		"a rack has too many":           after(crowded).expect("v1 2>3 apart"),
		"the volume has no limit":       after(crowded, perRack(0)).expect(""),
		"it cannot be migrated":         after(crowded, frozen(1)).expect(""),
		"an operator is migrating it":   after(crowded, chooses(1, 1, 2, 3)).expect(""),
		"the other rack is full":        after(inRacksNamed("aaab"), perRack(1), hasFree(0, 4)).expect(""),
		"its chosen disk there is full": after(crowded, pinned(1, 1, 2, 3), hasFree(0, 3)).expect(""),

		"a borrowed disk":                  after(borrowed(2)).expect("v1 2>3 class"),
		"in a cluster with racks":          after(borrowed(2), inRacksNamed("abcd")).expect("v1 2>3 class"),
		"not into the other shard's rack":  after(borrowed(2), inRacksNamed("abaa")).expect(""),
		"of a volume whose layout changes": after(borrowed(2), wantsLayout(1, 1, 0)).expect("v1 0>3 layout"),
		"of a forced volume":               after(borrowed(2), frozen(1)).expect(""),
		"of one that gets parity":          after(borrowed(2), wantsParity(4)).expect("v1 0>4 parity"),
		"the class has space only beside the other shard": after(borrowed(2), hasFree(0, 3, 4), addsDisk(3),
			ofClass(ClassHDD, 5)).expect(""),
		"or only on its machine": after(borrowed(2), onMachinesNamed("abaa"), domainIs(DomainNode)).
			expect(""),
		"a pool needs the class's last space": after(borrowed(2), thin(true), hasFree(0, 1, 4), tight).expect(""),
		"that pool may use other classes": after(borrowed(2), thin(false), hasFree(0, 1, 4), tight).
			expect("v1 2>3 class"),
		"only thick volumes are bound to it": after(borrowed(2), stored(1, 1024, 1, 4), hasFree(0, 1, 4), tight).
			expect("v1 2>3 class"),
	}.run(t, storageWorld(4, halves(1)), (*world).schedule)
}

// The mirror is on disks 1 and 2, in two racks.
func TestWhichMigrationsWeakenAVolume(t *testing.T) {
	scenarios{
		"to another rack":       after(chooses(1, 1, 4)).expect("false"),
		"into the other's rack": after(chooses(1, 1, 3)).expect("true"),
		"it was in one rack":    after(inRacksNamed("aaab"), chooses(1, 1, 3)).expect("false"),
		"a layout that survives a rack follows": after(chooses(1, 1, 3), plansShard(MoveChosen, 2, 3),
			chooses(1, 1, 2, 3, 4), wantsLayout(1, 2, 2)).expect("false"),
		"added parity covers it":  after(hasFree(0, 4), wantsParity(2)).expect("false"),
		"a layout without parity": after(wantsLayout(1, 1, 0)).expect("true"),
	}.run(t, storageWorld(4, halves(1), inRacksNamed("abab")), func(w *world) string {
		return fmt.Sprint(Migrations(w.State, Options{}).Weakened[1])
	})
}

func TestWhichDisksOfALostRackAreAwaited(t *testing.T) {
	scenarios{
		"one that worked":       after().expect("true"),
		"one that had failed":   after(fails(3)).expect("false"),
		"one that is evacuated": after(evacuates(3)).expect("false"),
	}.run(t, storageWorld(4, inRacksNamed("aabb"), dies(3), dies(4)), func(w *world) string {
		return fmt.Sprint(AwaitsRack(w.State, w.State.Disk(3)))
	})
}

func TestALayoutChangeFollowsARunningMigration(t *testing.T) {
	w := migrating(evacuates(3), plansShard(MoveEvacuate, 3, 4), begins, wantsLayout(1, 1, 0))(t)
	if got := w.schedule(); got != "v1 0>5 layout" {
		t.Errorf("got %q, want a new shard on disk 5", got)
	}
	if got := RetainedLayoutShards(w.vol(), w.State); got != nil {
		t.Errorf("the evacuation's shards count for the new layout: %+v", got)
	}
}

// A recovery leaves such shards if it does not find a disk.
func TestAShardOnAnUnknownDiskBlocksNoOther(t *testing.T) {
	scenarios{
		"an evacuation":                 after(evacuates(2)).expect("v1 2>4 leaves"),
		"with racks":                    after(evacuates(2), inRacksNamed("abcdef")).expect("v1 2>4 leaves"),
		"with nodes as failure domains": after(domainIs(DomainNode), evacuates(2)).expect("v1 2>4 leaves"),
		"a separation":                  after(separating).expect("v1 2>4 apart"),
		"a layout change":               after(wantsLayout(1, 1, 0)).expect("v1 0>4 layout"),
		"the shard itself moves to the chosen disks": after(chooses(1, 1, 2, 4)).expect("v1 3>4 chosen"),
		"also across nodes": after(domainIs(DomainNode), onMachinesNamed("abcade"), chooses(1, 1, 2, 4)).
			expect("v1 3>4 chosen"),
		"which are full": after(chooses(1, 1, 2, 4), hasFree(0, 4)).
			expect("v1 chosen blocked"),
	}.run(t, migrating(), func(w *world) string {
		w.State.Disks = slices.Delete(w.State.Disks, 2, 3)
		return w.schedule()
	})
}

func TestOnlyTheExcessLeavesACrowdedRack(t *testing.T) {
	w := storageWorld(6, stored(3, 3, 1, 2, 3, 4), inRacksNamed("aaabcd"), perRack(2))(t)
	if got := w.schedule(); got != "v1 3>5 apart" {
		t.Errorf("got %q, want one shard to leave rack a", got)
	}
}
