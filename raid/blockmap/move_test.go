package blockmap

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"clade/raid"
)

// newShared returns a volume like newSpilt, confined to its first part. Its first block is shared
// by snapshots that each have a leaf of their own. Snapshot n has n in its second block. With
// spillAll, these leaves and second blocks are in the second part too.
func newShared(t testing.TB, snapshots int, spillAll bool) *straight {
	c := thin
	c.Parts = []uint64{1 << 14, 1 << 15}
	s := newStraight(t, c)
	s.write(perBlock, filled(9))
	s.m.head.next = uint64(s.m.space.parts[1].page) << 32
	s.write(0, filled(1))
	if !spillAll {
		s.m.Confine(1)
	}
	for n := 1; n <= snapshots; n++ {
		s.write(perBlock, filled(byte(n)))
		s.create(fmt.Sprint("s", n))
	}
	s.resumeShrinking()
	return s
}

// resumeShrinking is a takeover of a volume that is confined to its first part.
func (s *straight) resumeShrinking() {
	s.m = newMap(s.m.cfg, s.m.shape)
	s.m.Confine(1)
	s.m.Snapshots.Sweep.AllowRecords(true)
}

func (s *straight) vacateStep() Result { return s.ask(s.m.Snapshots.Sweep.Vacate) }

// newRecorded returns a volume with three snapshots, in which the first block has been copied and
// no tree has been relinked. leaf belongs to the first snapshot.
func newRecorded(t testing.TB) (s *straight, leaf uint64) {
	s = newShared(t, 3, false)
	s.m.shape.commitBlocks = 5
	if s.vacateStep(); !s.m.Snapshots.Sweep.Status().Recorded {
		t.Fatal("the move has no record")
	}
	p, _ := s.m.walk(s.m.Snapshots.table[0].root, 0)
	leaf, _ = p[levelsMax-1].place()
	s.resumeShrinking()
	return s, leaf
}

// outlasts checks that a recorded move waits for an obstacle to go away, and that hosts do not.
func (s *straight) outlasts(obstacle error, remove func()) string {
	var r Result
	for range 4 {
		r = s.vacateStep()
	}
	if !errors.Is(r.Err, obstacle) || !s.m.Snapshots.Sweep.Status().Recorded {
		return "a block is freed while a tree may refer to it"
	}
	if s.write(0, filled(2)) != raid.DoneWrite {
		return "an unfinished move stops writes"
	}
	remove()
	s.vacate()
	return s.has(1, 1) + s.has(0, 2)
}

// writeDuringMove fills a block with c after a move has read it.
func writeDuringMove(t testing.TB, c byte) string {
	s := newSpilt(t)
	s.m.Confine(1)
	s.owner.reads = s.late(func() { s.m.Snapshots.Sweep.Vacate(99) }).reads
	s.owner.answer()
	s.m.Confine(0) // as in a move that defragments, the block may be overwritten in place
	s.m.Write(0, &raid.IO{Token: 98, Bytes: raid.BlockBytes, Data: filled(c)})
	s.m.head.next = uint64(s.m.space.parts[1].page) << 32
	s.m.Write(0, &raid.IO{Token: 97, Offset: raid.BlockBytes, Bytes: raid.BlockBytes, Data: filled(3)})
	s.m.Confine(1)
	if s.settle(); s.m.Snapshots.Sweep.Status().Moved > 0 || s.results[99].Skipped != nil {
		return "the block has not left the move"
	}
	return s.has(0, c)
}

func init() { maps.Copy(stories, moveStories) }

var moveStories = map[string]func(t testing.TB) string{
	"MOVE_OVERWRITTEN": func(t testing.TB) string { return writeDuringMove(t, 2) },
	"MOVE_RELEASED":    func(t testing.TB) string { return writeDuringMove(t, 0) },
	"MOVE_LOST_MAP": func(t testing.TB) string {
		s, leaf := newRecorded(t)
		s.owner.lost = map[uint64]bool{leaf: true}
		return s.outlasts(ErrLost, func() { s.owner.lost = nil })
	},
	"MOVE_UNWRITABLE": func(t testing.TB) string {
		s, leaf := newRecorded(t)
		s.owner.bad = map[uint64]bool{leaf: true}
		return s.outlasts(ErrUnwritable, func() {
			s.owner.bad = nil
			s.m.Retry()
		})
	},
	"MOVE_LOST_DATA": func(t testing.TB) string {
		s := newShared(t, 1, true)
		s.read(0, 0, raid.BlockBytes)
		p, _ := s.m.walk(s.m.head.root, 0)
		place, _ := p[levelsMax].place()
		s.owner.lost = map[uint64]bool{place: true}
		if r := s.vacateStep(); !errors.Is(r.Skipped, ErrUnreadable) {
			return "unreadable data is moved"
		}
		s.owner.lost = nil
		s.vacate()
		return s.has(0, 1)
	},
	"MOVE_FREED": func(t testing.TB) string {
		s := newShared(t, 0, false)
		s.write(512*perBlock, filled(5))
		s.create("a")
		s.write(perBlock, filled(6))
		s.write(512*perBlock, filled(7))
		p, _ := s.m.walk(s.m.Snapshots.table[0].root, 0)
		leaf, _ := p[levelsMax-1].place()
		s.ask(func(token uint64) { s.m.Snapshots.Delete(token, 1) })
		s.m.shape.stepMaps = levelsMax // a step frees one leaf
		s.m.Snapshots.Step(true)
		s.settle()
		freed := s.owner.disk[leaf]
		if s.vacate(); !bytes.Equal(s.owner.disk[leaf], freed) {
			return "a leaf is relinked after it was freed"
		}
		return s.has(0, 1)
	},
	"MOVE_LEVEL": func(t testing.TB) string {
		s := newShared(t, 200, false)
		s.m.Snapshots.Sweep.AllowRecords(false)
		r := s.vacateStep()
		if binary.LittleEndian.Uint32(s.owner.disk[0][atVersion:]) != versionPlain || !errors.Is(r.Skipped, ErrShared) {
			return "an earlier release could not open the volume"
		}
		return ""
	},
	"MOVE_UNCHANGED": func(t testing.TB) string {
		s := newShared(t, 3, true)
		s.vacate()
		if r := s.ask(s.m.Snapshots.List); r.Written != 0 || !r.Snapshots[2].Same {
			return "a move counts as a change of the volume"
		}
		return ""
	},
	"MOVE_PIN": func(t testing.TB) string {
		s := newShared(t, 100, false)
		s.m.Snapshots.Sweep.Vacate(99999)
		for range 100 {
			s.owner.reads = s.late(func() {}).reads
			s.owner.answer()
			for i := range s.owner.done {
				s.m.Ended(&s.owner.done[i])
			}
			s.owner.done = nil
		}
		if s.m.Snapshots.Sweep.Status().Moved == 0 {
			return "the trees evict each other from the cache"
		}
		return ""
	},
	"SWEEP_CURSOR": func(t testing.TB) string {
		s := newShared(t, 0, false)
		for l := range uint64(4) {
			s.write((l+1)*512*perBlock, filled(2))
		}
		s.m.shape.sweepEntries = 16
		s.m.head.sweep.VacateAt = 1 // past the block that has to move
		for range 100 {
			for range saveSteps {
				if s.vacateStep(); s.m.Snapshots.Sweep.Status().VacateAt > 5*512 {
					return ""
				}
			}
			s.resumeShrinking()
		}
		return "each takeover restarts the pass"
	},
	"VACATE_RECOUNT": func(t testing.TB) string {
		s := newShared(t, 0, false)
		s.write(2*perBlock, filled(2))
		s.ask(s.m.Snapshots.List)
		s.owner.hold = 1 // nothing commits
		s.write(0, filled(0))
		s.m.Snapshots.Sweep.Vacate(99)
		s.settle()
		s.owner.dropQueued()
		s.owner.hold = 0
		s.settle()
		s.vacate()
		return s.has(0, 1)
	},
}

func TestShrinkingWithTheMostSnapshots(t *testing.T) {
	s := newShared(t, SnapshotsMax, true)
	s.ask(s.m.Snapshots.List)
	taken, steps, recorded := s.m.head.taken, 0, 0
	s.blocks = nil
	for r := (Result{}); !r.Empty; steps++ {
		if r = s.vacateStep(); r.Err != nil || r.Skipped != nil || steps == 400 {
			t.Fatalf("step %d: %+v", steps, r)
		}
		if cached := len(s.m.cache.ring) * raid.BlockBytes; cached > 34<<20 {
			t.Fatalf("step %d: the cache holds %d MiB", steps, cached>>20)
		}
		if s.m.Snapshots.Sweep.Status().Recorded {
			recorded++
		}
		if steps%50 == 49 && !r.Empty {
			s.resumeShrinking()
		}
	}
	if most := slices.Max(s.blocks); most > fullShape.commitBlocks || recorded == 0 || s.m.head.taken != taken {
		t.Errorf("commits have up to %d blocks, %d have a record; %d blocks were in use, now %d",
			most, recorded, taken, s.m.head.taken)
	}
	s.vacate()
	for gen := uint32(1); gen <= SnapshotsMax; gen++ {
		if !bytes.Equal(s.read(gen, 0, 2*raid.BlockBytes), append(filled(1), filled(byte(gen))...)) {
			t.Fatalf("snapshot %d has changed", gen)
		}
	}
}

func TestARecordIsFinishedAtAnyFeatureLevel(t *testing.T) {
	s, _ := newRecorded(t)
	s.m = New(s.m.cfg)
	for s.ask(s.m.Snapshots.Sweep.Finish).More {
		if why := s.has(1, 1); why != "" {
			t.Fatal(why)
		}
	}
	if version := binary.LittleEndian.Uint32(s.owner.disk[0][atVersion:]); version != versionPlain {
		t.Errorf("the head keeps version %d", version)
	}
}

func TestADamagedRecordIsRefused(t *testing.T) {
	for field, offset := range map[string]int{
		"depth": 0, "count": 4, "address": 15, "index": 17, "old place": 22, "new place": 30,
	} {
		s, _ := newRecorded(t)
		s.owner.disk[0][atMove+offset] = 0xff
		if kind := s.write(0, filled(2)); kind != raid.DoneUnreadable {
			t.Errorf("with a wrong %s, a write ends with %d", field, kind)
		}
	}
}

func TestAnUnreadableBlockStaysWhileItsNeighboursMove(t *testing.T) {
	s := newShared(t, 0, true)
	s.m.Confine(0)
	s.run((*Keeper).List)
	s.m.head.next = uint64(s.m.space.parts[1].page) << 32
	s.mustWrite(leafBlocks, bytes.Repeat(filled(2), 8))
	s.m.Confine(1)
	s.owner.lost = map[uint64]bool{s.placeOf(leafBlocks + 3): true}
	for s.vacateStep().More {
	}
	for l := uint64(leafBlocks); l < leafBlocks+8; l++ {
		expect(t, fmt.Sprint("block ", l, " has stayed"), s.m.space.leaves(s.placeOf(l)), l == leafBlocks+3)
	}
	s.mustWrite(0, filled(3))
	expect(t, "repairs after another write", s.m.Snapshots.Sweep.Status().Repaired, 0)
	s.mustWrite(leafBlocks+3, filled(3))
	expect(t, "repairs after it is overwritten", s.m.Snapshots.Sweep.Status().Repaired, 1)
}

func TestABlockStaysIfItsMoveCouldNotBeRecorded(t *testing.T) {
	stuck := func(place func(*straight) uint64) func(*straight) {
		return func(s *straight) { s.m.space.stuck[place(s)] = true }
	}
	oldBitmap := func(s *straight) uint64 { return s.m.space.parts[1].bitmap }
	for name, c := range map[string]struct {
		damage func(*straight)
		want   error
	}{
		"an unwritable head":   {stuck(func(*straight) uint64 { return 0 }), ErrUnwritable},
		"an unwritable leaf":   {stuck(func(s *straight) uint64 { return s.leafOf(s.m.head.root) }), ErrUnwritable},
		"an unwritable bitmap": {stuck(oldBitmap), ErrUnwritable},
		"the bitmap calls it free": {func(s *straight) {
			_, _, bit := s.m.space.page(s.placeOf(0))
			b := &block{data: s.owner.disk[oldBitmap(s)]}
			b.flip(bit)
			b.flip(bit + 1)
		}, ErrLost},
		"an entry beyond the volume": {func(s *straight) {
			s.m.cache.get(s.pathTo(0)[levelsMax-2]).setEntry(0, at(1, 2*gib))
		}, ErrLost},
	} {
		s := newShared(t, 0, false)
		s.expectBlock(0, 0, 1)
		c.damage(s)
		r := s.vacateStep()
		expect(t, name, cmp.Or(r.Err, r.Skipped), c.want)
		expect(t, name+": moved blocks", s.m.Snapshots.Sweep.Status().Moved, 0)
	}
}

func TestARecordWithoutBlocksOrDepthIsRefused(t *testing.T) {
	for name, header := range map[string][2]uint32{
		"no depth": {0, 1}, "no blocks": {levelsMax, 0}, "too many blocks": {levelsMax, moveBlocksMax + 1},
	} {
		b := make([]byte, raid.BlockBytes)
		binary.LittleEndian.PutUint32(b, header[0])
		binary.LittleEndian.PutUint32(b[4:], header[1])
		for i := range moveBlocksMax + 1 {
			b[moveHeaderBytes+i*relocationBytes+2] = 1 // its old entry names block 0
		}
		expect(t, name+" is accepted", new(moveRecord).decode(b, gib), false)
	}
}

// newSpiltWide returns a volume that has to vacate one block of data in each of its first leaves,
// and has just been loaded. Its map stays.
func newSpiltWide(t testing.TB, leaves uint64) (s *straight, leafPlaces []uint64) {
	c := thin
	c.Parts = []uint64{fullShape.pageBits, 2 * fullShape.pageBits}
	s = newStraight(t, c)
	for leaf := range leaves {
		s.mustWrite(leaf*leafBlocks+9, filled(9))
		s.mustWrite(leaf*leafBlocks+9, filled(0))
		leafPlaces = append(leafPlaces, s.pathTo(leaf * leafBlocks)[levelsMax-1])
	}
	s.m.head.next = cursorAt(1, 0)
	for leaf := range leaves {
		s.mustWrite(leaf*leafBlocks+9, filled(1))
	}
	s.restart()
	s.m.Confine(1)
	return s, leafPlaces
}

func TestASweepReadsALimitedNumberOfLeavesAtOnce(t *testing.T) {
	s, _ := newSpiltWide(t, 3*sweepLoads)
	most := 0
	s.onTurn = func(fx *Effects) { most = max(most, len(fx.Requests)) }
	s.vacateStep()
	if most < sweepLoads/2 || most > sweepLoads+1 {
		t.Errorf("%d requests at once", most)
	}
}

func TestASweepReportsAnUnreadableLeafAndPassesIt(t *testing.T) {
	s, leaves := newSpiltWide(t, 3)
	s.owner.lost = map[uint64]bool{leaves[1]: true}
	var skipped error
	for range 10 {
		r := s.vacateStep()
		skipped = cmp.Or(skipped, r.Skipped)
		expect(t, "the part is empty", r.Empty, false)
	}
	expect(t, "the obstacle", skipped, ErrLost)
	s.owner.lost = nil
	s.restart()
	for leaf, page := range []int{0, 1, 0} {
		s.expectBlock(0, uint64(leaf)*leafBlocks+9, 1)
		expect(t, "the page", s.m.space.segmentOf(s.placeOf(uint64(leaf)*leafBlocks+9)).page, page)
	}
}

func TestASweepWhoseHeadIsUnwritableSaysSoAndLosesNothing(t *testing.T) {
	s, _ := newSpiltWide(t, 1)
	s.owner.bad = map[uint64]bool{thin.Home: true}
	expect(t, "the step whose commit fails", s.vacateStep().Err, ErrBusy)
	expect(t, "the next step", s.vacateStep().Err, ErrUnwritable)
	s.expectBlock(0, 9, 1)
}
