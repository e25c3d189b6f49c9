package owner_test

import (
	"testing"

	. "clade/raid"
	. "clade/raid/owner"
)

func TestWhenAScrubWaits(t *testing.T) {
	var tr *trace
	var w *tracedOwner
	for _, c := range []struct {
		name     string
		obstacle func()
	}{
		{"a handoff", func() { w.o.Release(tr.now) }},
		{"the volume has stopped twice", func() { w.stoppedTwice() }},
		{"a salvage", func() { w.shelve = only(CmdSalvaged); tr.change(func(v *Volume) { v.ParityFrom = 99 }) }},
		{"a repair", func() { w.mute = ofKind(RepFilled); w.reportBad(diskA, BadRun{Gen: 1, Count: 1}) }},
		{"a disk that is unreachable", func() { w.cut(diskA) }},
		{"another volume's recent resync", func() { resyncBeside(tr, nil) }},
		{"its copy in flight", func() { resyncBeside(tr, is[*ReqFill]); tr.pass(120 * ms) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr, w = coldTrace(t, layout(2, 1))
			tr.scheduler = &Scheduler{}
			w = w.restart()
			c.obstacle()
			w.o.Scrub(tr.now)
			expect(t, "questions", sentWithin[*ReqRegions](w, 20*ms), "")
		})
	}
}

func TestWhatAScrubReports(t *testing.T) {
	for name, c := range map[string]struct {
		damage    func(*trace)
		kind      OwnerEventKind
		text      string
		badBlocks int
	}{
		"a bad block":    {func(tr *trace) { tr.disk(diskA).Spoil(0) }, EventRepaired, "1 of the blocks 0 to 0", 1},
		"a wrong parity": {func(tr *trace) { tr.disk(diskC).Forge(0) }, EventOdd, "1 parity blocks of extent 0", 0},
		"a lost row": {func(tr *trace) { tr.disk(diskA).Spoil(0); tr.disk(diskB).Spoil(0) },
			EventUnreadable, "1 rows of extent 0", 0},
	} {
		t.Run(name, func(t *testing.T) {
			tr, w := coldTrace(t, layout(2, 1))
			c.damage(tr)
			w.scrubFor(50 * ms)
			expect(t, "reports", w.reported(c.kind, c.text), 1)
			expect(t, "passes", w.count(EventScrubbed), 1)
			blamed := 0
			for _, e := range w.events {
				blamed += e.Blocks
			}
			expect(t, "blocks that count against disks", blamed, c.badBlocks)
		})
	}
}
