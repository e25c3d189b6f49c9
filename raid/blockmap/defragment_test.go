package blockmap

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"clade/raid"
)

const leafBlocks = 512

// numberedBlock returns the contents that newScattered gives a logical block.
func numberedBlock(l uint64) []byte {
	b := filled(1)
	binary.LittleEndian.PutUint64(b, l)
	return b
}

// newScattered returns a thin volume as years of random overwrites left it in earlier releases: its
// data and its free blocks are spread evenly over the pool.
func newScattered(t testing.TB, leaves, free uint64) *straight {
	blocks, mapBlocks := leaves*leafBlocks, leaves+levelsMax-1
	first := uint64(1 + tableBlocks + 1)
	s := newStraight(t, Config{Volume: 8, Parts: []uint64{first + mapBlocks + blocks + free}, K: 2, UnitBlocks: 16})
	m := s.m
	s.ask(m.Snapshots.List)
	m.loader.block(m.space.bitmapOf(0))
	s.settle()
	m.change.begin()
	for place := range mapBlocks {
		m.alloc.found = append(m.alloc.found, first+place)
	}
	for l, slot := range rand.New(rand.NewPCG(1, 2)).Perm(int(blocks + free))[:blocks] {
		place := first + mapBlocks + uint64(slot)
		m.alloc.flip(place, 1)
		m.set(&m.head.root, m.head.gen, uint64(l), at(m.head.gen, place))
		s.owner.disk[place] = numberedBlock(uint64(l))
	}
	s.ask(func(token uint64) { m.Snapshots.settle(Result{Token: token}, nil) })
	s.takeOverSweep()
	return s
}

// takeOverSweep starts a new epoch, and returns when the head is known.
func (s *straight) takeOverSweep() {
	automatic := s.m.Snapshots.Sweep.automatic
	s.m = New(s.m.cfg)
	s.m.Snapshots.Sweep.AllowRecords(true)
	s.m.Snapshots.Sweep.SetAutomatic(automatic)
	s.ask(s.m.Snapshots.List)
}

func (s *straight) defragmentation() Defragmentation { return s.m.Snapshots.Sweep.Defragmentation() }

func (s *straight) requestDefragment() {
	s.ask(func(token uint64) { s.m.Snapshots.Sweep.Request(token, false) })
}

// defragment does all steps that are due, through takeovers, and returns the blocks that moved.
func (s *straight) defragment() (moved uint64) {
	s.t.Helper()
	for n := 1; s.defragmentation().Running || s.defragmentation().Due; n++ {
		sweep := &s.m.Snapshots.Sweep
		before := sweep.Status().Moved
		if r := s.ask(func(token uint64) { sweep.Defragment(token, false) }); r.Err != nil || n == 10_000 {
			s.t.Fatalf("step %d: %v", n, r.Err)
		}
		moved += sweep.Status().Moved - before
		if n%100 == 0 {
			s.takeOverSweep()
		}
	}
	return moved
}

// scatteredReads checks the data of a scattered volume, and returns its disk reads per MiB.
func (s *straight) scatteredReads(gen uint32, leaves uint64) int {
	s.t.Helper()
	runs := 0
	for l := uint64(0); l < leaves*leafBlocks; l += leafBlocks {
		data := s.read(gen, l*perBlock, leafBlocks*raid.BlockBytes)
		for i := range uint64(leafBlocks) {
			if !bytes.HasPrefix(data[i*raid.BlockBytes:], numberedBlock(l+i)) {
				s.t.Fatalf("block %d has changed", l+i)
			}
		}
		delete(s.done, s.token)
		p, _ := s.m.walk(s.m.head.root, l)
		leaf, _ := p[levelsMax-1].place()
		runs += s.m.runs(s.m.placesIn(s.m.loader.block(leaf)))
	}
	return runs / int(2*leaves)
}

func TestAnAgedVolumeIsRepairedInItsOwnSpace(t *testing.T) {
	const leaves = 48
	s := newScattered(t, leaves, leaves*leafBlocks*12/100)
	older := s.create("older")
	s.write(700*perBlock, numberedBlock(700))
	newer := s.create("newer")
	s.ask(s.m.Snapshots.Sweep.Measure)
	before, free := s.scatteredReads(0, leaves), s.m.Space().Free
	if state := s.defragmentation(); state.Percent != 100 || state.Due {
		t.Errorf("with %d reads per MiB: %+v", before, state)
	}
	s.requestDefragment()
	moved := s.defragment()
	after := s.scatteredReads(0, leaves)
	t.Logf("%d reads per MiB, then %d; moved %.2f times the data", before, after, float64(moved)/leaves/leafBlocks)
	if state := s.defragmentation(); after > 16 || state.Outcome != Completed || state.Percent > 10 {
		t.Errorf("%d reads per MiB: %+v", after, state)
	}
	s.scatteredReads(older, leaves)
	changes := s.ask(func(token uint64) { s.m.Snapshots.Changes(token, older, newer, 0) }).Ranges
	if !slices.Equal(changes, []Range{{700, 701}}) || s.m.Space().Free != free || moved > 2*leaves*leafBlocks {
		t.Errorf("the incremental is %v; %d blocks were free, now %d", changes, free, s.m.Space().Free)
	}
}

// newOverwritten returns a thick volume of which a share was overwritten under snapshots that are
// gone. That data is spread over the holes that it has left, and fills the pool.
func newOverwritten(t testing.TB, leaves uint64, percent int, poolBlocks uint64) *straight {
	home, mapBlocks := leaves*leafBlocks, leaves+levelsMax-1
	first := home + 1 + tableBlocks + 1
	end := first + mapBlocks + poolBlocks
	s := newStraight(t, Config{Volume: 8, Home: home, Parts: []uint64{end}, K: 2, UnitBlocks: 16})
	s.owner.initial = func(place uint64) []byte {
		if place < home {
			return numberedBlock(place)
		}
		return zeroBlock[:]
	}
	m, random := s.m, rand.New(rand.NewPCG(1, 2))
	s.ask(m.Snapshots.List)
	m.loader.block(m.space.bitmapOf(0))
	s.settle()
	m.change.begin()
	var places []uint64
	for place := first; place < end; place++ {
		places = append(places, place)
	}
	m.alloc.found, places = slices.Clone(places[:mapBlocks]), places[mapBlocks:]
	overwritten := random.Perm(int(home))[:int(home)*percent/100]
	for _, l := range overwritten {
		m.alloc.flip(uint64(l), -1)
		places = append(places, uint64(l))
	}
	for i, slot := range random.Perm(len(overwritten)) {
		l := uint64(overwritten[i])
		m.alloc.flip(places[slot], 1)
		m.set(&m.head.root, m.head.gen, l, at(m.head.gen, places[slot]))
		s.owner.disk[places[slot]] = numberedBlock(l)
	}
	s.ask(func(token uint64) { m.Snapshots.settle(Result{Token: token}, nil) })
	s.takeOverSweep()
	return s
}

// repairsThick defragments such a volume with an eighth of free space. That space is either
// scattered between the home blocks, or borrowed and then returned.
func repairsThick(t testing.TB, percent int, borrows bool) string {
	const leaves, workspace = 32, 32 * leafBlocks / 7
	var s *straight
	if borrows {
		s = newOverwritten(t, leaves, percent, leafBlocks)
		s.m.cfg.Parts = append(s.m.cfg.Parts, s.m.cfg.Parts[0]+workspace)
		s.takeOverSweep()
	} else {
		s = newOverwritten(t, leaves, percent, workspace)
	}
	s.requestDefragment()
	s.defragment()
	if borrows {
		s.m.Confine(1)
		s.vacate()
		s.ask(s.m.Snapshots.Sweep.Measure)
	}
	state, reads := s.defragmentation(), s.scatteredReads(0, leaves)
	return unless(state.Outcome == Completed && state.Percent <= 10 && reads <= 16,
		fmt.Sprintf("%d reads per MiB: %+v", reads, state))
}

func TestAThickVolumeIsRepairedHoweverMuchWasOverwritten(t *testing.T) {
	for _, percent := range []int{5, 10, 20, 35, 65, 95} {
		for _, borrows := range []bool{false, true} {
			t.Run(fmt.Sprintf("%d percent, borrowing %t", percent, borrows), func(t *testing.T) {
				if why := repairsThick(t, percent, borrows); why != "" {
					t.Error(why)
				}
			})
		}
	}
}

func TestDefragmentingSettles(t *testing.T) {
	s := newScattered(t, 8, 24*leafBlocks)
	for _, want := range []uint64{8 * leafBlocks, 0} {
		s.requestDefragment()
		if moved := s.defragment(); moved != want {
			t.Errorf("%d blocks have moved, want %d", moved, want)
		}
	}
}

func TestTrimsAndRollbacksOutdateTheEstimate(t *testing.T) {
	s := newScattered(t, 2, 48*leafBlocks)
	expect := func(when string, percent int) {
		t.Helper()
		if s.defragmentation().Stale {
			s.must(s.m.Snapshots.Sweep.Measure)
		}
		if state := s.defragmentation(); state.Percent != percent {
			t.Errorf("%s: %+v", when, state)
		}
	}
	scattered := s.create("scattered")
	expect("at first", 100)
	s.stream(0, 2*leafBlocks, 0)
	expect("after a trim", 0)
	s.must(func(token uint64) {
		s.m.Snapshots.Rollback(token, scattered, Snapshot{Name: "undo", ID: [16]byte{1, 1}})
	})
	expect("after a rollback", 100)
}

func TestDefragmentingWaitsForThePoolToGrow(t *testing.T) {
	s := newScattered(t, 8, 100)
	s.requestDefragment()
	var r Result
	for n := 0; n < 10 && r.Err == nil; n++ {
		r = s.ask(func(token uint64) { s.m.Snapshots.Sweep.Defragment(token, true) })
	}
	if !errors.Is(r.Err, ErrFull) {
		t.Fatalf("without space, a step ends with %+v", r)
	}
	s.m.cfg.Parts = append(s.m.cfg.Parts, 2*s.m.cfg.Parts[0])
	s.takeOverSweep()
	if s.defragment(); s.scatteredReads(0, 8) > 16 || !s.defragmentation().Lacked {
		t.Errorf("%d reads per MiB: %+v", s.scatteredReads(0, 8), s.defragmentation())
	}
}

func TestTheSweepsRegionOfTheHeadIsRestored(t *testing.T) {
	want := sweepHead{1, 2, 3, -4, 5, 6, true, Cancelled, false, 7, true, concluding, OutOfSpace, false, true, true}
	b := make([]byte, 512)
	want.encode(b)
	var got sweepHead
	if got.decode(b); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func init() {
	maps.Copy(stories, map[string]func(t testing.TB) string{
		"DEFRAG_HOLES": func(t testing.TB) string { return repairsThick(t, 20, false) },
		"DEFRAG_SPARE": func(t testing.TB) string {
			s := newScattered(t, 8, 1100)
			s.requestDefragment()
			if s.defragment() > 0 || s.defragmentation().Outcome != OutOfSpace {
				return "defragmenting takes the last free blocks"
			}
			return ""
		},
		"MOVE_QUOTA": func(t testing.TB) string {
			s := newScattered(t, 1, 24*leafBlocks)
			for l := range uint64(70) {
				s.create(fmt.Sprint("s", l))
				s.write(l*perBlock, numberedBlock(l))
			}
			s.m.cfg.BatchBlocks = func() int { return 40 }
			s.requestDefragment()
			s.blocks = nil
			moved := s.defragment()
			return unless(moved == leafBlocks && slices.Max(s.blocks) <= 40 && s.scatteredReads(1, 1) > 0,
				fmt.Sprint(moved, " blocks have moved in commits of ", s.blocks))
		},
		"DEFRAG_CREDIT": func(t testing.TB) string {
			s := newScattered(t, 8, 24*leafBlocks)
			s.m.Snapshots.Sweep.SetAutomatic(true)
			s.create("a")
			for l := range uint64(200) {
				s.write(2*l*perBlock, numberedBlock(2*l))
			}
			s.ask(s.m.Snapshots.Sweep.Measure)
			if moved := s.defragment(); moved < 600 || moved > 200*creditPerBlock+moveBlocksMax {
				return "an automatic run does not follow the hosts' writes"
			}
			return ""
		},
	})
}

func TestWhenAnEstimateIsOutdatedAndARunIsDue(t *testing.T) {
	s := newScattered(t, 1, 24*leafBlocks)
	state := func() [3]bool { d := s.defragmentation(); return [3]bool{d.Stale, d.Due, d.Running} }
	stale, due := [3]bool{true, false, false}, [3]bool{false, true, false}
	running, settled := [3]bool{false, false, true}, [3]bool{}
	sweep := &s.m.Snapshots.Sweep
	expect(t, "never measured", state(), stale)
	s.mustWrite(2*leafBlocks, filled(1))
	s.must(sweep.Measure)
	sweep.SetAutomatic(true)
	expect(t, "without credit", state(), settled)
	s.mustWrite(4*leafBlocks, filled(1))
	expect(t, "with credit", state(), due)
	sweep.SetAutomatic(false)
	expect(t, "switched off", state(), settled)
	sweep.SetAutomatic(true)
	s.must(func(token uint64) { sweep.Defragment(token, false) })
	expect(t, "when the credit is spent", state(), settled)
	s.stream(5*leafBlocks, 6*leafBlocks, 1)
	expect(t, "after many writes", state(), [3]bool{true, false, true})
	s.must(sweep.Measure)
	expect(t, "measured again", state(), running)
	s.defragment()
	expect(t, "afterwards", state(), settled)
	expect(t, "an empty volume is stale", newStraight(t, thin).defragmentation().Stale, false)
}

// A growth of the pool ends the epoch, so the next owner has to find the reason in the head.
func TestARunNotesThatItBorrowsBeforeItAsksForSpace(t *testing.T) {
	s := newScattered(t, 8, 100)
	s.requestDefragment()
	var r Result
	for n := 0; n < 10 && r.Err == nil; n++ {
		r = s.ask(func(token uint64) { s.m.Snapshots.Sweep.Defragment(token, true) })
	}
	expect(t, "the last step", r.Err, ErrFull)
	s.takeOverSweep()
	expect(t, "stored", s.m.Space().Borrowed && s.defragmentation().Lacked, true)
}

func TestARunSaysWhatItCouldNotRead(t *testing.T) {
	for name, c := range map[string]struct {
		depth    int
		measured bool
	}{"data": {levelsMax, true}, "a leaf": {levelsMax - 1, false}} {
		s := newScattered(t, 1, 24*leafBlocks)
		s.read(0, 0, raid.BlockBytes)
		s.owner.lost = map[uint64]bool{s.pathTo(0)[c.depth]: true}
		s.takeOverSweep()
		expect(t, name+": measuring succeeds", s.ask(s.m.Snapshots.Sweep.Measure).Err == nil, c.measured)
		s.requestDefragment()
		s.defragment()
		expect(t, name+": outcome", s.defragmentation().Outcome, Incomplete)
		expect(t, name+": measured", s.defragmentation().Measured, c.measured)
	}
}

func TestEvacuationsMakeSpaceOrEndTheRun(t *testing.T) {
	for name, c := range map[string]struct {
		thick bool
		free  uint64
		want  Outcome
	}{
		"a thin volume":    {false, 1800, Completed},
		"a thick volume":   {true, 1800, Completed},
		"too little space": {false, 1200, OutOfSpace},
	} {
		t.Run(name, func(t *testing.T) {
			var s *straight
			if c.thick {
				s = newOverwritten(t, 8, 50, c.free)
			} else {
				s = newScattered(t, 8, c.free)
			}
			s.requestDefragment()
			s.defragment()
			expect(t, "outcome", s.defragmentation().Outcome, c.want)
			expect(t, "in one piece", s.scatteredReads(0, 8) == 1, c.want == Completed)
		})
	}
}

func TestAnEvacuationChoosesTheEmptiestSegmentsThatAreNew(t *testing.T) {
	e := evacuation{tried: map[segment]bool{{0, 4}: true}}
	for index, free := range []int{0, 3, 9, 5, 20, 2, 1} {
		e.consider(segment{0, index}, free, 2)
	}
	if got := slices.Concat(e.byFree...); !slices.Equal(got, []segment{{0, 3}, {0, 2}}) {
		t.Errorf("%v", got)
	}
	e = evacuation{}
	e.consider(segment{}, 0, 2)
	expect(t, "a full segment is a candidate", e.candidates, 0)
}
