package owner_test

import (
	"fmt"
	"strings"
	"testing"

	. "clade/raid"
)

// recodedTrace returns a volume whose new layout is complete, and an owner with an empty cache.
func recodedTrace(t testing.TB, k, m int) (*trace, *tracedOwner) {
	tr := plannedRecoding(t, k, m)
	tr.v.Copied = tr.v.DestRegions() // nothing reads the destination shards
	return tr, tr.serve()
}

func TestWhatAWriteCostsDuringALayoutChange(t *testing.T) {
	for _, c := range []struct {
		name                string
		m, first, blocks    int
		reads, blocksByDisk string
	}{
		{"a block", 1, 0, 1, "A1+1 B0+1", "A1 C1 D1 G1"},
		{"the second of its row", 1, 1, 1, "A0+2", "B1 C1 E1 G1"},
		{"without parity", 0, 0, 1, "B0+1", "A1 C1 D1"},
		{"whole rows of both layouts", 1, 0, 6, "", "A3 B3 C3 D2 E2 F2 G2"},
		{"beside blocks without an address", 1, lastBlock, 1, "B511+1", "A1 C1 D1 E1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, w := recodedTrace(t, 3, c.m)
			var records []string
			w.held = func(r DiskRequest) bool {
				if p, ok := r.(*ReqPrepare); ok {
					records = append(records, fmt.Sprintf("%c%d", 'A'-1+p.Disk, len(p.Rec.Blocks)))
				}
				return false
			}
			expect(t, "Reads", sent[*ReqRead](w, func() {
				w.beginIO(&IO{Offset: uint64(c.first) * BlockBytes, Bytes: c.blocks * BlockBytes}, 9)
			}), c.reads)
			expect(t, "blocks by disk", strings.Join(records, " "), c.blocksByDisk)
			expect(t, "blocks in a batch", w.o.BatchBlocks(), 31)
		})
	}
}

func TestAnExtentThatWasAddedDuringALayoutChangeTakesWrites(t *testing.T) {
	tr := plannedRecoding(t, 3, 1)
	tr.v.Copied = tr.v.DestRegions()
	tr.addExtent()
	w := tr.serve()
	expect(t, "Reads", sent[*ReqRead](w, func() { w.write(lastBlock+1, 9) }), "I0+1")
	expect(t, "Prepares", sent[*ReqPrepare](w, func() { w.write(lastBlock+1, 8) }), "H J")
}

func TestAWriteThatSkipsAPausedLayoutChangeLowersItsProgressFirst(t *testing.T) {
	tr, w := recodedTrace(t, 3, 1)
	tr.drop(diskD)
	tr.disk(diskA).Spoil(1)
	tr.disk(diskC).Spoil(1)
	w.shelve = only(CmdCopied)
	token := w.begin(0, 9)
	tr.pass(100 * ms)
	expect(t, "progress", w.progress(), "[0]")
	expect(t, "answered before Raft knows", w.acked(token), false)
	w.shelve = nil
	expect(t, "the write", w.ends(token), DoneWrite)
}

func TestALayoutChangeRepeatsARegionThatADiskLacks(t *testing.T) {
	for name, fault := range map[string]func(*tracedOwner){
		"it refuses its Fill":           func(w *tracedOwner) { w.refuse = to[*ReqFill](diskD) },
		"it is away while data is read": func(w *tracedOwner) { w.cut(diskD) },
	} {
		t.Run(name, func(t *testing.T) {
			var pool lender
			tr := plannedRecoding(t, 4, 1)
			tr.configure = pool.configure
			w := tr.takeover()
			w.held = is[*ReqRead]
			tr.run()
			fault(w)
			w.held = nil
			tr.run()
			w.refuse = nil
			tr.restore(diskD)
			tr.pass(900 * ms)
			expect(t, "complete regions", w.o.Status().Move.Full, 0)
			expect(t, "Fills", sentWithin[*ReqFill](w, 200*ms), "D:256 E:256 F:256 G:256 H:256")
			expect(t, "cached rows", w.o.Status().CacheRows, 0)
			tr.recoded(w)
		})
	}
}

func TestALayoutChangeCopiesARegionAfterTheWritesInFlight(t *testing.T) {
	tr := plannedRecoding(t, 4, 1)
	w := tr.takeover()
	w.held, w.mute = is[*ReqRegions], ofKind(RepAck)
	tr.run()
	first := w.begin(0, 9)
	tr.run()
	w.held = nil
	expect(t, "Fills", sentWithin[*ReqFill](w, 10*ms), "")
	expect(t, "it wants a tick immediately", w.o.NextTickNs() == tr.now, false)
	later := w.begin(lastBlock, 8)
	w.mute = nil
	tr.pass(20 * ms)
	w.mustAck(first, 0, 9)
	w.mustAck(later, lastBlock, 8)
	expect(t, "Reads of the written block", sent[*ReqRead](w, func() { w.mustRead(0, 9) }), "")
	tr.recoded(w)
}

func TestALayoutChangeReportsAnUnreadableBlockOnce(t *testing.T) {
	tr := plannedRecoding(t, 2, 1)
	tr.disk(diskA).Spoil(0)
	tr.disk(diskC).Spoil(0)
	w := tr.serve()
	tr.pass(1100 * ms)
	expect(t, "reports", w.reported(EventUnreadable, "cannot get the new layout"), 1)
	expect(t, "ready for the cutover", tr.v.Full(), false)
}

func TestACopyInFlightDoesNotCountIfAWriteSkipsItsRegion(t *testing.T) {
	tr := plannedRecoding(t, 4, 1)
	w := tr.takeover()
	w.mute = ofKind(RepFilled)
	tr.run()
	tr.disk(diskA).Spoil(1)
	tr.disk(diskC).Spoil(1)
	w.write(0, 9)
	w.mute = nil
	tr.pass(20 * ms)
	expect(t, "ready for the cutover", tr.v.Full(), false)
}

// The write spans two regions of the new layout, and only the first counts as copied.
func TestAWriteThatSkipsTwoRegionsWaitsForTheCopiedOne(t *testing.T) {
	tr := plannedRecoding(t, 3, 1)
	tr.v.Copied = 1
	for _, d := range tr.disks[:3] {
		d.SpoilRow(RowKey{Block: 382}, 1)
		d.SpoilRow(RowKey{Block: 385}, 1)
	}
	w := tr.takeover()
	w.held, w.shelve = is[*ReqRegions], only(CmdCopied)
	tr.run()
	token := w.beginIO(&IO{Offset: 767 * BlockBytes, Bytes: 2 * BlockBytes}, 9)
	expect(t, "the write", w.ends(token), 0)
	w.shelve = nil
	expect(t, "when Raft knows", w.ends(token), DoneWrite)
}

func TestAWriteReadsItsNeighboursUnlessItsBatchOverwritesThem(t *testing.T) {
	t.Run("a dropped write would have", func(t *testing.T) {
		tr, w := recodedTrace(t, 3, 1)
		w.begin(2, 8)
		w.turn()
		w.o.DropQueued(tr.now)
		tr.run()
		expect(t, "Prepares", sent[*ReqPrepare](w, func() { w.write(0, 9) }), "A C D G")
	})
	t.Run("the present layout does not need them", func(t *testing.T) {
		tr := newTrace(t, layout(4, 1))
		tr.v.Recoding.Layout = layout(2, 1)
		for pos, p := range tr.v.Extents[0].Shards[:3] {
			p.Gen++
			tr.v.Dests = append(tr.v.Dests, DestShard{Position: pos, Placement: p, Regions: 4})
		}
		w := tr.serve()
		tr.pass(10 * ms)
		expect(t, "progress of an unwritten volume", w.progress(), "[4]")
		expect(t, "Reads", sent[*ReqRead](w, func() { w.write(0, 9) }), "A0+1 E0+1 B0+1")
		expect(t, "ready for the cutover", tr.v.Full(), true)
	})
}
