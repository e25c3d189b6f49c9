package blockmap

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"clade/raid"
)

// leafOf returns the place of the map block that holds the first entries of a tree.
func (s *straight) leafOf(root entry) uint64 {
	p, _ := s.m.walk(root, 0)
	place, _ := p[levelsMax-1].place()
	return place
}

// Zeros over zeros write nothing, but the trim that made those zeros may be dropped with them.
func TestADroppedWriteOfZerosIsNotAcknowledged(t *testing.T) {
	s := newVolumeWithA(t)
	trim := func(token uint64) func() {
		return func() { s.m.Write(0, &raid.IO{Token: token, Bytes: raid.BlockBytes, Data: filled(0)}) }
	}
	first, second := s.late(trim(97)), s.late(trim(98))
	if s.m.Repeats(98, filled(0), func(uint64, int, []byte) bool { return true }) {
		t.Error("the owner is asked about a write for which it only reads")
	}
	s.owner.queue, s.owner.reads = first.writes, second.reads
	s.owner.dropQueued()
	if s.settle(); s.done[97].Kind != raid.DoneDropped || s.done[98].Kind != raid.DoneDropped {
		t.Errorf("the writes end with %d and %d", s.done[97].Kind, s.done[98].Kind)
	}
	if s.has(0, 2) != "" {
		t.Error("the dropped trim has taken effect")
	}
}

func TestATrimBesideABadBitmapLeaksItsBlock(t *testing.T) {
	for name, damage := range map[string]func(o *fakeOwner, blocks map[uint64]bool){
		"unreadable": func(o *fakeOwner, blocks map[uint64]bool) { o.lost = blocks },
		"unwritable": func(o *fakeOwner, blocks map[uint64]bool) { o.bad = blocks },
	} {
		s := newVolumeWithA(t)
		free := s.m.Space().Free
		damage(s.owner, map[uint64]bool{s.m.space.bitmapOf(0): true})
		s.restart()
		s.write(0, filled(0)) // the map may learn of the damage only from this attempt
		s.mustWrite(0, filled(0))
		if space := s.m.Space(); space.Free != free || space.Lost != 1 || s.has(0, 0)+s.has(1, 1) != "" {
			t.Errorf("%s: %+v, and %d blocks were free", name, space, free)
		}
	}
}

// While a disk is away, an unreadable block may come back, and skipping it would leak its subtree.
func TestADeletionSkipsLostBlocksOnlyWithAllDisks(t *testing.T) {
	for name, lost := range map[string]func(*straight) uint64{
		"the snapshot's leaf": func(s *straight) uint64 { return s.leafOf(s.m.Snapshots.table[0].root) },
		"the volume's leaf":   func(s *straight) uint64 { return s.leafOf(s.m.head.root) },
		"the bitmap":          func(s *straight) uint64 { return s.m.space.bitmapOf(0) },
	} {
		for _, whole := range []bool{false, true} {
			s := newVolumeWithA(t, deleteA)
			s.owner.lost = map[uint64]bool{lost(s): true}
			s.restart()
			for range 5 {
				s.m.Snapshots.Step(whole)
				s.settle()
			}
			if k := &s.m.Snapshots; k.Deleting() == whole || (s.m.Space().Lost > 0) != whole || k.Stepping() {
				t.Errorf("%s, all disks: %t: deleting: %t, %+v", name, whole, k.Deleting(), s.m.Space())
			}
			if s.owner.lost = nil; s.has(0, 2) != "" {
				t.Errorf("%s: the volume has changed", name)
			}
		}
	}
}

func TestAnswersAboutALostTreeAreErrors(t *testing.T) {
	for name, op := range map[string]operation{
		"changes": func(k *Keeper, token uint64) { k.Changes(token, 0, 1, 0) },
		"count":   func(k *Keeper, token uint64) { k.Count(token, NewTally(1)) },
	} {
		s := newVolumeWithA(t)
		want := s.run(op).Ranges
		lost := map[uint64]bool{s.leafOf(s.m.Snapshots.table[0].root): true}
		s.restart()
		if got := s.run(op); got.Err != nil || !slices.Equal(got.Ranges, want) {
			t.Errorf("%s after a takeover: %+v", name, got)
		}
		s.restart()
		if s.owner.lost = lost; !errors.Is(s.run(op).Err, ErrLost) {
			t.Errorf("%s does not notice the lost leaf", name)
		}
	}
}

func TestTheHeadOfAnotherVolumeIsRefused(t *testing.T) {
	for name, change := range map[string]func(*straight){
		"another id":        func(s *straight) { s.m.cfg.Volume++ },
		"another home size": func(s *straight) { s.owner.disk[0][atHome]++ },
		"another origin":    func(s *straight) { s.m.cfg.Origin.Blocks = 9 },
		"no magic":          func(s *straight) { s.owner.disk[0][0]++ },
	} {
		s := newVolumeWithA(t)
		change(s)
		if s.restart(); s.write(0, filled(3)) != raid.DoneUnreadable {
			t.Errorf("%s: it is accepted", name)
		}
	}
}

func TestOnlyLostRowsWithoutDataAreZeroed(t *testing.T) {
	const free = 5000
	for name, c := range map[string]struct {
		row    func(*straight) []uint64
		zeroed bool
	}{
		"free blocks":         {func(*straight) []uint64 { return []uint64{free, free + 1} }, true},
		"a spare table block": {func(*straight) []uint64 { return []uint64{tableBlocks} }, true},
		"data and a free one": {func(s *straight) []uint64 { return []uint64{free, s.placeOf(0)} }, false},
		"a snapshot's leaf": {func(s *straight) []uint64 { return []uint64{s.leafOf(s.m.Snapshots.table[0].root)} },
			false},
		"the head":             {func(*straight) []uint64 { return []uint64{0} }, false},
		"a table block in use": {func(*straight) []uint64 { return []uint64{1} }, false},
		"the bitmap":           {func(s *straight) []uint64 { return []uint64{s.m.space.bitmapOf(0)} }, false},
	} {
		s := newVolumeWithA(t)
		row := c.row(s)
		if c.zeroed {
			s.owner.disk[row[0]] = filled(9)
		}
		s.restart()
		list, writes := &LostRows{Rows: [][]uint64{row}}, len(s.blocks)
		s.must(func(token uint64) { s.m.Snapshots.ZeroUnused(token, list) })
		if list.Zeroed != c.zeroed || (len(s.blocks) > writes) != c.zeroed || len(list.Rows) > 0 ||
			(c.zeroed && !isZero(s.owner.disk[row[0]])) {
			t.Errorf("%s: %+v", name, list)
		}
	}
}

func TestAFreedBlockIsNotZeroedUnderARead(t *testing.T) {
	s := newVolumeWithA(t)
	list := &LostRows{Rows: [][]uint64{{s.placeOf(0)}}}
	read := s.late(func() { s.m.Read(&raid.IO{Token: 97, Bytes: raid.BlockBytes}, 0) })
	s.mustWrite(0, filled(0))
	s.must(func(token uint64) { s.m.Snapshots.ZeroUnused(token, list) })
	if why := s.reads(read, 97, 2); why != "" {
		t.Error(why)
	}
}

// newFull returns a volume without free space. Block 0 is in both snapshots, and block 1 only in
// the second.
func newFull(t *testing.T) *straight {
	c := thin
	c.Parts = []uint64{1 + tableBlocks + 1 + 2*(levelsMax+1)}
	s := newStraight(t, c)
	s.mustWrite(0, filled(1))
	s.create("a")
	s.mustWrite(1, filled(1))
	s.create("b")
	return s
}

func TestADeletionUnblocksOnlyAnOverwriteOfItsOwnBlocks(t *testing.T) {
	for name, c := range map[string]struct {
		writes  []uint64
		deleted []uint32
		want    bool
	}{
		"no write waits":             {nil, []uint32{1, 2}, false},
		"a new block":                {[]uint64{2}, []uint32{1, 2}, false},
		"all that hold it":           {[]uint64{0}, []uint32{1, 2}, true},
		"an older one holds it":      {[]uint64{0}, []uint32{2}, false},
		"a newer one holds it":       {[]uint64{0}, []uint32{1}, false},
		"the older one lacks it":     {[]uint64{1}, []uint32{2}, true},
		"the easier write is first":  {[]uint64{1, 0}, []uint32{2}, true},
		"the easier write is second": {[]uint64{0, 1}, []uint32{2}, true},
	} {
		s := newFull(t)
		for _, l := range c.writes {
			s.write(l*perBlock, filled(2))
		}
		if s.m.Snapshots.Unblocks(c.deleted) != c.want {
			t.Errorf("%s: unblocks: %t", name, !c.want)
		}
		if s.create("c"); s.m.Snapshots.Unblocks([]uint32{1, 2, 3}) {
			t.Errorf("%s: a write from before the last snapshot still counts", name)
		}
	}
}

func TestAWriteWithoutSpaceIsDroppedUntilItMustFail(t *testing.T) {
	s := newFull(t)
	for _, want := range []raid.DoneKind{raid.DoneDropped, DoneNoSpace} {
		s.restart()
		s.m.RefuseFull(want == DoneNoSpace)
		if kind := s.write(0, filled(2)); kind != want || !s.m.Space().Full {
			t.Errorf("the write ends with %d, want %d", kind, want)
		}
	}
	s.freeSnapshots(1)
	s.restart()
	s.m.RefuseFull(true)
	s.mustWrite(5, filled(0))
}

// newBranched returns a volume with these snapshots, each of which has blocks of its own:
//
//	1 - 2 - 3 - 4
//	     \
//	      5 - live
func newBranched(t *testing.T) *straight {
	s := newStraight(t, thin)
	for gen := range byte(5) {
		s.mustWrite(uint64(gen%3), bytes.Repeat(filled(gen+1), 2))
		if name := string('1' + rune(gen)); gen == 3 {
			s.run(func(k *Keeper, token uint64) { k.Rollback(token, 2, Snapshot{Name: name, ID: idOfNew}) })
		} else {
			s.create(name)
		}
	}
	s.mustWrite(0, filled(9))
	return s
}

func TestATallyPredictsWhatDeletionsFree(t *testing.T) {
	for name, c := range map[string]struct{ earlier, deleted []uint32 }{
		"the oldest":                 {nil, []uint32{1}},
		"a branch point":             {nil, []uint32{2}},
		"and its parent":             {nil, []uint32{1, 2}},
		"and a part of one branch":   {nil, []uint32{2, 3}},
		"and all of it":              {nil, []uint32{2, 3, 4}},
		"and the live branch":        {nil, []uint32{2, 5}},
		"a branch":                   {nil, []uint32{3, 4}},
		"of a hidden branch point":   {[]uint32{2}, []uint32{3, 4}},
		"beside a hidden one":        {[]uint32{2}, []uint32{5}},
		"all":                        {nil, []uint32{1, 2, 3, 4, 5}},
		"all below the branch point": {nil, []uint32{3, 4, 5}},
	} {
		s := newBranched(t)
		s.freeSnapshots(c.earlier...)
		s.restart()
		if predicted, freed := s.tally(c.deleted...), s.freeSnapshots(c.deleted...); predicted != freed {
			t.Errorf("%s: %d blocks are predicted, and %d are freed", name, predicted, freed)
		}
		if predicted := s.tally(c.deleted[len(c.deleted)-1]); predicted != 0 && !slices.Contains(c.deleted, 2) {
			t.Errorf("%s: a snapshot that is gone would free %d blocks", name, predicted)
		}
	}
}

func TestATallyStaysValidOnlyBetweenTwoSnapshots(t *testing.T) {
	for name, c := range map[string]struct {
		deleted, gen uint32
		valid        bool
	}{
		"the oldest":           {0, 1, true},
		"in a branch":          {0, 3, true},
		"a branch point":       {0, 2, false},
		"the end of a branch":  {0, 4, false},
		"before the volume":    {0, 5, false},
		"its child is deleted": {2, 1, false},
		"its parent is":        {2, 3, false},
	} {
		s := newBranched(t)
		s.run(func(k *Keeper, token uint64) { k.Delete(token, c.deleted) })
		if _, valid := s.m.Snapshots.Neighbours(c.gen); valid != c.valid {
			t.Errorf("%s: valid: %t", name, valid)
		}
	}
}

func TestACloneIgnoresRepliesThatItCannotUse(t *testing.T) {
	for name, r := range map[string]Reply{
		"too little data": {Fetch: Fetch{To: 1}, Data: filled(7)[:raid.SectorBytes]},
		"and a position":  {Fetch: Fetch{To: 1}, Data: filled(7)[:raid.SectorBytes], Next: 4},
		"other blocks":    {Fetch: Fetch{From: 1, To: 2}, Data: filled(7)},
		"their loss":      {Fetch: Fetch{From: 1, To: 2}, Lost: true},
		"unasked ranges":  {Fetch: Fetch{Ranges: true}, Next: 4},
	} {
		c := newCloned(t, 4, map[uint64]byte{0: 1})
		c.parent = nil
		read := c.start(0, nil)
		c.pass(resendNs * 2)
		c.m.Clone.Fetched(r)
		if c.settle(); c.done[read].Kind != 0 || c.m.Clone.SilentNs() == 0 {
			t.Errorf("%s: the read ends with %d; silent for %d ns", name, c.done[read].Kind, c.m.Clone.SilentNs())
		}
		if c.m.Idle() || c.m.Clone.NextNs() > c.nowNs+resendNs {
			t.Errorf("%s: the fetch is never repeated", name)
		}
		c.parent = c.reply
		c.m.Clone.Resend()
		c.settle()
		if c.flatten(); c.has(0, 1) != "" {
			t.Errorf("%s: the flatten has lost a block", name)
		}
	}
}

func TestWhatAFlattenHasYetToCopy(t *testing.T) {
	for name, c := range map[string]struct {
		state func(*cloned)
		want  []Range
	}{
		"all data":            {func(*cloned) {}, []Range{{1, 4}, {6, 7}}},
		"an overwritten part": {func(c *cloned) { c.mustWrite(2, filled(9)) }, []Range{{1, 2}, {3, 4}, {6, 7}}},
		"a trimmed part":      {func(c *cloned) { c.mustWrite(1, filled(0)) }, []Range{{2, 4}, {6, 7}}},
		"a snapshot needs it": {func(c *cloned) { c.create("a"); c.mustWrite(2, filled(9)) }, []Range{{1, 4}, {6, 7}}},
		"flattened":           {func(c *cloned) { c.flatten() }, nil},
	} {
		clone := newCloned(t, 8, map[uint64]byte{1: 1, 2: 2, 3: 3, 6: 6})
		c.state(clone)
		clone.restart()
		r := clone.must(func(token uint64) { clone.m.Clone.Inherited(token, 0) })
		if !slices.Equal(r.Ranges, c.want) || r.Next != 8 {
			t.Errorf("%s: %v, up to %d", name, r.Ranges, r.Next)
		}
	}
}

// A job that took silence or a loss for zeros would complete a copy with a hole.
func TestJobsOfACloneFailWithoutTheirParent(t *testing.T) {
	for name, job := range map[string]func(c *cloned){
		"flatten": func(c *cloned) { c.m.Clone.Flatten(99) },
		"count":   func(c *cloned) { c.m.Clone.Inherited(99, 0) },
		"send":    func(c *cloned) { c.m.Snapshots.Changes(99, 0, 1, 0) },
	} {
		for want, parent := range map[error]func(Fetch) Reply{
			ErrBusy:   func(f Fetch) Reply { return Reply{Fetch: f} }, // it makes no progress
			ErrParent: func(f Fetch) Reply { return Reply{Fetch: f, Lost: true} },
		} {
			c := newCloned(t, 4, nil)
			c.create("a")
			c.parent = parent
			job(c)
			if c.pass(2 * resendMaxNs); !errors.Is(c.results[99].Err, want) {
				t.Errorf("%s: %v, want %v", name, c.results[99].Err, want)
			}
		}
	}
}

func TestACancelledFlattenReturnsItsSpaceDespiteLostBlocks(t *testing.T) {
	for name, c := range map[string]struct{ lost, whole, ends bool }{
		"intact":         {false, false, true},
		"a disk is away": {true, false, false},
		"a leaf is lost": {true, true, true},
	} {
		clone := newCloned(t, 1024, map[uint64]byte{0: 1, 1: 2, 1000: 3})
		clone.run((*Keeper).List)
		free := clone.m.Space().Free
		clone.must(clone.m.Clone.Flatten)
		leaf := clone.leafOf(clone.m.head.clone.base)
		clone.restart()
		clone.must(clone.m.Clone.CancelFlatten)
		clone.owner.lost = map[uint64]bool{leaf: c.lost}
		for range 10 {
			clone.m.Snapshots.Step(c.whole)
			clone.settle()
		}
		space := clone.m.Space()
		if clone.m.Snapshots.Deleting() == c.ends || (space.Lost > 0) != c.whole || (space.Free == free) == c.lost {
			t.Errorf("%s: %+v, and %d blocks were free", name, space, free)
		}
		if clone.has(0, 1) != "" {
			t.Errorf("%s: the clone has changed", name)
		}
	}
}

func TestOnlyAnOperatorsDefragmentingIsCancelled(t *testing.T) {
	request := func(cancel bool) operation {
		return func(k *Keeper, token uint64) { k.Sweep.Request(token, cancel) }
	}
	start, cancel := request(false), request(true)
	for name, c := range map[string]struct {
		ops      []operation
		running  bool
		requests uint32
		outcome  Outcome
	}{
		"requested":      {[]operation{start}, true, 1, Completed},
		"twice":          {[]operation{start, start}, true, 1, Completed},
		"cancelled":      {[]operation{start, cancel}, false, 1, Cancelled},
		"nothing to end": {[]operation{cancel}, false, 0, Completed},
	} {
		s := newVolumeWithA(t)
		for _, op := range c.ops {
			s.restart()
			s.run(op)
		}
		if d := s.defragmentation(); d.Running != c.running || d.Requests != c.requests || d.Outcome != c.outcome {
			t.Errorf("%s: %+v", name, d)
		}
		if why := s.has(0, 2) + s.has(1, 1); why != "" {
			t.Errorf("%s: %s", name, why)
		}
	}
}

func TestWhatAnUnwritableBlockMeansForAWrite(t *testing.T) {
	for name, c := range map[string]struct {
		bad  func(*straight) uint64
		want [2]raid.DoneKind // of the write, and of its repetition
	}{
		"the head": {func(*straight) uint64 { return hundred.Home },
			[2]raid.DoneKind{raid.DoneUnreadable, raid.DoneUnreadable}},
		"its leaf": {func(s *straight) uint64 { return s.leafOf(s.m.head.root) },
			[2]raid.DoneKind{raid.DoneDropped, raid.DoneWrite}},
	} {
		s := newStraight(t, hundred)
		s.create("a")
		s.mustWrite(0, filled(1))
		s.owner.bad = map[uint64]bool{c.bad(s): true}
		expect(t, name, [2]raid.DoneKind{s.write(perBlock, filled(2)), s.write(perBlock, filled(2))}, c.want)
	}
}

func TestManyLostRowsAreZeroedInSeveralCommits(t *testing.T) {
	s := newVolumeWithA(t)
	list := &LostRows{}
	for i := range uint64(zeroedBlocksMax + 1) {
		list.Rows = append(list.Rows, []uint64{5000 + i})
	}
	s.must(func(token uint64) { s.m.Snapshots.ZeroUnused(token, list) })
	expect(t, "rows that are left", len(list.Rows), 1)
}

func TestAnUnwritableLeafOfTheBaseTreeKeepsItsBlocks(t *testing.T) {
	for name, c := range map[string]struct {
		free     func(*cloned)
		deleting bool
	}{
		"a deletion":     {func(c *cloned) { c.run(deleteA) }, false},
		"a cancellation": {func(c *cloned) { c.must(c.m.Clone.CancelFlatten) }, true},
	} {
		clone := newCloned(t, 1024, map[uint64]byte{0: 1, 1000: 3})
		clone.create("a")
		clone.mustWrite(0, filled(2))
		clone.must(clone.m.Clone.Flatten)
		base := clone.m.head.clone.base
		p, _ := clone.m.walk(base, 0)
		copied, _ := p[levelsMax].place()
		for _, e := range p[:levelsMax] {
			place, _ := e.place()
			clone.m.space.stuck[place] = true
		}
		c.free(clone)
		for range 5 {
			clone.m.Snapshots.Step(true)
			clone.settle()
		}
		expect(t, name+": the copy is in use", clone.m.mayBeInUse(copied), true)
		expect(t, name+": still deleting", clone.m.Snapshots.Deleting(), c.deleting)
	}
}

func TestADeletionPassesACancelledFlattenThatWaitsForADisk(t *testing.T) {
	c := newCloned(t, 1024, map[uint64]byte{0: 1, 1000: 3})
	c.create("a")
	c.must(c.m.Clone.Flatten)
	c.owner.lost = map[uint64]bool{c.leafOf(c.m.head.clone.base): true}
	c.must(c.m.Clone.CancelFlatten)
	c.restart()
	c.run(deleteA)
	for range 5 {
		c.m.Snapshots.Step(false)
		c.settle()
	}
	expect(t, "entries of the table", c.run((*Keeper).List).Entries, 0)
	expect(t, "leaks", c.m.Space().Lost, 0)
}
