package blockmap

import (
	"encoding/binary"
	"slices"
	"testing"
)

// plant makes the stored entry of live block l name a place, as a lost trim does.
func (s *straight) plant(l, place uint64) {
	leaf := &block{data: s.owner.disk[s.pathTo(l)[levelsMax-1]]}
	leaf.setEntry(l%leafBlocks, at(s.m.head.gen, place))
}

func TestAMendLosesOnlyTheDataEntriesThatShareABlock(t *testing.T) {
	for name, c := range map[string]struct {
		damage func(*straight)
		lost   []uint64
	}{
		"two pairs": {func(s *straight) {
			s.plant(0, s.placeOf(1))
			s.plant(leafBlocks, s.placeOf(leafBlocks+1))
		}, []uint64{0, 1, leafBlocks, leafBlocks + 1}},
		"data in a leaf": {func(s *straight) { s.plant(0, s.pathTo(leafBlocks)[levelsMax-1]) }, []uint64{0}},
	} {
		t.Run(name, func(t *testing.T) {
			s, written := newStraight(t, thin), []uint64{0, 1, 2, leafBlocks, leafBlocks + 1}
			for _, l := range written {
				s.mustWrite(l, filled(1))
			}
			c.damage(s)
			expect(t, "count", s.counts(uint64(len(c.lost))), "")
			for _, l := range written {
				if slices.Contains(c.lost, l) {
					expect(t, "unreadable", s.unreadable(l), true)
				} else {
					s.expectBlock(0, l, 1)
				}
			}
			s.mustWrite(2*leafBlocks, filled(2))
			expect(t, "count after a write elsewhere", s.m.Space().Unreadable, uint64(len(c.lost)))
		})
	}
}

// The snapshot of a rollback is newer than the live volume's parent, like the volume's own blocks.
func TestAMendSparesTheSnapshotOfARollbackWhoseBlockTheVolumeNames(t *testing.T) {
	for name, l := range map[string]uint64{"a block of both": 1, "a block of its own": 0} {
		s := newStraight(t, thin)
		s.stream(0, 2, 1)
		s.create("a")
		s.mustWrite(0, filled(1))
		place := s.placeOf(l)
		undo := s.run(rollBackA).Snapshots[0].Gen
		s.mustWrite(leafBlocks, filled(2))
		s.plant(leafBlocks+1, place)
		s.salvage(nil)
		expect(t, name+": snapshots", len(s.run((*Keeper).List).Snapshots), 2)
		s.expectBlock(undo, l, 1)
	}
}

func TestAMendWritesOnlyTheHeadIfTheLiveTreeIsIntact(t *testing.T) {
	for name, damage := range map[string]func(*straight){
		"no damage": func(*straight) {},
		"a snapshot's leaf was never stored": func(s *straight) {
			s.owner.disk[s.leafOf(s.m.Snapshots.table[0].root)] = filled(0)
		},
		"a snapshot's root is in the table": func(s *straight) {
			binary.LittleEndian.PutUint64(s.owner.disk[thin.Home+1][8:], uint64(at(1, 5)))
		},
	} {
		s := newStraight(t, thin)
		s.stream(0, 2, 1)
		s.create("a")
		s.mustWrite(1, filled(2))
		damage(s)
		s.salvage(nil)
		expect(t, name+": requests before its first use", len(s.requests()), 0)
		s.blocks = nil
		s.expectBlock(0, 0, 1)
		expect(t, name, slices.Equal(s.blocks, []int{1}), true)
	}
}

// The head has lost a generation. A block of that generation would seem newer than the next
// snapshot, and be overwritten in place.
func TestASnapshotAfterAMendKeepsTheBlocksOfALostGeneration(t *testing.T) {
	s := newVolumeWithA(t)
	older := s.versions(thin.Home)
	s.freeSnapshots(s.create("b"))
	s.mustWrite(1, filled(3))
	s.salvage(older)
	c := s.create("c")
	s.mustWrite(1, filled(4))
	s.expectBlock(c, 1, 3)
}

func TestAMendIgnoresALeafOfTheBaseTreeThatHoldsOtherData(t *testing.T) {
	for name, wrong := range map[string]entry{"in the table": at(baseGen, 5), "another generation": at(1, 5000)} {
		c := newCloned(t, 4, map[uint64]byte{0: 1})
		c.flatten()
		free := c.m.Space().Free
		(&block{data: c.owner.disk[c.leafOf(c.m.head.clone.base)]}).setEntry(1, wrong)
		c.m.cfg.Salvages = 1
		c.restart()
		c.run((*Keeper).List)
		expect(t, name, c.m.Space().Free, free)
	}
}

func TestAMendPassesALeafThatWasNeverStoredWithoutTheSnapshotTable(t *testing.T) {
	s := newVolumeWithA(t)
	s.mustWrite(leafBlocks, filled(3))
	s.owner.lost = map[uint64]bool{thin.Home + 1: true}
	s.salvage(map[uint64][]byte{s.pathTo(leafBlocks)[levelsMax-1]: filled(0)})
	s.expectBlock(0, 0, 2)
}

// The mend runs in the node's core loop, and needs no request to continue.
func TestAMendOfACachedMapTakesSeveralTurns(t *testing.T) {
	s := newVolumeWithA(t)
	for leaf := range uint64(mendEntriesMax / leafBlocks) {
		s.mustWrite(leaf*leafBlocks, filled(1))
	}
	s.m.SetSalvages(1)
	s.settle()
	expect(t, "idle after a turn", s.m.Idle(), false)
	s.settle()
	expect(t, "idle after two", s.m.Idle(), true)
}
