package blockmap

import (
	"slices"
	"testing"

	"clade/raid"
)

// fetched returns the fetches of the next turn, which the parent leaves unanswered.
func (c *cloned) fetched() (list []Fetch) {
	c.parent = nil
	c.onTurn = func(fx *Effects) { list = append(list, fx.Fetches...) }
	c.settle()
	c.onTurn = nil
	return list
}

func TestWhatACloneAsksItsParentFor(t *testing.T) {
	read := func(from, to uint64, background bool) func(*cloned) {
		return func(c *cloned) {
			c.m.Read(&raid.IO{Offset: from * raid.BlockBytes, Bytes: int(to-from) * raid.BlockBytes,
				Background: background}, 0)
		}
	}
	flatten := func(c *cloned) { c.m.Clone.Flatten(99) }
	for name, c := range map[string]struct {
		requests []func(*cloned)
		want     []Fetch
	}{
		"a long read":         {[]func(*cloned){read(20, 40, false)}, []Fetch{{From: 20, To: 36}, {From: 36, To: 40}}},
		"around its own data": {[]func(*cloned){read(8, 11, false)}, []Fetch{{From: 8, To: 9}, {From: 10, To: 11}}},
		"only its own data":   {[]func(*cloned){read(9, 10, false)}, nil},
		"beyond the origin":   {[]func(*cloned){read(99, 101, false)}, []Fetch{{From: 99, To: 100}}},
		"the same twice":      {[]func(*cloned){read(0, 1, false), read(0, 1, true)}, []Fetch{{To: 1}}},
		"for a transfer": {[]func(*cloned){read(0, 1, true), read(1, 2, true)},
			[]Fetch{{To: 2, Background: true}}},
		"and then a host": {[]func(*cloned){read(0, 1, true), read(1, 2, false)}, []Fetch{{To: 2}}},
		"a host first":    {[]func(*cloned){read(0, 1, false), read(1, 2, true)}, []Fetch{{To: 2}}},
		"a flatten":       {[]func(*cloned){flatten}, []Fetch{{From: 1, To: 3, Background: true}}},
		"beside a read": {[]func(*cloned){read(0, 1, false), flatten},
			[]Fetch{{To: 1}, {From: 1, To: 3, Background: true}}},
	} {
		clone := newCloned(t, 100, map[uint64]byte{1: 1, 2: 2, 9: 9})
		clone.mustWrite(9, filled(3))
		clone.must(func(token uint64) { clone.m.Clone.Inherited(token, 0) })
		for _, request := range c.requests {
			request(clone)
		}
		if got := clone.fetched(); !slices.Equal(got, c.want) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestAReadOfACloneJoinsItsOwnAndInheritedBlocks(t *testing.T) {
	c := newCloned(t, 4, map[uint64]byte{0: 1, 1: 2, 3: 4})
	c.mustWrite(1, filled(7))
	want := slices.Concat(filled(1), filled(7), filled(0), filled(4), filled(0))
	got := c.read(0, 1, len(want)-raid.BlockBytes)
	expect(t, "as expected", slices.Equal(got, want[raid.SectorBytes:][:len(got)]), true)

	c.run((*Keeper).List)
	before := c.owner.order
	c.expectBlock(0, 0, 1)
	expect(t, "reads of its own disks for an inherited block", c.owner.order, before)
	expect(t, "idle afterwards", c.m.Idle(), true)
	expect(t, "its timer", c.m.Clone.NextNs(), NeverNs)
}

// The flatten has found a block of zeros where the read has got nothing yet.
func TestAFlattenedCloneNoLongerWaitsForItsParent(t *testing.T) {
	c := newCloned(t, 4, map[uint64]byte{1: 2})
	c.parent = nil
	read := c.start(0, nil)
	c.pass(2 * resendNs)
	c.parent = func(f Fetch) Reply {
		if f.To == 1 {
			return Reply{}
		}
		return c.reply(f)
	}
	c.flatten()
	c.pass(resendNs)
	expect(t, "the read", c.done[read].Kind, raid.DoneRead)
	expect(t, "its timer", c.m.Clone.NextNs(), NeverNs)
	expect(t, "idle", c.m.Idle(), true)
}

func TestWhichWaitingRequestsAFenceDrops(t *testing.T) {
	for name, c := range map[string]struct {
		s       func() *straight
		dropped bool
	}{
		"a clone after a takeover": {func() *straight { return newCloned(t, 4, nil).straight }, true},
		"another volume":           {func() *straight { return newStraight(t, thin) }, false},
		"a flattened clone": {func() *straight {
			c := newCloned(t, 4, map[uint64]byte{0: 1})
			c.flatten()
			c.restart()
			c.run((*Keeper).List)
			return c.straight
		}, false},
	} {
		s := c.s()
		read := s.beginsRead(0, 0)
		s.m.Clone.DropWaiting()
		s.settle()
		expect(t, name, s.done[read].Kind == raid.DoneDropped, c.dropped)
	}
}

func TestOnlyContinuousSilenceOfTheParentFailsRequests(t *testing.T) {
	c := newCloned(t, 4, nil)
	c.parent = nil
	c.start(0, nil)
	c.pass(2e9)
	c.nowNs += silenceNs
	c.settle()
	read := c.start(0, nil)
	c.pass(2e9)
	expect(t, "a read after a long pause", c.done[read].Kind, raid.DoneDropped)

	c.m.Clone.fetches.firstNs -= silenceNs
	partial, behind := c.start(0, filled(1)[:raid.SectorBytes]), c.start(0, filled(2))
	c.m.Clone.Flatten(99)
	c.pass(2e9)
	expect(t, "a write that needs the parent", c.done[partial].Kind, raid.DoneUnreadable)
	expect(t, "a write that has only waited behind it", c.done[behind].Kind, raid.DoneDropped)
	expect(t, "a flatten", c.results[99].Err, ErrParent)
}

func TestAFailedFetchIsRememberedForAMoment(t *testing.T) {
	c := newCloned(t, 4, map[uint64]byte{0: 1})
	c.lost[0] = true
	c.start(0, nil)
	c.lost[0], c.fetches = false, 0
	expect(t, "an immediate repetition", c.done[c.start(0, nil)].Kind, raid.DoneUnreadable)
	expect(t, "its fetches", c.fetches, 0)
	c.pass(resendNs)
	c.expectBlock(0, 0, 1)
}

func TestAFlattenCopiesOnlyDataInBoundedSteps(t *testing.T) {
	data := map[uint64]byte{leafBlocks - 1: 1, leafBlocks: 2, leafBlocks + 1: 0}
	for l := range uint64(600) {
		data[2*leafBlocks+l] = 3
	}
	c := newCloned(t, gib, data)
	c.must(func(token uint64) { c.m.Clone.Inherited(token, 0) })
	free := c.m.Space().Free
	c.m.Clone.Flatten(99)
	expect(t, "fetches at a time", len(c.fetched()), flattenFetches)
	c.parent = c.reply
	c.m.Clone.Resend()
	c.flatten()
	const maps = levelsMax + 3
	expect(t, "blocks", free-c.m.Space().Free, 602+maps)
	expect(t, "commits are small", slices.Max(c.blocks) <= fullShape.stepCopies+2*levelsMax, true)
	expect(t, "staged blocks", len(c.m.Clone.flatten.staged), 0)
}

func TestAFlattenWithoutSpaceFailsAndKeepsItsParent(t *testing.T) {
	c := newCloned(t, 4, map[uint64]byte{0: 1, 1: 2})
	c.m.cfg.Parts = []uint64{1 + tableBlocks + 1 + levelsMax + 1}
	c.restart()
	expect(t, "the step", c.ask(c.m.Clone.Flatten).Err, ErrFull)
	c.expectBlock(0, 1, 2)
}

func TestWhatACancellationEnds(t *testing.T) {
	c := newCloned(t, 1000, map[uint64]byte{0: 1, 600: 2})
	r := c.must(c.m.Clone.CancelFlatten)
	expect(t, "dependent, before a flatten", r.More, true)
	expect(t, "writes for that", len(c.blocks), 0)

	c.must(c.m.Clone.Flatten)
	c.m.Clone.Flatten(99)
	c.must(c.m.Clone.CancelFlatten)
	expect(t, "a step that was queued", c.results[99].Err, ErrBusy)
	expect(t, "a step before the copies are freed", c.ask(c.m.Clone.Flatten).Err, ErrBusy)
	c.freeSnapshots()
	expect(t, "the pool may shrink", c.m.Space().Borrowed, true)

	c.flatten()
	c.parent = nil
	expect(t, "dependent, after the last step", c.must(c.m.Clone.CancelFlatten).More, false)
	c.expectBlock(0, 0, 1)
}

// With a disk away, the block may be readable again later, and its data blocks need not leak.
func TestDiscardingCopiesSkipsAnUnreadableLeafOnlyIfNoDiskIsAway(t *testing.T) {
	for name, c := range map[string]struct{ whole, ends bool }{"all disks": {true, true}, "one is away": {}} {
		clone := newCloned(t, 1000, map[uint64]byte{0: 1, 600: 2})
		clone.must(clone.m.Clone.Flatten)
		clone.owner.lost = map[uint64]bool{clone.leafOf(clone.m.head.clone.base): true}
		clone.must(clone.m.Clone.CancelFlatten)
		clone.restart()
		clone.run((*Keeper).List)
		for range 10 {
			clone.m.Snapshots.Step(c.whole)
			clone.settle()
		}
		expect(t, name+": the copies are discarded", !clone.m.head.clone.cancelled(), c.ends)
		expect(t, name+": blocks have leaked", clone.m.head.missed > 0, c.ends)
		clone.expectBlock(0, 0, 1)
	}
}

// The read receives the parent's block while it waits behind the writes.
func TestAReadBehindATrimDoesNotReturnTheParentsData(t *testing.T) {
	c := newCloned(t, 4, map[uint64]byte{0: 1})
	c.parent = nil
	c.start(0, filled(2)[:raid.SectorBytes])
	c.start(0, filled(0))
	read := c.start(0, nil)
	c.m.Clone.Fetched(c.reply(Fetch{To: 1}))
	c.settle()
	expect(t, "zeros", slices.Equal(c.done[read].Data[0], filled(0)), true)
}

func TestALostBlockFailsAReadThatAlsoWaitsForOthers(t *testing.T) {
	c := newCloned(t, 4, nil)
	c.mustWrite(1, filled(1))
	c.m.Read(&raid.IO{Token: 97, Bytes: 3 * raid.BlockBytes}, 0)
	c.fetched()
	c.m.Clone.Fetched(Reply{Fetch: Fetch{To: 1}, Lost: true})
	c.settle()
	expect(t, "the read", c.done[97].Kind, raid.DoneUnreadable)
}

func TestAQueryForRangesIsNotJoinedToAFetchOfData(t *testing.T) {
	c := newCloned(t, 4, nil)
	c.run((*Keeper).List)
	c.beginsRead(0, 0)
	c.find(97, Range{1, 4})
	expect(t, "fetches", slices.Equal(c.fetched(), []Fetch{{To: 1}, {From: 1, Ranges: true}}), true)
	c.m.Drop()
	c.settle()
	expect(t, "idle while they are unanswered", c.m.Idle(), false)
}

func TestAFlattenStepCopiesAllBlocksBeforeALostOne(t *testing.T) {
	for name, meanwhile := range map[string]func(*cloned){
		"a host reads the same": func(c *cloned) { c.start(0, nil) },
		"alone":                 func(*cloned) {},
	} {
		c := newCloned(t, 8, map[uint64]byte{0: 1, 5: 2})
		c.must(func(token uint64) { c.m.Clone.Inherited(token, 0) })
		c.m.Clone.Flatten(99)
		c.fetched()
		meanwhile(c)
		c.m.Clone.Fetched(Reply{Fetch: Fetch{From: 5, To: 6}, Lost: true})
		c.settle()
		c.m.Clone.Fetched(c.reply(Fetch{To: 1}))
		c.settle()
		expect(t, name, c.results[99].Next, 5)
	}
}

func TestAFlattenSkipsTheClonesOwnBlocksInBoundedSteps(t *testing.T) {
	const blocks = 2 * flattenFetches * FetchBlocksMax
	data := map[uint64]byte{}
	for l := range uint64(blocks) {
		data[l] = 1
	}
	c := newCloned(t, blocks, data)
	c.stream(0, blocks, 0)
	free := c.m.Space().Free
	c.restart()
	expect(t, "steps", c.flatten(), 2)
	expect(t, "free blocks", c.m.Space().Free, free)
	expect(t, "fetches, of which one is for ranges", c.fetches, 1)
}

func TestAFlattenedCloneAnswersQueriesWithoutItsParent(t *testing.T) {
	c := newCloned(t, 8, map[uint64]byte{2: 1})
	c.flatten()
	c.restart()
	c.parent, c.fetches = nil, 0
	c.must(func(token uint64) { c.m.Clone.Inherited(token, 0) })
	c.expectBlock(0, 2, 1)
	var found Range
	c.m.Find(97, Range{0, 8}, func(r Range) []byte { found = r; return []byte{0} })
	c.settle()
	expect(t, "data", found, Range{2, 3})
	expect(t, "fetches", c.fetches, 0)
}

// A snapshot never changes, so no later owner can have overwritten its blocks.
func TestAStrictCloneReadsASnapshotsInheritedBlocksWithoutItsDisks(t *testing.T) {
	c := newCloned(t, 4, map[uint64]byte{0: 1})
	c.m.cfg.Origin.Strict = true
	a := c.create("a")
	before := c.owner.order
	c.expectBlock(a, 0, 1)
	expect(t, "requests to the owner", c.owner.order, before)
}

func TestAWriteToACloneWaitsForAnEarlierReadOfItsBlock(t *testing.T) {
	c := newCloned(t, 4, map[uint64]byte{0: 1})
	c.parent = nil
	read, write := c.start(0, nil), c.start(0, filled(2))
	expect(t, "the write has passed", c.done[write].Kind != 0, false)
	c.m.Clone.Fetched(c.reply(Fetch{To: 1}))
	c.settle()
	expect(t, "the read", c.done[read].Data[0][0], 1)
	c.expectBlock(0, 0, 2)
}

func TestACloneRemembersOnlyTheLatestAnswersAboutRanges(t *testing.T) {
	c := newCloned(t, 100, nil)
	c.parent = func(f Fetch) Reply { return Reply{Fetch: f, Next: f.From + 1} }
	for from := range uint64(windowsMax + 1) {
		c.must(func(token uint64) { c.m.Clone.Inherited(token, from) })
	}
	c.fetches = 0
	for _, from := range []uint64{windowsMax, 0} {
		c.must(func(token uint64) { c.m.Clone.Inherited(token, from) })
	}
	expect(t, "fetches for the newest and the oldest", c.fetches, 1)
}
