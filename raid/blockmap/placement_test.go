package blockmap

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"

	"clade/raid"
)

func init() { maps.Copy(stories, placementStories) }

// begins admits a write of one block, and returns its token.
func (s *straight) begins(l uint64, c byte) uint64 {
	s.token++
	s.m.Write(0, &raid.IO{Token: s.token, Offset: l * raid.BlockBytes, Bytes: raid.BlockBytes, Data: filled(c)})
	return s.token
}

// stream writes the blocks [from, to) in one turn, and reports whether all writes succeed.
func (s *straight) stream(from, to uint64, c byte) bool {
	var tokens []uint64
	for l := from; l < to; l++ {
		tokens = append(tokens, s.begins(l, c))
	}
	s.settle()
	return !slices.ContainsFunc(tokens, func(token uint64) bool { return s.done[token].Kind != raid.DoneWrite })
}

// scatter writes the first 256 blocks, out of order.
func (s *straight) scatter() *straight {
	for i := range uint64(256) {
		s.write(i*101%256*perBlock, filled(1))
	}
	return s
}

// streamed returns a thin volume in which a stream has reached block 64.
func streamed(t testing.TB, c Config) *straight {
	s := newStraight(t, c)
	s.stream(0, 64, 1)
	s.blocks = nil
	return s
}

// fragmentedThick returns a thick volume without snapshots, whose first blocks are scattered.
func fragmentedThick(t testing.TB, poolBlocks uint64) *straight {
	s := newStraight(t, Config{Home: 512, Parts: []uint64{512 + poolBlocks}, K: 2, UnitBlocks: 16})
	gen := s.create("a")
	s.scatter().ask(func(token uint64) { s.m.Snapshots.Delete(token, gen) })
	for s.m.Snapshots.Deleting() {
		s.m.Snapshots.Step(true)
		s.settle()
	}
	return s
}

func unless(ok bool, why string) string {
	if ok {
		return ""
	}
	return why
}

var placementStories = map[string]func(t testing.TB) string{
	"BESIDE": func(t testing.TB) string {
		s := writtenStream(t)
		s.write(2001*perBlock, filled(0))
		s.create("a")
		s.write(2010*perBlock, filled(2))
		return unless(s.m.space.segmentOf(s.placeOf(2010)) == s.m.space.segmentOf(s.placeOf(2011)),
			"a small write is stored far from its neighbours")
	},
	"STREAM_OPEN": func(t testing.TB) string {
		s := fullPool(t, 10, map[int]int{0: 72, 1: 72, 2: 200, 5: 256})
		s.stream(0, 64, 1)
		s.stream(64, 128, 1)
		return unless(s.m.space.segmentOf(s.placeOf(127)).page == 5, "a stream goes to a crowded segment")
	},
	"RELOCATE_BETWEEN": func(t testing.TB) string {
		s := newStraight(t, thin)
		s.write(100*perBlock, filled(1))
		before := s.placeOf(100)
		s.stream(0, 128, 2)
		return unless(s.placeOf(100) != before && s.m.head.written == 128, "a block interrupts the stream")
	},
	"RELOCATE_FRAGMENTED": func(t testing.TB) string {
		s := fragmentedThick(t, 2048)
		free := s.m.alloc.free()
		s.stream(0, 512, 2)
		return unless(s.m.placer.breaks(0) < 72 && s.m.alloc.free() == free, "an overwritten leaf stays fragmented")
	},
	"RELOCATE_OPTIONAL": func(t testing.TB) string {
		s := fragmentedThick(t, 2048)
		s.owner.lost = map[uint64]bool{s.m.space.bitmapOf(0): true}
		s.m.space.index.skip(0, false)
		return unless(s.stream(0, 512, 2), "a thick volume without snapshots waits for space")
	},
	"RELOCATE_RETRY": func(t testing.TB) string {
		s := fragmentedThick(t, 2048)
		s.stream(0, 64, 2)
		s.owner.bad = map[uint64]bool{s.m.cfg.Home: true}
		token := s.begins(64, 2)
		s.settle()
		return unless(s.done[token].Kind == raid.DoneDropped && s.stream(64, 128, 2),
			"an unwritable head fails a write that could stay in place")
	},
	"RELOCATE_SPARE": func(t testing.TB) string {
		s := fragmentedThick(t, 1024)
		s.m.space.rest.begin()
		s.stream(0, 512, 2)
		s.create("b")
		return unless(s.stream(0, 512, 3), "relocation has used space that other writes need")
	},
	"RELOCATE_BITMAP": func(t testing.TB) string {
		s := newStraight(t, thin).scatter()
		s.owner.lost = map[uint64]bool{s.m.space.bitmapOf(0): true}
		s.m = New(thin)
		s.write(1000*perBlock, filled(1))
		return unless(s.stream(0, 256, 2) && s.m.Space().Lost == 0, "relocation leaks blocks")
	},
	"BITMAPS_LOST": func(t testing.TB) string {
		s := newStraight(t, thin)
		s.write(63*perBlock, filled(1))
		s.m.head.next = cursorAt(1, 0)
		s.write(64*perBlock, filled(1))
		s.owner.lost = map[uint64]bool{s.m.space.bitmapOf(0): true, s.m.space.bitmapOf(1): true}
		s.m = New(thin)
		s.read(0, 0, raid.BlockBytes)
		zeros := make([]byte, 2*raid.BlockBytes)
		s.m.Write(0, &raid.IO{Offset: 63 * raid.BlockBytes, Bytes: len(zeros), Data: zeros})
		for range 10 {
			s.late(func() {})
			s.deliver()
		}
		return unless(s.m.Waiting() == 0, "a trim reads two lost bitmaps forever")
	},
	"COMBINE": func(t testing.TB) string {
		s := streamed(t, thin)
		return unless(s.stream(64, 96, 2) && slices.Equal(s.blocks, []int{35}), fmt.Sprint("requests of ", s.blocks))
	},
	"COMBINE_QUOTA": func(t testing.TB) string {
		c := thin
		c.BatchBlocks = func() int { return 16 }
		s := streamed(t, c)
		return unless(s.stream(64, 96, 2) && slices.Max(s.blocks) <= 16, fmt.Sprint("requests of ", s.blocks))
	},
	"COMBINE_DROP": func(t testing.TB) string {
		s := streamed(t, thin)
		token := s.begins(64, 2)
		s.m.Drop()
		s.settle()
		return unless(s.done[token].Kind == raid.DoneDropped && len(s.blocks) == 0, "a dropped write is executed")
	},
	"COMBINE_FORGET": func(t testing.TB) string {
		s := streamed(t, thin)
		first := s.late(func() { s.begins(64, 2) })
		second := s.begins(65, 2)
		s.owner.fall(first.writes[0], raid.DoneDropped)
		s.deliver()
		s.settle()
		return unless(s.done[second].Kind == raid.DoneDropped, "a change commits without the one that it builds on")
	},
	"COMBINE_BLAME": func(t testing.TB) string {
		s := streamed(t, thin)
		s.owner.bad = map[uint64]bool{s.placeOf(63): true}
		innocent := s.begins(65, 2)
		// An unaligned write relocates nothing: block 63 stays in place, and 64 is allocated.
		s.m.Write(0, &raid.IO{Offset: 64*raid.BlockBytes - raid.SectorBytes, Bytes: raid.BlockBytes, Data: filled(2)})
		s.settle()
		return unless(s.done[innocent].Kind == raid.DoneDropped && s.stream(65, 66, 2), "a write fails for another")
	},
	"COMBINE_MOVE": func(t testing.TB) string {
		s := newSpilt(t)
		s.m.Confine(1)
		s.owner.reads = s.late(func() { s.m.Snapshots.Sweep.Vacate(99) }).reads
		s.owner.answer()
		s.deliver()
		s.m.Confine(0) // the first block is overwritten in place, and the second is allocated
		s.m.ops.streams = writeStreams{{blocks: streamGap}}
		s.m.Write(0, &raid.IO{Bytes: 2 * raid.BlockBytes, Data: bytes.Repeat(filled(2), 2)})
		s.m.Confine(1)
		s.settle()
		return s.has(0, 2)
	},
}

func TestAnUnwritableFreeBlockDoesNotStopCombining(t *testing.T) {
	s := streamed(t, thin)
	s.begins(64, 2)
	s.begins(65, 2)
	s.owner.bad = map[uint64]bool{s.placeOf(65): true}
	s.settle()
	s.blocks = nil
	if !s.stream(64, 96, 2) || len(s.blocks) != 1 {
		t.Errorf("the resent writes fail, or form requests of %v blocks", s.blocks)
	}
}

func TestCombiningResumesAfterAnError(t *testing.T) {
	s := streamed(t, thin)
	s.owner.bad = map[uint64]bool{s.placeOf(63): true}
	s.begins(65, 2)
	s.m.Write(0, &raid.IO{Offset: 64*raid.BlockBytes - raid.SectorBytes, Bytes: raid.BlockBytes, Data: filled(2)})
	s.settle()
	s.stream(64, 66, 2)
	for i, nowNs := range []int64{combinePauseNs - 1, combinePauseNs} {
		s.m.Write(nowNs, &raid.IO{Offset: uint64(66+i) * raid.BlockBytes, Bytes: raid.BlockBytes, Data: filled(2)})
		if s.m.Combining() != (nowNs == combinePauseNs) {
			t.Errorf("combining after %d ns: %t", nowNs, s.m.Combining())
		}
		s.settle()
	}
}

func TestOnlyChangesThatHaveNotWaitedAreExemptFromTheBudget(t *testing.T) {
	for _, waited := range []bool{false, true} {
		s := streamed(t, thin)
		if waited {
			s.m.rolling++
		}
		s.begins(64, 2)  // it is put off
		s.begins(400, 2) // it is not part of the stream
		s.m.rolling = 0
		var admitted []bool
		for _, r := range s.m.Take(0, true).Requests {
			admitted = append(admitted, r.IO.Admitted)
		}
		if !slices.Equal(admitted, []bool{!waited, !waited}) {
			t.Errorf("waited: %t, exempt: %v", waited, admitted)
		}
	}
}

func TestACombinedWriteKeepsItsIdentity(t *testing.T) {
	s := streamed(t, thin)
	s.begins(64, 2)
	header := raid.ReqHeader{Path: 1, Header: [36]byte{7}}
	s.m.Write(0, &raid.IO{Token: 99, Offset: 65 * raid.BlockBytes, Bytes: raid.BlockBytes, Data: filled(3),
		Req: header})
	if !s.m.Combining() || s.m.Drained() {
		t.Error("the writes are not reported as put off")
	}
	io := s.m.Take(0, true).Requests[0].IO
	inOwner := func(token uint64, at int, data []byte) bool {
		return token == io.Token && bytes.HasPrefix(io.Data[at:], data)
	}
	if !s.m.Repeats(99, filled(3), inOwner) || s.m.Repeats(99, filled(2), inOwner) {
		t.Error("a retransmission is not told from another write")
	}
	if !slices.Equal(io.Combined, []raid.ReqHeader{header}) || !s.m.Drained() {
		t.Errorf("the journal gets the further headers %v", io.Combined)
	}
}

// places returns where the live volume stores some blocks.
func (s *straight) places(from, to uint64) (list []uint64) {
	for l := from; l < to; l++ {
		list = append(list, s.placeOf(l))
	}
	return list
}

func TestWhichOverwritesRelocateTheirBlocks(t *testing.T) {
	scattered := func() *straight { return newStraight(t, thin).scatter() }
	thick := func() *straight { return newStraight(t, hundred).scatter() }
	inOrder := func() *straight {
		s := newStraight(t, thin)
		s.stream(0, 512, 1)
		return s
	}
	stream := func(s *straight) { s.stream(0, 256, 2) }
	for name, c := range map[string]struct {
		volume    func() *straight
		overwrite func(*straight)
		relocates bool
	}{
		"a stream over scattered blocks": {scattered, stream, true},
		"a stream over ordered ones":     {inOrder, stream, false},
		"a stream over home blocks":      {thick, stream, false},
		"a stream before holes": {func() *straight {
			s := inOrder()
			for l := uint64(300); l < 500; l += 2 {
				s.mustWrite(l, filled(0))
			}
			return s
		}, stream, false},
		"scattered writes": {scattered, func(s *straight) { s.scatter() }, false},
		"a stream of half blocks": {scattered, func(s *straight) {
			for sector := uint64(0); sector < 256*perBlock; sector += perBlock / 2 {
				s.write(sector, filled(2)[:raid.BlockBytes/2])
			}
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := c.volume()
			s.m.ops.streams = writeStreams{}
			where := func(l uint64) uint64 { stored, _, _ := s.m.resolve(s.m.head.root, l); return stored.place }
			before, changed := where(200), s.m.head.sweep.Changed
			c.overwrite(s)
			expect(t, "relocated", where(200) != before, c.relocates)
			expect(t, "the estimate of fragmentation ages", s.m.head.sweep.Changed > changed && !c.relocates, false)
		})
	}
}

func TestAStreamOfZerosFreesScatteredBlocksAndTakesNone(t *testing.T) {
	s := newStraight(t, thin).scatter()
	free := s.m.alloc.free()
	s.stream(0, 256, 0)
	expect(t, "freed blocks", s.m.alloc.free()-free, 256)
}

func TestOnlySequentialWritesKeepTheMapApartFromTheirData(t *testing.T) {
	const region = 4 * raid.BlocksPerRegion
	for name, c := range map[string]struct {
		step  uint64
		apart bool
	}{"a stream": {1, true}, "scattered writes": {leafBlocks, false}} {
		s := newStraight(t, thin)
		for l := uint64(0); l <= 3*leafBlocks; l += c.step {
			s.begins(l, 1)
			if l%64 == 0 {
				s.settle()
			}
		}
		path := s.pathTo(3 * leafBlocks)
		leaf, data := path[levelsMax-1], path[levelsMax]
		expect(t, name, leaf/region != data/region, c.apart)
	}
}

func TestOnlyALongStreamLeavesAGapToAlignItsStripes(t *testing.T) {
	const stripe = 4 * 16
	for name, c := range map[string]struct {
		from    uint64
		aligned bool
	}{"at its start": {4 * stripe, false}, "later": {alignAfter + 4*stripe, true}} {
		s := newStraight(t, thin)
		for l := uint64(7); l < alignAfter+6*stripe; l += stripe {
			s.stream(l, l+stripe, 1)
		}
		places := s.places(c.from, c.from+stripe)
		expect(t, name, slices.Min(places)/stripe == slices.Max(places)/stripe, c.aligned)
	}
}

func TestASmallWritePrefersTheSegmentWithMostOfItsNeighbours(t *testing.T) {
	s := newStraight(t, thin)
	s.stream(0, 128, 1)
	s.m.head.next = cursorAt(3, 0)
	s.stream(128, 512, 1)
	s.m.head.next = cursorAt(5, 0)
	s.create("a")
	s.m.ops.streams = writeStreams{}
	s.mustWrite(100, filled(2))
	expect(t, "the page of a small write", s.m.space.segmentOf(s.placeOf(100)).page, 3)
	s.m.head.next, s.m.ops.streams = cursorAt(5, 0), writeStreams{}
	s.write(20*perBlock, bytes.Repeat(filled(2), 2*smallWriteBlocks))
	expect(t, "the page of a longer one", s.m.space.segmentOf(s.placeOf(20)).page, 5)
}

// A relocation is a change of the map, which the owner would drop.
func TestASuspendedStreamOverwritesInPlace(t *testing.T) {
	s := newStraight(t, thin).scatter()
	s.stream(0, 80, 2)
	before := s.placeOf(80)
	s.m.Take(0, false)
	s.begins(80, 2)
	expect(t, "its place", s.placeOf(80), before)
}

func TestAStreamStillRelocatesScatteredBlocksAfterAnInterruption(t *testing.T) {
	for name, interrupt := range map[string]func(*straight){
		"a takeover": (*straight).restart,
		"a dropped change": func(s *straight) {
			s.owner.closed = true
			s.write(1000*perBlock, filled(1))
			s.owner.closed = false
		},
	} {
		s := newStraight(t, thin).scatter()
		before := s.placeOf(64)
		interrupt(s)
		s.m.Snapshots.Sweep.SetAutomatic(true)
		s.m.ops.streams = writeStreams{}
		s.stream(0, 65, 2)
		expect(t, name, s.placeOf(64) != before, true)
		expect(t, name+": credit for that", s.m.head.sweep.Credit, 0)
	}
}
