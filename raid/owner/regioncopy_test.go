package owner_test

import (
	"fmt"
	"testing"

	. "clade/raid"
	. "clade/raid/owner"
)

// resyncingC returns a 2+m volume whose disk C has missed a write to block 0, and whose resync has
// come as far as the held requests allow.
func resyncingC(t testing.TB, m int, held func(DiskRequest) bool) (*trace, *tracedOwner) {
	tr, w := coldTrace(t, layout(2, m))
	tr.drop(diskC)
	w.write(0, 9)
	tr.checkpoint()
	w.evict()
	w.held = held
	tr.restore(diskC)
	tr.pass(200 * ms)
	return tr, w
}

// evict fills the cache with other blocks.
func (w *tracedOwner) evict() {
	for block := range 200 {
		w.beginRead(700+block, 1)
		if block%50 == 49 {
			w.tr.run()
		}
	}
}

// mustReadFromC checks the parity of block 0 on C.
func (w *tracedOwner) mustReadFromC() {
	w.held = nil
	w.tr.until("C is in sync", func() bool { return w.tr.v.Member(diskC).InSync })
	w.tr.drop(diskA)
	w.restart().mustRead(0, w.tr.want[0])
}

func TestAResyncReplacesAFaultySource(t *testing.T) {
	for name, fault := range map[string]func(*DiskReply){
		"it refuses":       func(r *DiskReply) { r.Kind, r.Nack = RepNack, NackRefused },
		"another block":    func(r *DiskReply) { r.First++ },
		"a later version":  func(r *DiskReply) { r.R = 99 },
		"a corrupt sector": func(r *DiskReply) { r.Blocks[0] = nil },
	} {
		t.Run(name, func(t *testing.T) {
			tr, w := resyncingC(t, 2, is[*ReqRead])
			r := intercept[*ReqRead](w, diskA)
			r.Blocks[0] = make([]byte, BlockBytes)
			fault(r)
			expect(t, "further Reads", sent[*ReqRead](w, func() { w.deliver(r); w.held = nil }), "D0+1")
			expect(t, "in sync", tr.v.Member(diskC).InSync, true)
			w.mustReadFromC()
		})
	}
}

func TestABadBlockThatAResyncFindsIsRepaired(t *testing.T) {
	tr, w := resyncingC(t, 2, is[*ReqRead])
	tr.disk(diskA).Spoil(0)
	w.held = nil
	tr.pass(200 * ms)
	expect(t, "repairs", w.reported(EventRepaired, "it has rotted"), 1)
}

func TestAnAbortedCopyDoesNothingMore(t *testing.T) {
	for name, then := range map[string]func(*tracedOwner){
		"its sources answer":  func(w *tracedOwner) { w.held = nil },
		"a source is lost":    func(w *tracedOwner) { w.reconnect(diskA) },
		"a source is overdue": func(w *tracedOwner) { w.tr.pass(2100 * ms) },
	} {
		t.Run(name, func(t *testing.T) {
			_, w := resyncingC(t, 2, is[*ReqRead])
			w.cut(diskC)
			w.onSend = func(r DiskRequest) {
				if is[*ReqRead](r) || to[*ReqFill](diskC)(r) {
					t.Errorf("it sends %+v", r)
				}
			}
			then(w)
			expect(t, "a write to its region", w.ends(w.beginIO(&IO{Bytes: 2 * BlockBytes}, 2)), DoneWrite)
		})
	}
}

func TestACopyThatEndsWhileItWaitsForItsLockHoldsUpNoWrite(t *testing.T) {
	tr, w := writtenTrace(t)
	w.held = is[*ReqPrepare]
	w.begin(0, 2)
	tr.run()
	w.reportBad(diskB, BadRun{Gen: 1, Count: 1})
	tr.run()
	w.reconnect(diskB)
	w.held = nil
	expect(t, "Reads", sentWithin[*ReqRead](w, 0), "")
	w.write(0, 3)
}

func TestWhatARefusalCostsAResync(t *testing.T) {
	for name, c := range map[string]struct {
		refuse  func(DiskRequest) bool
		aborted string
	}{
		"the disk keeps no progress":    {to[*ReqHeld](diskC), ""},
		"a part of a region":            {func(r DiskRequest) bool { return fillOf(r) == 1 }, ""},
		"a whole region":                {to[*ReqFill](diskC), "it refused"},
		"the last Fill":                 {last, "it refused"},
		"a source conceals its changes": {to[*ReqRegions](diskA), "does not report its changes"},
	} {
		t.Run(name, func(t *testing.T) {
			tr, w := resyncingC(t, 1, is[*ReqHeld])
			w.held, w.refuse = nil, c.refuse
			tr.run()
			expect(t, "in sync", tr.v.Member(diskC).InSync, c.aborted == "")
			expect(t, "reports", w.reported(EventDropped, c.aborted), 1)
		})
	}
}

// fillOf returns the number of blocks in a Fill, and 0 for other requests.
func fillOf(r DiskRequest) int {
	if fill, ok := r.(*ReqFill); ok {
		return len(fill.Blocks)
	}
	return 0
}

func TestWhichRefusalsDropAnInSyncDisk(t *testing.T) {
	for name, c := range map[string]struct {
		refuse func(DiskRequest) bool
		stays  bool
	}{
		"a record": {to[*ReqPrepare](diskA), false},
		"a list":   {to[*ReqInSyncList](diskA), false},
		"a repair": {to[*ReqFill](diskA), true},
	} {
		t.Run(name, func(t *testing.T) {
			tr, w := rostered(t, layout(2, 1))
			w.refuse = c.refuse
			if c.stays {
				w.reportBad(diskA, BadRun{Gen: 1, Count: 1})
			}
			w.write(0, 2)
			tr.pass(600 * ms)
			expect(t, "it stays", w.reported(EventDropped, "it refused") == 0, c.stays)
		})
	}
}

// Its InSync may still apply, and the disk would then lack an acknowledged write.
func TestAWriteWaitsForAResyncedDiskThatRefusesIt(t *testing.T) {
	tr, w := resyncingC(t, 1, last)
	w.held, w.shelve = nil, func(VolumeCommand) bool { return true }
	tr.run()
	w.refuse = to[*ReqPrepare](diskC)
	expect(t, "the write", w.ends(w.begin(0, 2)), 0)
}

func TestEachBadBlockHasOneRepair(t *testing.T) {
	tr, w := coldTrace(t, layout(2, 2))
	tr.disk(diskA).Spoil(0)
	tr.disk(diskB).Spoil(0)
	tr.disk(diskA).Spoil(1)
	w.mute = ofKind(RepFilled)
	expect(t, "two disks of a row", sent[*ReqFill](w, func() { w.beginRead(0, 2) }), "A:1 B:1")
	expect(t, "another row", sent[*ReqFill](w, func() { w.mustRead(2, 3) }), "A:1")
	w.evict()
	tr.disk(diskA).Spoil(0)
	expect(t, "the same block again", sent[*ReqFill](w, func() { w.mustRead(0, 1) }), "")
}

func TestAResyncReportsOnceThatItIsStuckAndOnceWhatIsLost(t *testing.T) {
	tr, w := resyncingC(t, 1, is[*ReqRead])
	tr.disk(diskA).Spoil(0)
	w.held = nil
	tr.pass(3 * second)
	expect(t, "reports that it is stuck", w.reported(EventUnreadable, "too few disks, or good blocks"), 1)
	expect(t, "in sync", tr.v.Member(diskC).InSync, false)
	tr.now += 40 * second
	tr.pass(200 * ms)
	expect(t, "reports of the loss", w.reported(EventUnreadable, "1 blocks of extent 0 are lost"), 1)
	expect(t, "lost rows", w.o.Status().Scrub.Lost, 1)
	expect(t, "in sync in the end", tr.v.Member(diskC).InSync, true)
}

// keepingOldData returns a 2+1 volume that is forced to use C's old data in region 1. The parity
// there is on A, and belongs to newer data.
func keepingOldData(t testing.TB, oldData bool) (*trace, *tracedOwner) {
	tr := newTrace21(t)
	w := tr.serve()
	w.write(regionBlocks+1, 1)
	tr.checkpoint()
	tr.drop(diskC)
	w.write(regionBlocks+1, 7)
	tr.checkpoint()
	w = tr.giveUp(oldData, diskB)
	tr.until("A continues", func() bool { return w.o.State() == OwnerActive })
	return tr, w
}

func TestOldDataIsNotUsedWhileItsParityCannotBeDiscarded(t *testing.T) {
	tr, w := keepingOldData(t, true)
	w.refuse = to[*ReqFill](diskA)
	tr.restore(diskC)
	tr.pass(100 * ms)
	expect(t, "reports", w.reported(EventDropped, "could not be marked as lost"), 1)
	expect(t, "in sync", tr.v.Member(diskC).InSync, false)
}

func TestAForcedVolumeReportsItsLossOnce(t *testing.T) {
	tr, w := keepingOldData(t, false)
	tr.change(unrelated)
	tr.restore(diskC)
	tr.serves(w)
	tr.change(unrelated)
	expect(t, "reports of lost data", w.count(EventUnreadable), 1)
	expect(t, "lost rows", w.o.Status().Scrub.Lost, 2*BlocksPerRegion)
	_, readable := w.look(regionBlocks + 1)
	expect(t, "old data is served", readable, false)
}

// lender lends memory to owners, and counts the loans.
type lender struct{ lent, returned int }

func (l *lender) configure(c *Config) {
	c.Lend = func(bytes int) *Loan {
		l.lent++
		memory := make([]byte, bytes)
		return &Loan{Bytes: memory, Done: func() { l.returned++; Spoil(memory) }}
	}
}

func TestOnlyCopiesOfWholeRegionsBorrowMemory(t *testing.T) {
	var tr *trace
	var w *tracedOwner
	miss := func() { tr.drop(diskC); w.write(0, 9) }
	for _, c := range []struct {
		name    string
		prepare func()
		loans   int
	}{
		{"the resync of a block", func() { miss(); tr.restore(diskC) }, 0},
		{"the resync of a region", func() { miss(); tr.blank(diskC) }, 1},
		{"the repair of a region", func() { w.reportBad(diskC, BadRun{Gen: 1, Count: BlocksPerRegion}) }, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			var pool lender
			tr, w = coldTrace(t, layout(2, 1))
			tr.configure = pool.configure
			w = w.restart()
			c.prepare()
			tr.pass(300 * ms)
			expect(t, "loans", pool, lender{c.loans, c.loans})
			w.mustReadFromC()
		})
	}
}

func TestHowManyBlocksAReturningDiskIsSent(t *testing.T) {
	var tr *trace
	var w *tracedOwner
	proposeDrop := func() {
		w.shelve = only(CmdStale)
		tr.lose(diskA)
		tr.run()
	}
	applyDrop := func() {
		w.shelve = nil
		tr.run()
	}
	for _, c := range []struct {
		name string
		miss func()
		want string
	}{
		{"a short gap", func() { tr.drop(diskA); w.write(6, 9) }, "A:4"},
		{"a long gap", func() { tr.drop(diskA); w.write(12, 9) }, "A:2"},
		{"more than half a region", func() { tr.drop(diskA); w.beginIO(&IO{Bytes: 260 * BlockBytes}, 9) }, "A:256"},
		{"a write of other disks was in flight", func() {
			w.held = is[*ReqPrepare]
			w.begin(3, 9)
			tr.run()
			tr.drop(diskA)
			w.held = nil
			tr.pass(10 * ms)
		}, "A:1"},
		{"its drop was proposed twice", func() {
			w.write(3, 9)
			proposeDrop()
			w.write(3, 8)
			tr.pass(600 * ms)
			applyDrop()
		}, "A:1"},
		{"it returned just before its drop", func() { proposeDrop(); tr.restore(diskA); tr.run(); applyDrop() }, "A:1"},
		{"an earlier drop has failed", func() {
			proposeDrop()
			w.pending, w.shelve = nil, nil
			tr.restore(diskA)
			tr.run()
			tr.change(unrelated)
			w.write(2, 9)
			tr.drop(diskA)
		}, "A:1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr, w = coldTrace(t, layout(2, 1))
			c.miss()
			w.write(0, 9)
			tr.restore(diskA)
			expect(t, "Fills", sentWithin[*ReqFill](w, 300*ms), c.want)
		})
	}
}

func TestAResyncWaitsLongerForASourceEachTime(t *testing.T) {
	tr, w := resyncingC(t, 1, to[*ReqRead](diskA))
	var gaps []int64
	lastNs := tr.now
	w.onSend = func(r DiskRequest) {
		if to[*ReqRead](diskA)(r) {
			gaps = append(gaps, (tr.now-lastNs+second/2)/second)
			lastNs = tr.now
		}
	}
	tr.pass(9 * second)
	expect(t, "seconds between the attempts", fmt.Sprint(gaps), "[3 5]")
}

func TestAShortVolumeStillRebuildsTheExtentsThatHaveSources(t *testing.T) {
	const diskF DiskID = 6
	tr := newTrace21(t)
	tr.addExtent()
	w := tr.serve()
	w.write(0, 1)
	tr.drop(diskF)
	w.write(lastBlock+1, 7)
	tr.checkpoint()
	w = tr.giveUp(false, diskA, diskB)
	tr.until("it continues", func() bool { return w.o.State() == OwnerActive })
	tr.restore(diskF)
	tr.until("F is in sync", func() bool { return tr.v.Member(diskF).InSync })
	tr.disk(diskD).SpoilRow(RowKey{Extent: 1}, 1)
	w.mustRead(lastBlock+1, 7)
}

func TestAProbedDiskThatRefusesHasAnswered(t *testing.T) {
	tr, w := resyncingC(t, 2, to[*ReqRead](diskA))
	w.refuse = to[*ReqFill](diskA)
	expect(t, "Fills", sentWithin[*ReqFill](w, 2100*ms), "A:0 C:1")
	expect(t, "it has nothing to wait for", w.o.IdleUntilNs() > tr.now, true)
}
