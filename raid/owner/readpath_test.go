package owner_test

import (
	"slices"
	"testing"

	. "clade/raid"
	. "clade/raid/owner"
)

func TestHowReadsAreMergedForTheDisks(t *testing.T) {
	for _, c := range []struct {
		name   string
		stale  DiskSet
		blocks []int
		want   string
	}{
		{"neighbours on a disk", nil, []int{2, 1, 0}, "A0+2 B0+1"},
		{"a gap", nil, []int{0, 4}, "A0+1 A2+1"},
		{"two disks", nil, []int{0, 3}, "A0+1 B1+1"},
		{"two regions", nil, []int{511, 512}, "B255+1 B256+1"},
		{"the same block twice", nil, []int{0, 0}, "A0+1"},
		{"the first block of a row is missing", DiskSet{diskA}, []int{0, 1}, "B0+1 C0+1"},
		{"the second block of a row is missing", DiskSet{diskB}, []int{0, 1}, "A0+1 C0+1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr, w := coldTrace(t, layout(2, 1))
			tr.drop(c.stale...)
			tokens := map[uint64]int{}
			expect(t, "Reads", sent[*ReqRead](w, func() {
				for _, block := range c.blocks {
					tokens[w.beginRead(block, 1)] = block
				}
			}), c.want)
			for token, block := range tokens {
				expect(t, "the data", w.done[token].Data[0][0], tr.want[block])
			}
		})
	}
}

func TestHowSoonAReadLeavesAFaultyDisk(t *testing.T) {
	var tr *trace
	var w *tracedOwner
	reply := func(edit func(*DiskReply)) func() {
		return func() {
			r := intercept[*ReqRead](w, diskA)
			r.Blocks[0] = make([]byte, BlockBytes)
			edit(r)
			w.deliver(r)
		}
	}
	for _, c := range []struct {
		name   string
		fault  func()
		wantMs int64
	}{
		{"it is silent", func() {}, 300},
		{"its connection breaks", func() { w.cut(diskA) }, 0},
		{"it refuses", func() { w.nack(take[*ReqRead](w, diskA)[0], NackRefused) }, 0},
		{"it refuses a write", func() {
			w.refuse, w.shelve = to[*ReqPrepare](diskA), only(CmdStale)
			w.beginIO(&IO{Offset: 2 * BlockBytes, Bytes: 2 * BlockBytes}, 9)
		}, 0},
		{"another extent", reply(func(r *DiskReply) { r.Extent++ }), 0},
		{"another block", reply(func(r *DiskReply) { r.First++ }), 0},
		{"too many blocks", reply(func(r *DiskReply) { r.Blocks = slices.Repeat(r.Blocks, 2) }), 0},
		{"a short block", reply(func(r *DiskReply) { r.Blocks[0] = r.Blocks[0][1:] }), 0},
		{"an uncommitted block", reply(func(r *DiskReply) { r.R = 99 }), 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr, w = coldTrace(t, layout(2, 1))
			w.held = to[*ReqRead](diskA)
			token := w.beginRead(0, 1)
			tr.run()
			c.fault()
			expect(t, "ms until the answer", tr.timeUntil(func() bool { return w.done[token].Kind != 0 }), c.wantMs)
			expect(t, "the data", w.done[token].Data[0][0], 1)
		})
	}
}

func TestHowLongReadsAvoidADiskThatHasTimedOut(t *testing.T) {
	for name, c := range map[string]struct {
		afterNs int64
		want    string
	}{
		"just after":     {100 * ms, "B1+1 C1+1"},
		"after a second": {1100 * ms, "A1+1"},
	} {
		t.Run(name, func(t *testing.T) {
			tr, w := coldTrace(t, layout(2, 1))
			w.held = to[*ReqRead](diskA)
			w.read(0)
			tr.pass(300*ms + c.afterNs)
			expect(t, "Reads", sent[*ReqRead](w, func() { w.read(2) }), c.want)
		})
	}
}

func TestAPlannedReadAvoidsADiskThatHasJustGone(t *testing.T) {
	tr, w := coldTrace(t, layout(2, 2))
	w.held = to[*ReqRead](diskA)
	w.read(0)
	expect(t, "Reads", sent[*ReqRead](w, func() { tr.lose(diskA); tr.lose(diskB) }), "C0+1 D0+1")
}

func TestAReadWithoutOtherSourcesKeepsWaiting(t *testing.T) {
	for name, begin := range map[string]func(*tracedOwner) uint64{
		"a block":    func(w *tracedOwner) uint64 { return w.beginRead(longBlocks, 1) },
		"a transfer": func(w *tracedOwner) uint64 { return w.beginTransfer(longBlocks, longBlocks) },
	} {
		t.Run(name, func(t *testing.T) {
			tr, w := degradedTrace(t, 1)
			w.mute = silent(diskB)
			token := begin(w)
			tr.run()
			expect(t, "further Reads", sentWithin[*ReqRead](w, 500*ms), "")
			w.mute = nil
			expect(t, "Reads after the reply", sentWithin[*ReqRead](w, 0), "")
			expect(t, "the read", w.done[token].Kind, DoneRead)
		})
	}
}

// Blocks that were read after their region had changed in place may be of different versions.
func TestADegradedReadThatWritesOvertakeEndsAtTheThirdAttempt(t *testing.T) {
	tr, w := coldTrace(t, layout(2, 1))
	tr.drop(diskA)
	w.held = is[*ReqRead]
	read := w.beginRead(0, 1)
	var write uint64
	for attempt := 1; attempt <= 3; attempt++ {
		expect(t, "the read before this attempt", w.done[read].Kind, 0)
		tr.run()
		write = w.beginIO(&IO{Offset: 2 * BlockBytes, Bytes: 2 * BlockBytes}, 9)
		tr.checkpoint()
		expect(t, "a write passes the read", w.acked(write), attempt < 3)
		w.deliver(intercept[*ReqRead](w, diskB))
		w.deliver(intercept[*ReqRead](w, diskC))
	}
	expect(t, "the data", w.done[read].Data[0][0], 1)
	expect(t, "the last write is answered", w.acked(write), true)
}

func TestWhichVolumesLetTransfersBypassTheCache(t *testing.T) {
	for name, c := range map[string]struct{ strict, holes, cached bool }{
		"ordinary": {}, "strict": {true, false, false}, "forced": {false, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			tr := newTrace21(t)
			tr.strict, tr.v.Holes = c.strict, c.holes
			w := tr.serve()
			expect(t, "the transfer", w.ends(w.beginTransfer(0, longBlocks)), DoneRead)
			expect(t, "it is cached", w.o.Status().CacheRows > 0, c.cached)
		})
	}
}

func TestEveryReplyToAReadIsGivenBack(t *testing.T) {
	for name, load := range map[string]func(*tracedOwner){
		"a block":               func(w *tracedOwner) { w.beginRead(0, 1) },
		"a transfer":            func(w *tracedOwner) { w.beginTransfer(0, longBlocks) },
		"an overwritten run":    func(w *tracedOwner) { w.beginTransfer(0, longBlocks); w.turn(); w.begin(0, 9) },
		"an abandoned transfer": func(w *tracedOwner) { w.beginTransfer(0, longBlocks); w.turn(); w.o.DropQueued(0) },
		"a scrub":               func(w *tracedOwner) { w.o.Scrub(w.tr.now) },
	} {
		t.Run(name, func(t *testing.T) {
			tr, w := coldTrace(t, layout(2, 1))
			lent, returned := 0, 0
			w.mute = func(r *DiskReply) bool {
				if r.Kind == RepRead {
					lent++
					r.Done = func() { returned++ }
				}
				return false
			}
			load(w)
			tr.pass(1100 * ms)
			expect(t, "replies that are given back", returned, max(lent, 1))
		})
	}
}

// Its copies may differ, and a block must read the same whichever node owns the volume.
func TestAForcedMirrorIsNotReadFromTheNearestCopy(t *testing.T) {
	w := mirrorWith(t, SameNode, Remote, Remote)
	w.tr.change(withHoles)
	expect(t, "reads by disk", w.readsByDisk(), [3]int{10, 10, 10})
}

func TestARunThatWasReadOutlastsTheDecodingOfItsNeighbour(t *testing.T) {
	tr, w := degradedTrace(t, 1)
	w.mute = silent(diskC)
	missing, present := w.beginTransfer(0, longBlocks), w.beginTransfer(longBlocks, longBlocks)
	expect(t, "B's unit", w.ends(present), DoneRead)
	w.mute = nil
	expect(t, "further Reads", sent[*ReqRead](w, tr.run), "")
	expect(t, "A's unit", w.done[missing].Data[0][0], 1)
}

func TestWhenAFailedReadStartsAScrubOfItsRegion(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*Volume)
		lost uint64
	}{"an unknown loss": {unrelated, 1}, "a forced volume": {withHoles, 0}} {
		t.Run(name, func(t *testing.T) {
			tr, w := lostRow(t)
			tr.change(c.edit)
			expect(t, "the read", w.ends(w.beginRead(0, 1)), DoneUnreadable)
			expect(t, "lost rows", w.o.Status().Scrub.Lost, c.lost)
		})
	}
}

func TestNewReadsAvoidADiskWhoseQueueIsLong(t *testing.T) {
	tr, w := coldTrace(t, layout(2, 1))
	w.mute = w.queued(100*ms, diskA)
	for row := range 6 {
		w.read(8 + 4*row)
	}
	expect(t, "Reads that are repeated", sentWithin[*ReqRead](w, 420*ms), "")
	expect(t, "a new read", sent[*ReqRead](w, func() { w.read(0) }), "B0+1 C0+1")
	expect(t, "all disks are in sync", tr.inSync(diskA, diskB, diskC), true)
}

func TestWhenTheFramesOfATransferBypassTheCacheTogether(t *testing.T) {
	for name, c := range map[string]struct {
		next   int
		cached bool
	}{"they continue each other": {8, false}, "they do not": {40, true}} {
		t.Run(name, func(t *testing.T) {
			_, w := coldTrace(t, layout(2, 1))
			w.beginTransfer(0, 8)
			expect(t, "the second frame", w.ends(w.beginTransfer(c.next, 8)), DoneRead)
			expect(t, "cached", w.o.Status().CacheRows > 0, c.cached)
		})
	}
}

func TestALateReplyReturnsADiskToServiceOnlyIfTheOthersAreNeeded(t *testing.T) {
	for name, c := range map[string]struct {
		stale DiskSet
		want  string
	}{"they have capacity": {nil, "B1+1 C1+1"}, "one is stale": {DiskSet{diskC}, "A1+1"}} {
		t.Run(name, func(t *testing.T) {
			tr, w := coldTrace(t, layout(2, 1))
			tr.drop(c.stale...)
			w.held = to[*ReqRead](diskA)
			w.read(0)
			late := intercept[*ReqRead](w, diskA)
			tr.pass(310 * ms)
			w.deliver(late)
			expect(t, "the next Reads", sent[*ReqRead](w, func() { w.read(2) }), c.want)
		})
	}
}
