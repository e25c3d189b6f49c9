package blockmap

import (
	"bytes"
	"testing"

	"clade/raid"
)

// reuse overwrites the freed blocks, so that a tree that still names one reads wrong data.
func (s *straight) reuse() {
	s.m.head.next = 0
	for l := range uint64(32) {
		s.mustWrite(5*leafBlocks+2*l, filled(0xEE))
	}
}

// In a flattened clone, a tree's entry 0 names a block of the base tree, and no other entry does.
func TestADeletionFreesACopiedBlockOnlyWithItsLastUser(t *testing.T) {
	for name, c := range map[string]struct {
		deleted, kept uint32
		holds         byte
	}{
		"the snapshot that inherits it":        {1, 2, 2},
		"the snapshot that has overwritten it": {2, 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			clone := newCloned(t, 4, map[uint64]byte{0: 1, 1: 7})
			clone.create("inherits")
			clone.mustWrite(0, filled(2))
			clone.create("overwritten")
			clone.mustWrite(0, filled(3))
			clone.flatten()
			clone.restart()
			clone.parent = nil
			predicted := clone.tally(c.deleted)
			expect(t, "freed blocks", clone.freeSnapshots(c.deleted), predicted)
			clone.reuse()
			clone.expectBlock(c.kept, 0, c.holds)
			clone.expectBlock(c.kept, 1, 7)
			clone.expectBlock(0, 0, 3)
		})
	}
}

func TestAnOverwriteFreesACopiedBlockUnlessASnapshotInheritsIt(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		c := newCloned(t, 4, map[uint64]byte{0: 1, 1: 7})
		if snapshot {
			c.create("a")
		}
		c.mustWrite(2, filled(2))
		c.flatten()
		free := c.m.Space().Free
		c.mustWrite(0, filled(3))
		expect(t, "space is used", c.m.Space().Free < free, snapshot)
		if c.reuse(); snapshot {
			c.expectBlock(1, 0, 1)
		}
		c.expectBlock(0, 1, 7)
	}
}

func TestADeletionWorksInBoundedSteps(t *testing.T) {
	for name, c := range map[string]struct {
		gap      uint64 // between the logical blocks
		pageBits uint64
	}{"many leaves": {leafBlocks, 1 << 15}, "many pages of the bitmap": {1, 16}} {
		limits := fullShape
		limits.stepMaps, limits.stepPages, limits.pageBits = 16, 2, c.pageBits
		s := newStraight(t, Config{Parts: []uint64{1024}, K: 1, UnitBlocks: 1})
		s.m = newMap(s.m.cfg, limits)
		write := func(value byte) {
			for i := range uint64(64) {
				s.mustWrite(i*c.gap, filled(value))
			}
		}
		write(1)
		s.create("a")
		write(2)
		s.run(deleteA)
		free := s.m.Space().Free
		s.m.Snapshots.Step(true)
		s.m.Snapshots.Step(true) // it has no effect while the first one runs
		s.settle()
		if freed := s.m.Space().Free - free; freed == 0 || freed > 32 {
			t.Errorf("%s: a step frees %d blocks", name, freed)
		}
		expect(t, name+": it has advanced", s.m.Snapshots.Advanced(), true)
	}
}

func TestADeletionBesideAnUnwritableBitmapLeaksItsBlocks(t *testing.T) {
	s := newVolumeWithA(t)
	s.owner.bad = map[uint64]bool{s.m.space.bitmapOf(0): true}
	s.write(perBlock, filled(3)) // it finds the damage
	s.run(deleteA)
	s.m.Snapshots.Step(false)
	s.settle()
	expect(t, "deleting while a disk is away", s.m.Snapshots.Deleting(), true)
	expect(t, "freed blocks", s.freeSnapshots(), 0)
	expect(t, "a leak is recorded", s.m.Space().Lost > 0, true)
	s.expectBlock(0, 0, 2)
}

func TestWhatAListSaysWasWrittenAfterASnapshot(t *testing.T) {
	write := func(s *straight) { s.mustWrite(1, bytes.Repeat(filled(3), 2)) }
	for name, c := range map[string]struct {
		then func(*straight)
		want uint64
	}{
		"until now":              {write, 3},
		"until the next":         {func(s *straight) { s.run(takeNew); write(s) }, 1},
		"which was deleted":      {func(s *straight) { s.run(takeNew); write(s); s.freeSnapshots(2) }, 3},
		"on both branches":       {func(s *straight) { s.run(rollBackA); write(s) }, 3},
		"not what was discarded": {func(s *straight) { s.run(editing(Edit{Restore: true, To: idOfA})); write(s) }, 2},
	} {
		s := newVolumeWithA(t)
		c.then(s)
		expect(t, name, s.stored().Snapshots[0].BlocksAfter, c.want)
	}
}

func TestATallyWaitsForTheDeletionOfItsSuccessor(t *testing.T) {
	s := newBranched(t)
	s.run(func(k *Keeper, token uint64) { k.Delete(token, 4) })
	count := func(gen uint32) (*Tally, error) {
		tally := NewTally(gen)
		return tally, s.run(func(k *Keeper, token uint64) { k.Count(token, tally) }).Err
	}
	_, err := count(3)
	expect(t, "its parent", err, ErrBusy)
	for gen, live := range map[uint32]bool{1: false, 5: true} {
		tally, err := count(gen)
		expect(t, "another snapshot", err, nil)
		expect(t, "its count grows as hosts write", tally.Live, live)
	}
	expect(t, "blocks of the deleted one", s.tally(4), 0)
}

func TestAFlattenChangesOnlyTheTallyOfTheOldestSnapshot(t *testing.T) {
	c := newCloned(t, 4, map[uint64]byte{0: 1})
	neighbours := func(gen uint32) Neighbours {
		n, _ := c.m.Snapshots.Neighbours(gen)
		return n
	}
	_, known := c.m.Snapshots.Neighbours(1)
	expect(t, "known before the table is read", known, false)
	a, b, _ := c.create("a"), c.create("b"), c.create("c")
	oldest, next := neighbours(a), neighbours(b)
	c.flatten()
	expect(t, "the oldest stays valid", neighbours(a) == oldest, false)
	expect(t, "the next stays valid", neighbours(b) == next, true)
}

func TestADryRunOfAnEditNeedsATableEntryOnlyForASnapshot(t *testing.T) {
	full, retired := Result{Entries: SnapshotsMax}, Result{Gen: generationMax}
	for name, c := range map[string]struct {
		edit Edit
		has  Result
		want error
	}{
		"a change of the link": {Edit{}, full, nil},
		"a point":              {Edit{Take: &Snapshot{}}, full, ErrMany},
		"a restore":            {Edit{Restore: true}, full, ErrMany},
		"one entry is left":    {Edit{Restore: true}, Result{Entries: SnapshotsMax - 1}, nil},
		"no number is left":    {Edit{Restore: true}, retired, ErrRetired},
	} {
		expect(t, name, c.edit.Check(&c.has), c.want)
	}
}

func TestAReplicaReceivesAPointOverItsCurrentOne(t *testing.T) {
	link := Link{Role: Replica, Current: idOfA}
	s := newVolumeWithA(t, editing(Edit{Link: link, Restore: true}), editing(Edit{Link: link, Begin: idOfCopy}))
	expect(t, "the copy", s.stored().Copying, Copy{ID: idOfCopy, Base: idOfA})
	s.receive(idOfCopy, 7)
	s.edit(Edit{Link: link, Reflag: &Snapshot{Gen: 1, Name: "kept", Flags: Received | Pinned}})
	expect(t, "the copy after another edit", s.stored().Copying.ID, idOfCopy)
	list := s.edit(Edit{Link: link, Take: &Snapshot{ID: idOfCopy, Name: "point"}})
	expect(t, "the copy at its end", list.Copying, Copy{})
	expect(t, "the older point", list.Snapshots[0].Name, "kept")
	s.expectBlock(list.Snapshots[1].Gen, 0, 7)
	s.expectBlock(1, 0, 1)

	writes := len(s.blocks)
	s.run(func(k *Keeper, token uint64) { k.Edit(token, func(*Result) (*Edit, error) { return nil, nil }) })
	expect(t, "writes for no change", len(s.blocks), writes)
	s.edit(Edit{Link: Link{Role: Replica}, Restore: true})
	expect(t, "without a point, it stays closed", s.stored().Copying, Copy{Discarded: true})
}

func TestAVolumeThatWasCreatedForACopyStaysClosed(t *testing.T) {
	c := thin
	c.CopyOf = idOfCopy
	s := newStraight(t, c)
	pending := func() bool { r := s.run((*Keeper).List); return r.Copying.Pending(r.Gen) }
	expect(t, "pending at first", pending() && s.closed(), true)
	s.run(discard)
	expect(t, "pending after a discard", pending(), false)
	entries := s.run((*Keeper).List).Entries
	s.run(discard)
	expect(t, "entries after another", s.run((*Keeper).List).Entries, entries)
	s.begin(idOfCopy, [16]byte{})
	expect(t, "begun again", s.stored().Copying, Copy{ID: idOfCopy})

	s = newStraight(t, c)
	s.begin(idOfCopy, [16]byte{})
	expect(t, "pending once it has begun", pending(), false)
}

// Earlier releases did not pin the base. Without it, a discard would leave an empty volume.
func TestACopyWithoutItsBaseIsNotDiscarded(t *testing.T) {
	s := newVolumeWithA(t)
	s.begin(idOfCopy, idOfNew)
	expect(t, "the discard", s.run(discard).Err, ErrBaseGone)
	r := s.run(rollBackA)
	expect(t, "a rollback discards", r.Copying.ID, idOfCopy)
	s.expectBlock(0, 0, 1)
}

func TestTheMemberOfASetKeepsItsID(t *testing.T) {
	s := newVolumeWithA(t)
	undo := Snapshot{Name: "undo", ID: idOfNew, Flags: Grouped}
	r := s.run(func(k *Keeper, token uint64) { k.Rollback(token, 1, undo) })
	expect(t, "id", r.Snapshots[0].ID, idOfNew)
	expect(t, "a cut under a bad name fails", s.m.Snapshots.Sets.Cut(0, 99, Snapshot{Name: "@"}) != nil, true)
	_, holding := s.m.Snapshots.Sets.HoldEndNs()
	expect(t, "holding", holding, false)
}

// overwriteTwoLeaves takes the snapshots a and b. The first blocks of two leaves hold 1 in a, 2 in
// b and 3 in the live volume.
func (s *straight) overwriteTwoLeaves() (b uint32) {
	for i, name := range []string{"a", "b", ""} {
		s.mustWrite(0, filled(byte(i+1)))
		s.mustWrite(leafBlocks, filled(byte(i+1)))
		if name != "" {
			b = s.create(name)
		}
	}
	return b
}

// deleteOneLeaf begins to delete a snapshot, and stops after its first leaf.
func (s *straight) deleteOneLeaf(gen uint32) {
	s.must(func(token uint64) { s.m.Snapshots.Delete(token, gen) })
	s.m.shape.stepMaps = levelsMax
	s.m.Snapshots.Step(true)
	s.settle()
}

func TestASecondDeletionWaitsForTheFirst(t *testing.T) {
	s := newStraight(t, thin)
	s.deleteOneLeaf(s.overwriteTwoLeaves())
	s.freeSnapshots(1)
	expect(t, "blocks in use", s.m.Space().Pool-s.m.Space().Free, levelsMax+1+2)
	s.expectBlock(0, 0, 3)
}

func TestAHalfDeletedSnapshotDoesNotReleaseTheBlocksOfALaterOne(t *testing.T) {
	s := newStraight(t, thin)
	b := s.overwriteTwoLeaves()
	c := s.create("c")
	s.deleteOneLeaf(b)
	s.mustWrite(0, filled(4))
	s.expectBlock(c, 0, 3)
}

// An empty leaf names the home blocks, which may have been freed and reused long ago.
func TestADeletionDoesNotTakeALostLeafForAnEmptyOne(t *testing.T) {
	s := newStraight(t, hundred)
	first := s.create("first")
	s.mustWrite(0, filled(1))
	second := s.create("second")
	s.freeSnapshots(first)
	leaf := s.pathTo(0)[levelsMax-1]
	s.mustWrite(0, filled(2))
	s.owner.lost = map[uint64]bool{leaf: true}
	s.restart()
	expect(t, "freed blocks, all above the leaf", s.freeSnapshots(second), levelsMax-1)
}

func TestAnOverwriteInAVacatedPartLeavesTheBlockToItsSnapshot(t *testing.T) {
	s := newShared(t, 1, false)
	s.mustWrite(0, filled(2))
	s.vacate()
	s.expectBlock(1, 0, 1)
}

func TestATallyOfSeveralSnapshotsGrowsIfAnyOfThemDoes(t *testing.T) {
	s := newBranched(t)
	tally := NewTally(5, 1)
	for range 3 { // a step after the last one has no effect
		s.must(func(token uint64) { s.m.Snapshots.Count(token, tally) })
	}
	expect(t, "done and growing", [2]bool{tally.Done(), tally.Live}, [2]bool{true, true})
	_, valid := newVolumeWithA(t, rollBackA).m.Snapshots.Neighbours(1)
	expect(t, "the tally of a rollback's target stays valid", valid, false)
}

// A volume that was forced online may have lost a block of its table.
func TestATallyToleratesAMissingParent(t *testing.T) {
	s := newVolumeWithA(t, takeNew)
	want := s.tally(2)
	clear(s.owner.disk[thin.Home+1][:snapshotBytes])
	s.restart()
	expect(t, "blocks", s.tally(2), want)
}

func TestDeletingTheLastSnapshotUnblocksTheHomeBlocks(t *testing.T) {
	s := newStraight(t, Config{Home: 64, Parts: []uint64{64 + 1 + tableBlocks + 1 + 2}, K: 1, UnitBlocks: 1})
	a := s.create("a")
	s.write(0, filled(1))
	expect(t, "unblocks", s.m.Snapshots.Unblocks([]uint32{a}), true)
	s.restart()
	s.write(0, filled(1))
	expect(t, "before the table is read", s.m.Snapshots.Unblocks(nil), false)
}

func TestADeletionInAFlattenedCloneCountsTheBaseTreeInItsSteps(t *testing.T) {
	for name, limit := range map[string]func(*shape){
		"blocks that it reads":  func(s *shape) { s.stepMaps = levelsMax + 8 },
		"blocks that it writes": func(s *shape) { s.stepPages = 5 },
	} {
		data := map[uint64]byte{}
		c := newCloned(t, 16*leafBlocks, data)
		c.create("a")
		for leaf := range uint64(16) {
			data[leaf*leafBlocks] = 1
			c.mustWrite(leaf*leafBlocks, filled(2))
		}
		c.flatten()
		c.run(deleteA)
		limit(&c.m.shape)
		free := c.m.Space().Free
		c.m.Snapshots.Step(true)
		c.settle()
		if freed := c.m.Space().Free - free; freed == 0 || freed > 5 {
			t.Errorf("%s: a step frees the copies of %d leaves", name, freed)
		}
	}
}

// A copied block is never overwritten in place, whichever snapshots are deleted.
func TestNoDeletionUnblocksTheOverwriteOfACopiedBlock(t *testing.T) {
	c := newCloned(t, 4, map[uint64]byte{0: 1})
	c.m.cfg.Parts = []uint64{1 + tableBlocks + 1 + levelsMax + 1}
	c.restart()
	c.flatten()
	a := c.create("a")
	expect(t, "the write", c.write(0, filled(2)), raid.DoneDropped)
	expect(t, "unblocks", c.m.Snapshots.Unblocks([]uint32{a}), false)
}
