package owner_test

import (
	"fmt"
	"testing"

	. "clade/raid"
)

// writtenMiB describes the answer to Written as the first and last MiB of its pieces.
func (w *tracedOwner) writtenMiB(offset uint64) string {
	pieces, _, ok := w.o.Written(w.tr.now, offset)
	if !ok {
		return "unknown"
	}
	var bounds []uint64
	for _, p := range pieces {
		bounds = append(bounds, p.Offset>>20, (p.Offset+uint64(p.Bytes))>>20)
	}
	return fmt.Sprint(bounds)
}

func TestARegionTableCountsOnlyIfItFitsItsQuestion(t *testing.T) {
	for name, garble := range map[string]func(*DiskReply){
		"too short":       func(r *DiskReply) { r.Regions = r.Regions[:1] },
		"another extent":  func(r *DiskReply) { r.Extent++ },
		"another request": func(r *DiskReply) { r.ID += 9 },
		"another disk":    func(r *DiskReply) { r.Disk, r.Stream = diskB, r.Stream+1 },
	} {
		t.Run(name, func(t *testing.T) {
			_, w := writtenTrace(t)
			w.held = to[*ReqRegions](diskA)
			w.writtenMiB(0)
			table := intercept[*ReqRegions](w, diskA)
			garbled := *table
			garble(&garbled)
			w.deliver(&garbled)
			expect(t, "before A's table", w.writtenMiB(0), "unknown")
			w.deliver(table)
			expect(t, "written", w.writtenMiB(0), "[0 2]")
		})
	}
}

func TestWhenARegionTableIsRequestedAgain(t *testing.T) {
	tr, w := writtenTrace(t)
	w.held = to[*ReqRegions](diskA)
	askAfter := func(ns int64) string {
		tr.pass(ns)
		return sent[*ReqRegions](w, func() { w.writtenMiB(0) })
	}
	expect(t, "at first", askAfter(0), "A B C")
	expect(t, "after 1 s", askAfter(second), "")
	expect(t, "after 2 s", askAfter(1100*ms), "A B C")
	expect(t, "after 2 s more", askAfter(2100*ms), "")
	w.reconnect(diskB)
	expect(t, "after a break of a disk that has answered", askAfter(10*ms), "")
	w.cut(diskA)
	expect(t, "while a disk is unreachable", askAfter(10*ms), "")
	w.connect(diskA)
	w.held = nil
	expect(t, "after its return", askAfter(10*ms), "A B C")
	expect(t, "when the table is known", askAfter(10*ms), "")
}

func TestEverythingCountsAsWrittenUnlessAllChangesAreKnown(t *testing.T) {
	tr := newTrace21(t)
	w := tr.takeover()
	expect(t, "during a takeover", w.writtenMiB(0), "[0 4]")
	tr.run()
	tr.change(withHoles)
	expect(t, "in a forced volume", w.writtenMiB(0), "[0 4]")
}

func TestAnOwnerAwaitsAtMostEightRegionTables(t *testing.T) {
	const extentBytes = 4 << 20
	tr := largeTrace(t, 11, 2)
	w := tr.serve()
	w.writtenMiB(0)
	tr.run()
	expect(t, "the first extent", w.writtenMiB(0), "[]")
	w.held = is[*ReqRegions]
	for extent := uint64(1); extent <= 8; extent++ { // the last one displaces the known table
		expect(t, "a further extent", w.writtenMiB(extent*extentBytes), "unknown")
	}
	w.write(0, 1)
	expect(t, "one too many", w.writtenMiB(9*extentBytes), "[36 40]")
	tr.now += 61 * second
	expect(t, "when the others have expired", w.writtenMiB(9*extentBytes), "unknown")
}

func TestARegionTableDoesNotWaitForLaterWrites(t *testing.T) {
	tr, w := writtenTrace(t)
	w.held = to[*ReqPrepare](diskC)
	w.begin(0, 2)
	ack := intercept[*ReqPrepare](w, diskC)
	expect(t, "questions behind an earlier write", sent[*ReqRegions](w, func() { w.writtenMiB(0) }), "")
	w.beginIO(&IO{Offset: 2 << 20, Bytes: 2 * BlockBytes}, 1)
	tr.run()
	w.deliver(ack)
	expect(t, "questions", sent[*ReqRegions](w, func() { w.writtenMiB(0) }), "A B C")
}
