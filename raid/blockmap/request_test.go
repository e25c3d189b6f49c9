package blockmap

import (
	"bytes"
	"slices"
	"testing"

	"clade/raid"
)

func expect[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

// expectBlock checks that a block of a snapshot, or of the live volume (0), is filled with c.
func (s *straight) expectBlock(gen uint32, l uint64, c byte) {
	s.t.Helper()
	if got := s.read(gen, l*perBlock, raid.BlockBytes); !bytes.Equal(got, filled(c)) {
		s.t.Errorf("block %d of generation %d holds %d, want %d", l, gen, got[0], c)
	}
}

// beginsRead admits a read of one block, and returns its token.
func (s *straight) beginsRead(gen uint32, l uint64) uint64 {
	s.token++
	s.m.Read(&raid.IO{Token: s.token, Offset: l * raid.BlockBytes, Bytes: raid.BlockBytes}, gen)
	return s.token
}

// requests returns what the map hands to the owner until it has nothing left to do.
func (s *straight) requests() (list []Request) {
	s.onTurn = func(fx *Effects) { list = append(list, fx.Requests...) }
	s.settle()
	s.onTurn = nil
	return list
}

// The tree ignores the highest bits of an address, so such a write would replace block 0.
func TestAnAddressBeyondTheLargestVolumeFails(t *testing.T) {
	s := newVolumeWithA(t)
	s.mustWrite(HomeMax-1, filled(3))
	expect(t, "a write after the end", s.write(HomeMax*perBlock, filled(4)), raid.DoneUnreadable)
	expect(t, "a write across it", s.write(HomeMax*perBlock-1, filled(4)), raid.DoneUnreadable)
	expect(t, "a read is refused", s.unreadable(HomeMax), true)
	s.expectBlock(0, 0, 2)
	s.expectBlock(0, HomeMax-1, 3)
}

func TestWhichRequestsPassAWaitingWrite(t *testing.T) {
	for name, c := range map[string]struct {
		start  func(s *straight) uint64
		passes bool
	}{
		"a read of its block":    {func(s *straight) uint64 { return s.beginsRead(0, 0) }, false},
		"a read of another":      {func(s *straight) uint64 { return s.beginsRead(0, 1) }, true},
		"a read of the snapshot": {func(s *straight) uint64 { return s.beginsRead(1, 0) }, true},
		"a barrier":              {func(s *straight) uint64 { s.m.Barrier(99); return 99 }, false},
	} {
		s := newVolumeWithA(t)
		_ = s.m.Snapshots.Sets.Cut(0, 98, Snapshot{Name: "hold"})
		s.begins(0, 3)
		token := c.start(s)
		s.settle()
		expect(t, name, s.done[token].Kind != 0, c.passes)
		expect(t, "drained", s.m.Drained(), false)
	}
}

func TestAWriteDoesNotWaitForAReadOfASnapshot(t *testing.T) {
	s := newVolumeWithA(t)
	s.restart()
	s.expectBlock(0, 0, 2)
	s.late(func() { s.beginsRead(1, 0) }) // the snapshot table never arrives
	s.m.Barrier(99)
	s.mustWrite(0, filled(3))
	expect(t, "a barrier", s.done[99].Kind, raid.DoneBarrier)
}

// A host's cache is harmless if it only reads a snapshot.
func TestAReadOfASnapshotDoesNotPreventARollback(t *testing.T) {
	s := newVolumeWithA(t)
	s.expectBlock(1, 0, 1)
	s.late(func() { s.beginsRead(1, 0) })
	expect(t, "with a read of the snapshot", s.run(rollBackA).Err, nil)
	s.late(func() { s.beginsRead(0, 0) })
	r := s.run(func(k *Keeper, token uint64) { k.Rollback(token, 1, Snapshot{Name: "again"}) })
	expect(t, "with a read of the volume", r.Err, ErrOpen)
}

func TestADroppedReadOfTheMapDropsOnlyTheRequestsThatNeedIt(t *testing.T) {
	s := newVolumeWithA(t)
	s.mustWrite(leafBlocks, filled(3))
	s.restart()
	s.expectBlock(0, 2*leafBlocks, 0)
	var first, second uint64
	dropped := s.late(func() { first = s.beginsRead(0, 0) })
	kept := s.late(func() { second = s.beginsRead(0, leafBlocks); s.m.Snapshots.List(99) })
	s.owner.reads = dropped.reads
	s.owner.dropQueued()
	s.owner.reads = kept.reads
	s.settle()
	expect(t, "the read that needs it", s.done[first].Kind, raid.DoneDropped)
	expect(t, "another read", s.done[second].Kind, raid.DoneRead)
	expect(t, "an operator's request", s.results[99].Err, nil)
}

// A change that the owner drops would cost the map its cache.
func TestOnlyWritesInPlacePassASuspendedMap(t *testing.T) {
	for name, c := range map[string]struct {
		l      uint64
		value  byte
		passes bool
	}{"in place": {0, 3, true}, "a new block": {1, 3, false}, "a trim": {0, 0, false}} {
		s := newVolumeWithA(t)
		s.m.Take(0, false)
		s.begins(c.l, c.value)
		fx := s.m.Take(0, false)
		expect(t, name, len(fx.Requests) == 1 && len(fx.Done) == 0, c.passes)
	}
}

func TestHowRequestsAreMarkedForTheOwner(t *testing.T) {
	s := newVolumeWithA(t)
	s.restart()
	s.m.Write(0, &raid.IO{Bytes: raid.BlockBytes, Data: filled(3), Req: raid.ReqHeader{Path: 1}})
	s.nowNs = 5000
	list := s.requests()
	own, host := list[0].IO, list[len(list)-1].IO
	expect(t, "a read of the map", own.Background && own.Req.Path == raid.NoPath, true)
	expect(t, "a write that has waited", host.Req, raid.ReqHeader{Path: 1, AgeUs: 5})
	expect(t, "which a host awaits", host.Background, false)
	expect(t, "and which is in one piece", host.Pieces == nil && host.Offset == s.placeOf(0)*raid.BlockBytes, true)

	s.m.Read(&raid.IO{Bytes: raid.BlockBytes, Background: true}, 0)
	expect(t, "a read for a transfer", s.requests()[0].IO.Background, true)
	takeNew(&s.m.Snapshots, 99)
	expect(t, "a snapshot is exempt from the budget", slices.ContainsFunc(s.requests(),
		func(r Request) bool { return r.IO.Admitted }), false)
}

func TestWhichWritesInFlightCanBeRetransmitted(t *testing.T) {
	inOwner := func(uint64, int, []byte) bool { return true }
	for name, c := range map[string]struct {
		later   func(s *straight)
		repeats bool
	}{
		"nothing follows":          {func(*straight) {}, true},
		"an earlier block changes": {func(s *straight) { s.mustWrite(4, filled(3)) }, true},
		"a later block changes":    {func(s *straight) { s.mustWrite(6, filled(3)) }, true},
		"its own block moves":      {func(s *straight) { s.mustWrite(5, filled(0)) }, false},
	} {
		s := newVolumeWithA(t)
		s.mustWrite(5, filled(1))
		var write, read uint64
		s.late(func() { write, read = s.begins(5, 2), s.beginsRead(0, 0) })
		c.later(s)
		expect(t, name, s.m.Repeats(write, filled(2), inOwner), c.repeats)
		expect(t, "the token of a read", s.m.Repeats(read, filled(2), inOwner), false)
	}
	s := newStraight(t, thin)
	s.begins(0, 1)
	expect(t, "the token of a waiting read", s.m.Repeats(s.beginsRead(0, 0), nil, inOwner), false)
	expect(t, "an unknown token", s.m.Repeats(99, filled(1), inOwner), false)
}

func TestOnlyTransfersAndLongOverwritesOfWholeBlocksBypassTheCache(t *testing.T) {
	const long = uncachedAfterLeaves * leafBlocks
	for name, c := range map[string]struct {
		behind, l uint64
		bytes     int
		transfer  bool
		bypasses  bool
	}{
		"a long stream":  {long, 0, raid.BlockBytes, false, true},
		"a short one":    {long - 1, 0, raid.BlockBytes, false, false},
		"into new space": {long, 1, raid.BlockBytes, false, false},
		"half a block":   {long, 0, raid.BlockBytes / 2, false, false},
		"a transfer":     {long - 1, 1, raid.BlockBytes, true, true},
	} {
		s := newVolumeWithA(t, takeNew)
		s.m.ops.streams = writeStreams{{next: c.l, blocks: c.behind}}
		s.m.Write(0, &raid.IO{Offset: c.l * raid.BlockBytes, Bytes: c.bytes, Data: filled(3)[:c.bytes],
			Background: c.transfer})
		expect(t, name, slices.ContainsFunc(s.requests(), func(r Request) bool { return r.IO.Uncached > 0 }),
			c.bypasses)
	}
}

func TestWhichWritesShareARequest(t *testing.T) {
	for name, c := range map[string]struct {
		second   raid.IO
		requests int
	}{
		"the next block":  {raid.IO{Offset: 65 * raid.BlockBytes, Data: filled(3)}, 1},
		"for a transfer":  {raid.IO{Offset: 65 * raid.BlockBytes, Data: filled(3), Background: true}, 2},
		"the same block":  {raid.IO{Offset: 64 * raid.BlockBytes, Data: bytes.Repeat(filled(3), 2)[1024:]}, 2},
		"too many blocks": {raid.IO{Offset: 65 * raid.BlockBytes, Data: bytes.Repeat(filled(3), 189)}, 2},
	} {
		s := streamed(t, thin)
		s.begins(64, 2)
		c.second.Bytes = len(c.second.Data)
		s.m.Write(0, &c.second)
		expect(t, name+": put off", s.m.Combining(), c.requests == 1)
		s.settle()
		expect(t, name+": requests", len(s.blocks), c.requests)
	}
}

func TestWhichWritesFormAStream(t *testing.T) {
	upTo := func(from, n, step uint64) (list []uint64) {
		for i := range n {
			list = append(list, from+i*step)
		}
		return list
	}
	for name, c := range map[string]struct {
		blocks  []uint64
		streams bool
	}{
		"in order":                {upTo(0, 65, 1), true},
		"too few":                 {upTo(0, 64, 1), false},
		"scattered":               {upTo(0, 65, 1000), false},
		"the same block":          {upTo(0, 65, 0), false},
		"a late frame":            {slices.Concat(upTo(0, 65, 1), []uint64{30}), true},
		"interrupted":             {slices.Concat(upTo(0, 64, 1), upTo(5000, 20, 1000), []uint64{64}), true},
		"beside a shorter stream": {slices.Concat([]uint64{65}, upTo(0, 64, 1), []uint64{66}), true},
		"after many others": {slices.Concat(upTo(5000, 20, 1000), upTo(0, 32, 1), []uint64{900}, upTo(32, 33, 1)),
			true},
	} {
		var streams writeStreams
		var o op
		for i, l := range c.blocks {
			o = op{number: uint64(i + 1), first: l, last: l}
			streams.follow(&o)
		}
		expect(t, name, o.streaming(&fullShape), c.streams)
	}
}

func TestWhereTheOwnerReadsAhead(t *testing.T) {
	s := newVolumeWithA(t)
	s.mustWrite(2, filled(3))
	pieces := func(places ...uint64) (list []raid.Piece) {
		for _, place := range places {
			list = append(list, raid.Piece{Offset: place * raid.BlockBytes, Bytes: raid.BlockBytes})
		}
		return list
	}
	inSnapshot, _, _ := s.m.resolve(s.m.Snapshots.table[0].root, 0)
	for name, c := range map[string]struct {
		gen           uint32
		from, to, end uint64
		want          []raid.Piece
	}{
		"the live volume":    {0, 0, 4, 4, pieces(s.placeOf(0), s.placeOf(2))},
		"a part of it":       {0, 0, 2, 2, pieces(s.placeOf(0))},
		"a snapshot":         {1, 0, 4, 4, pieces(inSnapshot.place)},
		"a missing snapshot": {7, 0, 4, 0, nil},
		"beyond the end":     {0, HomeMax - 1, HomeMax + 4, HomeMax, nil},
	} {
		got, end := s.m.Locate(nil, c.gen, c.from*raid.BlockBytes, c.to*raid.BlockBytes)
		if !slices.Equal(got, c.want) || end != c.end*raid.BlockBytes {
			t.Errorf("%s: %v, up to %d", name, got, end)
		}
	}
	s.restart()
	for _, missing := range []string{"its head", "its leaf"} {
		_, end := s.m.Locate(nil, 0, 0, raid.BlockBytes)
		expect(t, "the end without "+missing, end, 0)
		s.run((*Keeper).List)
	}
}

func TestAThickVolumeStoresZerosInPlace(t *testing.T) {
	for name, c := range map[string]struct {
		state func(*straight)
		frees bool
	}{
		"without snapshots":     {func(*straight) {}, false},
		"overwritten since one": {func(s *straight) { s.create("a"); s.mustWrite(0, filled(1)) }, true},
		"and that one is gone": {func(s *straight) { s.create("a"); s.mustWrite(0, filled(1)); s.freeSnapshots(1) },
			false},
	} {
		s := newStraight(t, hundred)
		s.mustWrite(0, filled(1))
		c.state(s)
		free := s.m.Space().Free
		s.mustWrite(0, filled(0))
		expect(t, name, s.m.Space().Free > free, c.frees)
		s.expectBlock(0, 0, 0)
	}
}

func TestZerosInAPartOfABlockKeepTheRest(t *testing.T) {
	const half = raid.BlockBytes / 2
	for name, c := range map[string]struct {
		old    []byte
		sector uint64
		frees  bool
	}{
		"data before them": {slices.Concat(filled(1)[:half], zeroBlock[:half]), perBlock / 2, false},
		"data after them":  {slices.Concat(zeroBlock[:half], filled(1)[:half]), 0, false},
		"no other data":    {slices.Concat(filled(1)[:half], zeroBlock[:half]), 0, true},
	} {
		s := newStraight(t, thin)
		s.mustWrite(0, c.old)
		free := s.m.Space().Free
		s.write(c.sector, zeroBlock[:half])
		copy(c.old[c.sector*raid.SectorBytes:], zeroBlock[:half])
		expect(t, name+": freed", s.m.Space().Free > free, c.frees)
		expect(t, name+": as expected", bytes.Equal(s.read(0, 0, raid.BlockBytes), c.old), true)
	}
}

func TestWhatWasWrittenElsewhereDoesNotKeepABlockOfZeros(t *testing.T) {
	const quarter = raid.BlockBytes / 4
	for name, write := range map[string]func(*straight){
		"to another block":  func(s *straight) { s.write(uint64(len(nonzeroHints{}))*perBlock+2, filled(1)[:quarter]) },
		"before a rollback": func(s *straight) { s.write(2, filled(1)[:quarter]); s.run(rollBackA) },
	} {
		s := newStraight(t, thin)
		s.write(0, filled(1)[:quarter])
		s.create("a")
		write(s)
		s.write(0, zeroBlock[:quarter])
		stored, _, _ := s.m.resolve(s.m.head.root, 0)
		expect(t, name, stored.has, false)
	}
}

func TestAllocateStoresZeros(t *testing.T) {
	for _, bytes := range []int{raid.SectorBytes, raid.BlockBytes} {
		s := newVolumeWithA(t)
		free := s.m.Space().Free
		s.m.Allocate(0, &raid.IO{Offset: raid.BlockBytes, Bytes: bytes, Data: zeroBlock[:bytes]})
		s.settle()
		expect(t, "blocks that are allocated", free-s.m.Space().Free, 1)
	}
}

func TestAFullPoolIsReportedUntilAWriteFindsSpace(t *testing.T) {
	s := newFull(t)
	s.write(2*perBlock, filled(2))
	s.freeSnapshots(1, 2)
	s.mustWrite(0, filled(3))
	expect(t, "after a write in place", s.m.Space().Full, true)
	s.mustWrite(2, filled(2))
	expect(t, "after an allocation", s.m.Space().Full, false)
	expect(t, "a deletion would help", s.m.Snapshots.Unblocks(nil), false)
}

func TestTheCacheKeepsItsLimitAndWhatIsInUse(t *testing.T) {
	s := newStraight(t, thin)
	s.m.SetCacheBlocks(2 * cacheMin)
	for leaf := range uint64(3 * cacheMin) {
		s.mustWrite(leaf*leafBlocks, filled(1))
		s.beginsRead(0, 0)
		if leaf > 2*cacheMin+9 && s.m.Waiting() > 0 {
			t.Fatalf("a leaf that is in constant use is evicted for leaf %d", leaf)
		}
		s.settle()
	}
	expect(t, "cached blocks", len(s.m.cache.ring), 2*cacheMin)
	s.m.SetCacheBlocks(0)
	expect(t, "idle above a new limit", s.m.Idle(), false)
	s.settle()
	expect(t, "cached blocks afterwards", len(s.m.cache.ring), cacheMin)
	s.m.forget()
	expect(t, "spare buffers", len(s.m.cache.free), cacheMin)
}

func TestZerosOverASnapshotsBlockTakeNoSpaceForData(t *testing.T) {
	s := newStraight(t, hundred)
	s.stream(0, 2, 1)
	a := s.create("a")
	s.mustWrite(1, filled(2))
	free := s.m.Space().Free
	s.mustWrite(0, filled(0))
	expect(t, "free blocks", s.m.Space().Free, free)
	s.expectBlock(0, 0, 0)
	s.expectBlock(a, 0, 1)
}

func TestWhatAReadAsksOfTheDisks(t *testing.T) {
	for name, c := range map[string]struct {
		config        Config
		pieces, bytes int
	}{
		"consecutive blocks are one piece": {hundred, 0, 4 * raid.BlockBytes},
		"holes cost a sector of the map":   {thin, 2, raid.BlockBytes + raid.SectorBytes},
	} {
		s := newStraight(t, c.config)
		s.mustWrite(0, filled(1))
		s.m.Read(&raid.IO{Bytes: 4 * raid.BlockBytes}, 0)
		io := s.requests()[0].IO
		expect(t, name, [2]int{len(io.Pieces), io.Bytes}, [2]int{c.pieces, c.bytes})
	}
}

// newWide returns a volume with a block in each of its first leaves, which has just been loaded.
func newWide(t testing.TB, leaves uint64) *straight {
	s := newStraight(t, thin)
	for leaf := range leaves {
		s.mustWrite(leaf*leafBlocks, filled(1))
	}
	s.restart()
	return s
}

func TestOnlyAStreamLoadsTheLeavesAhead(t *testing.T) {
	for name, c := range map[string]struct {
		blocks uint64
		loads  bool
	}{"a stream": {128, true}, "a few writes": {8, false}} {
		s := newWide(t, leavesAhead+2)
		for l := range c.blocks {
			s.mustWrite(l, filled(2))
		}
		s.beginsRead(0, leavesAhead*leafBlocks)
		expect(t, name, s.m.Waiting() == 0, c.loads)
		s.settle()
		s.beginsRead(0, (leavesAhead+1)*leafBlocks)
		expect(t, name+": reads that wait for a distant leaf", s.m.Waiting(), 1)
	}
}

func TestABlockOfTheMapIsReadOnceForAllWhoWait(t *testing.T) {
	for name, c := range map[string]struct {
		lost bool
		want raid.DoneKind
	}{"a leaf": {false, raid.DoneRead}, "an unreadable leaf": {true, raid.DoneUnreadable}} {
		s := newVolumeWithA(t)
		leaf := s.pathTo(0)[levelsMax-1]
		s.owner.lost = map[uint64]bool{leaf: c.lost}
		s.restart()
		first, second := s.beginsRead(0, 0), s.beginsRead(0, 0)
		reads := slices.DeleteFunc(s.requests(), func(r Request) bool { return r.IO.Offset != leaf*raid.BlockBytes })
		expect(t, name+": reads", len(reads), 1)
		expect(t, name, [2]raid.DoneKind{s.done[first].Kind, s.done[second].Kind}, [2]raid.DoneKind{c.want, c.want})
	}
}

func TestARollbackThatCommitsBeforeADroppedChangeCountsOnce(t *testing.T) {
	s := newVolumeWithA(t)
	k := &s.m.Snapshots
	rollback := s.late(func() { rollBackA(k, 98) })
	s.owner.fall(s.late(func() { schedule(k, 99) }).writes[0], raid.DoneDropped)
	s.deliver() // the map discards its state
	rollback.pass(s)
	expect(t, "the rollback", s.results[98].Err, nil)
	s.run((*Keeper).List)
	s.expectBlock(0, 0, 1)

	s.late(func() { k.Rollback(97, 1, Snapshot{Name: "again"}) })
	expect(t, "reads that pass the next rollback", len(s.late(func() { s.beginsRead(0, 0) }).reads), 0)
}

func TestADroppedReadReturnsNoData(t *testing.T) {
	s := newVolumeWithA(t)
	s.owner.reads = s.late(func() { s.beginsRead(0, 1); s.find(97, Range{0, 1}) }).reads
	s.owner.dropQueued()
	s.settle()
	for _, token := range []uint64{s.token, 97} {
		expect(t, "outcome", s.done[token].Kind, raid.DoneDropped)
		expect(t, "bytes", len(s.done[token].Data[0]), 0)
	}
}

func TestAMapIsNotIdleWhileItHoldsARefusal(t *testing.T) {
	s := newVolumeWithA(t, becomeReplica)
	s.beginsRead(0, 0)
	expect(t, "idle", s.m.Idle(), false)
}
