package blockmap

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
)

// A lostDeletion is a volume with the snapshots a, b and c. Each has written one block, and b has
// also replaced a block that c has replaced again. Then b is deleted.
type lostDeletion struct {
	*straight

	a, c                  uint32
	head, table, lastSlot uint64 // places; lastSlot is the table block of c

	before, marked map[uint64][]byte // the head and the table, before the deletion and at its start
}

func newLostDeletion(t testing.TB) *lostDeletion {
	d := &lostDeletion{straight: newStraight(t, thin), head: thin.Home, table: thin.Home + 1, lastSlot: thin.Home + 2}
	d.write(0, filled(1))
	for i := range perTable - 2 { // c gets a slot in the second block
		d.create(fmt.Sprint("older", i))
	}
	d.write(perBlock, filled(2))
	d.a = d.create("a")
	d.write(2*perBlock, filled(3))
	d.write(3*perBlock, filled(9))
	b := d.create("b")
	d.write(3*perBlock, filled(4))
	d.c = d.create("c")
	d.before = d.versions(d.head, d.table, d.lastSlot)
	d.ask(func(t uint64) { d.m.Snapshots.Delete(t, b) })
	d.marked = d.versions(d.head, d.table, d.lastSlot)
	d.finishDeletions()
	return d
}

func (d *lostDeletion) finishDeletions() {
	for n := 0; d.m.Snapshots.Deleting() && n < 50; n++ {
		d.m.Snapshots.Step(true)
		d.settle()
	}
}

// survives salvages the map with an older version of one block. It then deletes a and b, and
// returns a complaint unless c and the live volume have kept their data.
func (d *lostDeletion) survives(versions map[uint64][]byte, place uint64) (why string) {
	defer func() {
		if violation := recover(); violation != nil {
			why = fmt.Sprint(violation)
		}
	}()
	d.salvage(map[uint64][]byte{place: versions[place]})
	list := d.ask(d.m.Snapshots.List).Snapshots
	if !slices.ContainsFunc(list, func(s Snapshot) bool { return s.Gen == d.a }) {
		return "snapshot a is gone"
	}
	for _, s := range list {
		if s.Name == "a" || s.Name == "b" {
			d.ask(func(t uint64) { d.m.Snapshots.Delete(t, s.Gen) })
		}
	}
	d.finishDeletions()
	for l := range uint64(4) {
		p, _ := d.m.walk(d.m.head.root, l)
		if place, _ := p[levelsMax].place(); !d.m.mayBeInUse(place) {
			return fmt.Sprintf("live block %d is free", l)
		}
		for _, gen := range []uint32{0, d.c} {
			if want := filled(byte(l + 1)); !bytes.Equal(d.read(gen, l*perBlock, len(want)), want) {
				return fmt.Sprintf("block %d has changed", l)
			}
		}
	}
	return ""
}

func init() {
	// Only the head, or only the table, still shows the deletion.
	stories["MEND_DELETION"] = func(t testing.TB) string {
		oldHead, oldTable := newLostDeletion(t), newLostDeletion(t)
		return oldHead.survives(oldHead.marked, oldHead.head) + oldTable.survives(oldTable.marked, oldTable.table)
	}
	// b is gone, but c still names it as its parent.
	stories["MEND_PARENT"] = func(t testing.TB) string {
		d := newLostDeletion(t)
		return d.survives(d.before, d.lastSlot)
	}
	// b is back, but c no longer names it as its parent.
	stories["MEND_CHILDLESS"] = func(t testing.TB) string {
		d := newLostDeletion(t)
		return d.survives(d.before, d.table)
	}
}

// A rollback leaves a snapshot without a successor, which shares its older blocks with the live
// volume.
func TestAMendKeepsTheSnapshotOfARollback(t *testing.T) {
	s := newStraight(t, thin)
	s.write(perBlock, filled(1))
	a := s.create("a")
	s.write(0, filled(2))
	undo := Snapshot{Name: "undo", ID: [16]byte{99}}
	kept := s.ask(func(t uint64) { s.m.Snapshots.Rollback(t, a, undo) }).Snapshots[0].Gen
	s.write(0, filled(3))
	s.salvage(nil)
	if why := s.has(0, 3) + s.has(kept, 2); why != "" {
		t.Fatal(why)
	}
}

// The table loses snapshot b. Its parent is a, although the snapshot of the rollback is newer.
func TestAMendKeepsTheLiveVolumeOnItsBranch(t *testing.T) {
	s := newStraight(t, thin)
	s.write(0, filled(1))
	a := s.create("a")
	s.write(0, filled(2))
	s.ask(func(t uint64) { s.m.Snapshots.Rollback(t, a, Snapshot{Name: "undo", ID: [16]byte{99}}) })
	older := s.versions(thin.Home + 1)
	s.create("b")
	s.salvage(older)
	if why := s.has(0, 1); why != "" || s.m.head.parent != a {
		t.Fatalf("the parent is %d, want %d. %s", s.m.head.parent, a, why)
	}
}

// Snapshot c shares its whole tree with b, and comes later in the table. The live volume has a leaf
// of its own, which names one of their blocks.
func TestAMendFindsALostDeletionInASharedLeaf(t *testing.T) {
	s := newStraight(t, thin)
	for i := range perTable - 1 {
		s.create(fmt.Sprint("older", i))
	}
	s.write(0, filled(1))
	b := s.create("b")
	s.create("c")
	s.write(perBlock, filled(2))
	older := s.versions(thin.Home + 1)
	s.ask(func(t uint64) { s.m.Snapshots.Delete(t, b) })
	(&lostDeletion{straight: s}).finishDeletions()
	s.salvage(older)
	isB := func(x Snapshot) bool { return x.Gen == b }
	if list := s.ask(s.m.Snapshots.List).Snapshots; len(list) != perTable || slices.ContainsFunc(list, isB) {
		t.Fatalf("the snapshots are %+v", list)
	}
}

// A volume that has ever lost blocks is also mended after a rollback, in order to count them.
func TestOnlyASalvageEndsADeletionInProgress(t *testing.T) {
	for name, c := range map[string]struct {
		event func(s *straight, unmarked map[uint64][]byte)
		ends  bool
	}{
		"a rollback":      {func(s *straight, _ map[uint64][]byte) { s.run(rollBackA) }, false},
		"another salvage": {func(s *straight, _ map[uint64][]byte) { s.m.SetSalvages(2) }, true},
		"which loses the mark in the table": {func(s *straight, unmarked map[uint64][]byte) {
			s.salvage(unmarked)
			s.m.SetSalvages(2)
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStraight(t, thin)
			s.mustWrite(0, filled(1))
			s.loseLeaf(0)
			b := s.overwriteTwoLeaves()
			unmarked := s.versions(thin.Home + 1)
			s.deleteOneLeaf(b)
			before := s.m.Space()
			c.event(s, unmarked)
			list := s.run((*Keeper).List).Snapshots
			expect(t, "listed", slices.ContainsFunc(list, func(x Snapshot) bool { return x.Gen == b }), false)
			expect(t, "the deletion has ended", !s.m.Snapshots.Deleting(), c.ends)
			expect(t, "a leak is recorded", s.m.Space().Lost > before.Lost, c.ends)
			expect(t, "free blocks", s.m.Space().Free, before.Free)
		})
	}
}

// The head is from the start of the deletion of the live volume's parent, and the table from later.
func TestAMendFindsTheVolumesParentAfterADeletion(t *testing.T) {
	for name, c := range map[string]struct {
		branched bool
		later    []uint32
		want     uint32
	}{
		"beside another branch":     {true, nil, 1},
		"its parent is deleted too": {false, []uint32{1}, 0},
	} {
		s := newVolumeWithA(t)
		if c.branched {
			s.create("b")
			s.run(rollBackA)
		}
		parent := s.create("parent")
		s.run(func(k *Keeper, token uint64) { k.Delete(token, parent) })
		older := s.versions(thin.Home)
		s.freeSnapshots(c.later...)
		s.salvage(older)
		s.run((*Keeper).List)
		expect(t, name, s.m.head.parent, c.want)
	}
}

// The freed blocks of that ancestor may hold other data by now.
func TestARollbackToADamagedSnapshotDoesNotReturnToAHalfDeletedOne(t *testing.T) {
	s := newStraight(t, thin)
	s.mustWrite(0, filled(1))
	s.loseLeaf(0)
	b := s.overwriteTwoLeaves()
	c, leaf := s.create("c"), s.pathTo(0)[levelsMax-1]
	s.deleteOneLeaf(b)
	s.owner.disk[leaf] = filled(0)
	s.restart()
	s.must(func(token uint64) { s.m.Snapshots.Rollback(token, c, Snapshot{Name: "undo", ID: idOfNew}) })
	s.expectBlock(0, 0, 1)
}

func TestAMendFindsALostDeletionInAMapThatExceedsTheCache(t *testing.T) {
	const leaves = cacheMin + 32
	s := newStraight(t, thin)
	s.mustWrite(leaves*leafBlocks, filled(1))
	a := s.create("a")
	for leaf := range uint64(leaves + 1) {
		s.mustWrite(leaf*leafBlocks+1, filled(2))
	}
	older := s.versions(thin.Home + 1)
	s.freeSnapshots(a)
	s.salvage(older)
	expect(t, "snapshots", len(s.run((*Keeper).List).Snapshots), 0)
}
