package owner_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	. "clade/raid"
	. "clade/raid/owner"
	"clade/raid/rule"
)

// reportBad lets a disk report bad blocks in its next Started.
func (w *tracedOwner) reportBad(d DiskID, runs ...BadRun) {
	held := w.held
	w.held = func(r DiskRequest) bool { return to[*ReqStart](d)(r) || (held != nil && held(r)) }
	w.reconnect(d)
	started := intercept[*ReqStart](w, d)
	for _, run := range runs {
		started.AddBadRun(run)
	}
	w.held = held
	w.o.Reply(w.tr.now, started)
}

// stoppedTwice tells an owner that two of its predecessors have violated an invariant.
func (w *tracedOwner) stoppedTwice() { w.o.Guard().Earlier = make([]*rule.Violation, 2) }

func TestWhichReportedBlocksAreRebuilt(t *testing.T) {
	for name, c := range map[string]struct {
		run  BadRun
		want string
	}{
		"blocks of its shard": {BadRun{Gen: 1, First: 1, Count: 2}, "A:2 A:1"},
		"a deleted shard":     {BadRun{Gen: 9, Count: 2}, "A:1"},
		"a released extent":   {BadRun{Extent: 1, Gen: 1, Count: 2}, "A:1"},
		"a released region":   {BadRun{Gen: 1, First: 2 * BlocksPerRegion, Count: 2}, "A:1"},
	} {
		t.Run(name, func(t *testing.T) {
			_, w := coldTrace(t, layout(2, 1))
			w.reportBad(diskA, c.run, BadRun{Gen: 1, Count: 1})
			expect(t, "Fills", sentWithin[*ReqFill](w, 0), c.want)
			expect(t, "reports of the loss", w.count(EventLostWrites), 1)
			expect(t, "reports of single repairs", w.count(EventRepaired), 0)
		})
	}
}

func TestWhenReportedBlocksWaitForTheirRepair(t *testing.T) {
	var tr *trace
	var w *tracedOwner
	for _, c := range []struct {
		name       string
		begin, end func()
	}{
		{"a source is unreachable", func() { w.cut(diskB) }, func() { w.connect(diskB) }},
		{"the disk is unreachable", func() { w.cut(diskA) }, nil},
		{"a handoff", func() { w.o.Release(tr.now) }, nil},
		{"the volume has stopped twice", func() { w.stoppedTwice() }, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr, w = coldTrace(t, layout(2, 1))
			w.reportBad(diskA, BadRun{Gen: 1, Count: 1})
			c.begin()
			expect(t, "Reads", sentWithin[*ReqRead](w, 0), "")
			if c.end != nil {
				expect(t, "Fills afterwards", sent[*ReqFill](w, c.end), "A:1")
			}
		})
	}
}

func TestAtMostSixteenRepairsAreInFlight(t *testing.T) {
	for name, damage := range map[string]func(*tracedOwner){
		"reported blocks": func(w *tracedOwner) {
			w.reportBad(diskA, slices.Repeat([]BadRun{{Gen: 1, Count: 1}}, 20)...)
		},
		"blocks that reads find": func(w *tracedOwner) {
			for row := range 20 {
				w.tr.disk(diskA).SpoilRow(RowKey{Block: uint32(row)}, 1)
				w.read(2 * row)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, w := coldTrace(t, layout(2, 1))
			w.mute = ofKind(RepFilled)
			expect(t, "Fills", strings.Count(sent[*ReqFill](w, func() { damage(w) }), "A"), 16)
		})
	}
}

func TestWhichDamagedDisksAreBlamedForLosingWrites(t *testing.T) {
	var tr *trace
	var w *tracedOwner
	for _, c := range []struct {
		name    string
		prepare func()
		want    int
	}{
		{"an in-sync disk", func() {}, 1},
		{"a stale disk", func() { tr.drop(diskC) }, 1},
		{"a blank replacement", func() { tr.drop(diskC); tr.blank(diskC) }, 0},
		{"a disk that awaits its wipe", func() {
			tr.drop(diskC)
			tr.disk(diskC).LoseInPlace(RowKey{}, 1)
			tr.change(func(v *Volume) { v.Member(diskC).Stale = 0 })
		}, 0},
		{"a blank disk in a takeover", func() { w.kill(); tr.blank(diskC); w = tr.takeover() }, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr, w = coldTrace(t, layout(2, 1))
			c.prepare()
			tr.disk(diskC).Damage()
			w.cut(diskC)
			tr.restore(diskC)
			tr.run()
			expect(t, "reports", w.count(EventLostWrites), c.want)
		})
	}
}

func TestWhenAnOwnerCountsTheLostRowsOfAForcedVolume(t *testing.T) {
	for name, c := range map[string]struct {
		holes    bool
		recorded uint64
		previous ScrubStatus
		passes   int
	}{
		"a restart has interrupted the count": {holes: true, passes: 1},
		"it was not forced":                   {},
		"the count is recorded":               {holes: true, recorded: 1},
		"the previous owner is known":         {holes: true, previous: ScrubStatus{Total: 2}},
	} {
		t.Run(name, func(t *testing.T) {
			tr := newTrace21(t)
			tr.v.Holes, tr.v.LostRows, tr.scrub = c.holes, c.recorded, c.previous
			w := tr.serve()
			w.shelve = only(CmdWhole)
			for range 2 { // a node repeats the call
				w.o.RecordLostRows(false)
				tr.pass(20 * ms)
			}
			expect(t, "scrubs", w.count(EventScrubbed), c.passes)
		})
	}
}

// lostInRegions returns a 2+1 volume of three written regions. In some, A and B have lost row 1.
func lostInRegions(t testing.TB, regions ...uint32) *tracedOwner {
	tr := largeTrace(t, 1, 3)
	tr.configure = func(c *Config) { c.Scrub.Total = 3 } // a pass then begins with region 0
	w := tr.serve()
	for region := range 3 {
		w.write(region*regionBlocks, 1)
	}
	tr.checkpoint()
	for _, region := range regions {
		for _, d := range []DiskID{diskA, diskB} {
			tr.disk(d).SpoilRow(RowKey{Block: region*BlocksPerRegion + 1}, 1)
		}
	}
	return w
}

func TestARequestedScrubRecordsItsFirstLossAndItsResult(t *testing.T) {
	w := lostInRegions(t, 0, 1, 2)
	w.o.RecordLostRows(false)
	w.scrubFor(50 * ms)
	var counts []uint64
	for _, c := range w.proposals(CmdLost) {
		counts = append(counts, c.LostRows)
	}
	expect(t, "recorded counts", fmt.Sprint(counts), "[1 3]")
}

func TestABlockMapIsToldWhichDataBlocksAreLost(t *testing.T) {
	for mapped, want := range map[bool]string{true: "[[514]]", false: "[]"} {
		t.Run(fmt.Sprint("mapped ", mapped), func(t *testing.T) {
			w := lostInRegions(t, 1) // there, A holds the parity
			w.tr.disk(diskC).SpoilRow(RowKey{Block: BlocksPerRegion + 9}, 1)
			w.o.RecordLostRows(mapped)
			w.refuse = is[*ReqFill]
			w.scrubFor(50 * ms)
			expect(t, "lost blocks by row", fmt.Sprint(w.o.TakeLostRows()), want)
		})
	}
}
