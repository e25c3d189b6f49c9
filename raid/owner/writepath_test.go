package owner_test

import (
	"fmt"
	"testing"

	. "clade/raid"
	. "clade/raid/owner"
)

func TestWhichOldBlocksAWriteReads(t *testing.T) {
	for _, c := range []struct {
		name         string
		layout       Layout
		stale        DiskSet
		sector       bool // the first sector of block 0 is written too
		blocks       []int
		reads, parts string
	}{
		{"a mirror", layout(1, 1), nil, false, []int{0}, "", "A B"},
		{"a whole row", layout(2, 1), nil, false, []int{0, 1}, "", "A B C"},
		{"half a row", layout(2, 1), nil, false, []int{0}, "B0+1", "A C"},
		{"a block of a wide row", layout(4, 1), nil, false, []int{0}, "A0+1 E0+1", "A E"},
		{"most of a wide row", layout(4, 1), nil, false, []int{0, 1, 2}, "D0+1", "A B C E"},
		{"a stale disk's block", layout(4, 1), DiskSet{diskA}, false, []int{0}, "B0+1 C0+1 D0+1", "E"},
		{"beside a stale disk", layout(4, 1), DiskSet{diskD}, false, []int{0, 1}, "A0+1 B0+1 E0+1", "A B E"},
		{"no parity", layout(4, 0), nil, false, []int{1}, "", "B"},
		{"a sector without parity", layout(4, 0), nil, true, []int{1, 2}, "A0+1", "A B C"},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr, w := coldTrace(t, c.layout)
			tr.drop(c.stale...)
			write := func() {
				if c.sector {
					w.part(0, 9)
				}
				for _, block := range c.blocks {
					w.begin(block, 9)
				}
			}
			expect(t, "Reads", sent[*ReqRead](w, write), c.reads)
			expect(t, "Reads of the second write", sent[*ReqRead](w, write), "")
			expect(t, "Prepares", sent[*ReqPrepare](w, write), c.parts)
			w.restart().mustRead(c.blocks[0], 9)
		})
	}
}

func TestWhenWritesWaitForEarlierBatches(t *testing.T) {
	for _, c := range []struct {
		name                  string
		inFlightMax           int
		first, writes, blocks int
		want                  string
	}{
		{"fewer than are in flight", 0, 4, 3, 1, ""},
		{"as many", 0, 4, 4, 1, "A"},
		{"fewer but large", 0, 4, 1, 64, "A"},
		{"too many batches", 1, 4, 4, 1, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr := newTrace(t, layout(1, 0))
			tr.configure = func(cfg *Config) { cfg.InflightMax = c.inFlightMax }
			w := tr.serve()
			w.held = is[*ReqPrepare]
			for i := range c.first {
				w.begin(2*i, 1)
			}
			tr.run()
			expect(t, "Prepares", sent[*ReqPrepare](w, func() {
				for i := range c.writes {
					w.beginIO(&IO{Offset: uint64(100+2*i) * BlockBytes, Bytes: c.blocks * BlockBytes}, 2)
				}
			}), c.want)
			w.held = nil
			tr.run()
			expect(t, "the last write", w.ends(tr.tokens), DoneWrite)
		})
	}
}

// withQuota makes a disk's Started name a quota, and lets no acknowledgement return credit.
func (w *tracedOwner) withQuota(d DiskID, blocks int) {
	w.mute = func(r *DiskReply) bool {
		if r.Disk == d && r.Kind == RepStarted {
			r.Quota = uint64(blocks) * (BlockBytes + 64)
		}
		if r.Disk == d {
			r.Commit = 0
		}
		return false
	}
	w.reconnect(d)
	w.tr.run()
}

// writesUntilOneWaits returns how many of 20 writes to block 0 are answered immediately.
func (w *tracedOwner) writesUntilOneWaits() (n int) {
	for n < 20 && w.ends(w.begin(0, 2)) == DoneWrite {
		n++
	}
	return n
}

func TestHowManyRecordsAQuotaAdmits(t *testing.T) {
	for name, c := range map[string]struct{ blocks, want int }{
		"no quota": {0, 20}, "less than a record": {1, 1}, "eight blocks": {8, 6},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTrace21(t).serve()
			w.withQuota(diskC, c.blocks)
			expect(t, "writes", w.writesUntilOneWaits(), c.want)
		})
	}
}

func TestOnlyTheQuotasOfDisksThatTakePartCount(t *testing.T) {
	tr, w := staleC(t)
	w.held = last
	tr.restore(diskC)
	w.withQuota(diskC, 8)
	expect(t, "blocks in a batch without C", w.o.BatchBlocks(), 63)
	tr.pass(200 * ms)
	expect(t, "blocks in a batch while C is resynced", w.o.BatchBlocks(), 2)
}

func TestAWaitingWriteProceedsWithNewCredit(t *testing.T) {
	for name, c := range map[string]struct {
		ack       DiskReply
		want      DoneKind
		confirmed bool
	}{
		"a larger quota":       {DiskReply{ID: 5, Quota: 1 << 20}, DoneWrite, true},
		"an offer of nothing":  {DiskReply{ID: 5}, 0, false},
		"a later commit point": {DiskReply{Commit: 5}, DoneWrite, false},
	} {
		t.Run(name, func(t *testing.T) {
			tr := newTrace21(t)
			w := tr.serve()
			w.withQuota(diskC, 8)
			w.writesUntilOneWaits()
			confirmed := false
			w.onSend = func(r DiskRequest) { confirmed = confirmed || (is[*ReqCommit](r) && r.Env().ID == 5) }
			ack := c.ack
			ack.Kind, ack.Vol, ack.Disk, ack.Epoch, ack.Stream = RepAck, tr.v.ID, diskC, tr.v.Epoch, 4
			w.deliver(&ack)
			expect(t, "the write", w.done[tr.tokens].Kind, c.want)
			expect(t, "the offer is confirmed", confirmed, c.confirmed)
		})
	}
}

func TestWhichDisksAreToldOfACommit(t *testing.T) {
	var tr *trace
	var w *tracedOwner
	const diskF DiskID = 6
	resync := func(held func(DiskRequest) bool) {
		tr.drop(diskF)
		w.held, w.shelve = held, only(CmdInSync)
		tr.restore(diskF)
		tr.pass(200 * ms)
	}
	for _, c := range []struct {
		name    string
		prepare func()
		want    string
	}{
		{"those of the extent", func() {}, "A B C"},
		{"not a disconnected disk", func() { w.cut(diskB) }, "A C"},
		{"not a stale disk", func() { tr.drop(diskB); tr.restore(diskB) }, "A C"},
		{"any resyncing disk", func() { resync(last) }, "A B C F"},
		{"any resynced disk", func() { resync(nil) }, "A B C F"},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr = newTrace21(t)
			tr.addExtent()
			w = tr.serve()
			w.write(0, 1)
			tr.pass(30 * ms)
			c.prepare()
			w.write(0, 2)
			expect(t, "Commits after 10 ms", sentWithin[*ReqCommit](w, 10*ms), "")
			expect(t, "Commits", sentWithin[*ReqCommit](w, 50*ms), c.want)
		})
	}
}

func TestOtherExtentsLearnOfACommitWithTheLastStep(t *testing.T) {
	tr := newTrace21(t)
	tr.addExtent()
	tr.rosters = true
	w := tr.serve()
	tr.drop(6)
	w.write(0, 1)
	expect(t, "Commits up to the first step", sentWithin[*ReqCommit](w, 600*ms), "A B C")
	expect(t, "Commits with the second step", sentWithin[*ReqCommit](w, second), "D E")
}

func TestSteadyWritesDoNotPostponeACommitPoint(t *testing.T) {
	tr, w := writtenTrace(t)
	expect(t, "Commits", sent[*ReqCommit](w, func() {
		for range 2 {
			w.write(0, 2)
			tr.pass(10 * ms)
		}
	}), "B")
	expect(t, "the commit point of B", tr.disk(diskB).Commit(), 3)
}

func TestADiskThatIsShortOfCreditIsToldOfACommitImmediately(t *testing.T) {
	w := newTrace21(t).serve()
	w.withQuota(diskC, 2)
	expect(t, "Commits", sent[*ReqCommit](w, func() { w.write(0, 1) }), "C")
}

func TestACommitPointNamesWhatOtherDisksHaveAcknowledgedSinceTheLast(t *testing.T) {
	tr, w := writtenTrace(t)
	tr.pass(30 * ms)
	acks := ""
	w.onSend = func(r DiskRequest) {
		if commit, ok := r.(*ReqCommit); ok {
			acks += fmt.Sprint(commit.Disk, commit.PeerAcks)
		}
	}
	w.write(1, 2)
	tr.pass(30 * ms)
	expect(t, "by disk", acks, "1 [{2 2} {3 2}]2 [{3 2}]3 [{2 2}]")
}

func TestAWriteBesideLostBlocksKeepsTheParityIfItCan(t *testing.T) {
	t.Run("it replaces the lost data block", func(t *testing.T) {
		tr, w := lostRow(t)
		tr.change(withHoles)
		w.write(0, 9)
		tr.drop(diskA)
		w.restart().mustRead(0, 9)
	})
	t.Run("it updates the parity", func(t *testing.T) {
		tr, w := coldTrace(t, layout(4, 1))
		tr.change(withHoles)
		tr.disk(diskC).Spoil(0)
		tr.disk(diskD).Spoil(0)
		w.look(2)
		w.write(0, 9)
		tr.disk(diskC).Mend()
		w.restart().mustRead(3, 4)
	})
	t.Run("Raft has not recorded the loss", func(t *testing.T) {
		tr, w := coldTrace(t, layout(2, 1))
		tr.disk(diskB).Spoil(0)
		tr.disk(diskC).Spoil(0)
		w.scrubFor(6 * second)
		expect(t, "the write", w.ends(w.begin(0, 9)), DoneUnreadable)
		tr.disk(diskC).Mend()
		w.restart().mustRead(1, 2)
	})
}

func TestWhichWritesARowWithoutParityTakes(t *testing.T) {
	tr, w := coldTrace(t, layout(4, 1))
	tr.change(withHoles)
	tr.disk(diskD).Spoil(0)
	tr.disk(diskD + 1).Spoil(0)
	expect(t, "a sector of a good block", w.ends(w.part(0, 1)), DoneWrite)
	tr.drop(diskB)
	w.write(2, 9)

	w.held = is[*ReqPrepare]
	expect(t, "Prepares", sent[*ReqPrepare](w, func() { w.begin(0, 9) }), "A E")
	expect(t, "Prepares while the parity is being discarded", sent[*ReqPrepare](w, func() { w.begin(2, 8) }), "")
	w.held = nil
	tr.run()
	expect(t, "the second write", w.ends(tr.tokens), DoneWrite)
	w = w.restart()
	w.mustRead(0, 9)
	w.mustRead(2, 8)
}

// The garbage collector would otherwise cost more than the data path.
func TestSteadyRequestsReuseTheirMemory(t *testing.T) {
	for name, write := range map[string]bool{"reads": false, "writes": true} {
		t.Run(name, func(t *testing.T) {
			e := newEchoed(layout(2, 1), 16<<20)
			e.o.SetCacheBytes(0)
			io := IO{Bytes: BlockBytes, Data: make([]byte, BlockBytes)}
			submit := func(token uint64) {
				io.Token, io.Offset = token, token*7%509*BlockBytes
				if write {
					e.o.Write(e.now, &io)
				} else {
					e.o.Read(e.now, &io)
				}
			}
			allocations := testing.AllocsPerRun(1, func() { e.keep(4, e.done+400, submit) })
			if allocations > 40 {
				t.Errorf("400 requests allocate %v times", allocations)
			}
		})
	}
}

// A takeover would take a resyncing disk that lacks the batch for one that has lost writes.
func TestNoDiskIsToldWhatAResyncingDiskHasAcknowledged(t *testing.T) {
	tr, w := resyncingC(t, 1, is[*ReqRead])
	w.onSend = func(r DiskRequest) {
		if commit, ok := r.(*ReqCommit); ok {
			expect(t, "C's acknowledgement", (&Report{PeerAcks: commit.PeerAcks}).AckOf(diskC), 0)
		}
	}
	w.beginIO(&IO{Offset: regionBlocks * BlockBytes, Bytes: 2 * BlockBytes}, 1)
	tr.pass(50 * ms)
	expect(t, "the commit point of C", tr.disk(diskC).Commit(), w.o.Committed())
}
