package owner_test

import (
	"strings"
	"testing"

	. "clade/raid"
)

// interruptedSalvage returns a 2+1 volume without an owner. Batch n has written region n-1, and
// parity may be wrong from a batch on.
func interruptedSalvage(t testing.TB, regions int, from Seq) *trace {
	tr := largeTrace(t, 1, uint32(regions))
	w := tr.serve()
	for region := range regions {
		w.write(region*regionBlocks, 1)
	}
	tr.checkpoint()
	w.kill()
	tr.change(func(v *Volume) { v.ParityFrom = from })
	return tr
}

func TestASalvageComparesTheRegionsThatMayDifferAndThenScrubs(t *testing.T) {
	tr := interruptedSalvage(t, 3, 3)
	w := tr.takeover()
	w.shelve = only(CmdSalvaged)
	expect(t, "Reads", sentWithin[*ReqRead](w, 20*ms), "C512+256 A512+256 B512+256")
	expect(t, "status", w.o.Status().Suspended, "its parity is being recomputed after a salvage")
	tr.change(unrelated)
	expect(t, "regions to scrub during the salvage", w.o.Status().Scrub.Left, 0)
	w.held, w.shelve = is[*ReqRegions], nil
	tr.pass(10 * ms)
	expect(t, "regions to scrub afterwards", w.o.Status().Scrub.Left, 3)
}

func TestASalvageReadsSeveralRegionsAtATimeButNotAll(t *testing.T) {
	const regions = 32
	w := interruptedSalvage(t, regions, 1).takeover()
	w.held = is[*ReqRead]
	if n := strings.Count(sentWithin[*ReqRead](w, 200*ms), "A"); n < 2 || n >= regions {
		t.Errorf("%d of %d regions are read simultaneously", n, regions)
	}
}

func TestASalvageEndsOnlyWhenAllParityMatches(t *testing.T) {
	for name, c := range map[string]struct {
		obstacle func(*tracedOwner)
		fills    string
	}{
		"the repair is unanswered":  {func(w *tracedOwner) { w.mute = ofKind(RepFilled) }, "C:1"},
		"the repair is refused":     {func(w *tracedOwner) { w.refuse = is[*ReqFill] }, "C:1 C:1 C:1"},
		"a disk refuses to be read": {func(w *tracedOwner) { w.refuse = to[*ReqRead](diskA) }, ""},
		"a region table is missing": {func(w *tracedOwner) { w.held = to[*ReqRegions](diskA) }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			tr := interruptedSalvage(t, 1, 1)
			tr.disk(diskC).Forge(0)
			w := tr.takeover()
			c.obstacle(w)
			expect(t, "Fills", sentWithin[*ReqFill](w, 250*ms), c.fills)
			expect(t, "it has ended", tr.v.ParityFrom == 0, false)
			w.held, w.refuse, w.mute = nil, nil, nil
			tr.serves(w)
			w.mustReadFromC()
		})
	}
}

func TestASalvageWaitsForEveryInSyncDisk(t *testing.T) {
	tr := interruptedSalvage(t, 1, 1)
	w := tr.takeover()
	w.held = to[*ReqRegions](diskA)
	w.o.Reply(tr.now, intercept[*ReqRegions](w, diskA))
	w.cut(diskC)
	expect(t, "Reads while C is in sync", sentWithin[*ReqRead](w, 100*ms), "")
	w.held = nil
	tr.pass(301 * second)
	expect(t, "served when C is stale", w.o.Admitting(), true)
}

// Parity may not match its data, so nothing may be rebuilt from it.
func TestNothingIsRebuiltOrMigratedDuringASalvage(t *testing.T) {
	tr := plannedMigration(t, 1, 2, 0)
	tr.v.ParityFrom = 9
	tr.disk(diskA).LoseInPlace(RowKey{}, 1)
	w := tr.takeover()
	w.shelve = only(CmdSalvaged)
	expect(t, "Fills", sentWithin[*ReqFill](w, 50*ms), "")
}

func TestASalvageDiscardsTheParityOfARowWithBadData(t *testing.T) {
	tr := interruptedSalvage(t, 1, 1)
	tr.disk(diskA).Spoil(0)
	w := tr.takeover()
	tr.serves(w)
	expect(t, "a read of the bad block", w.ends(w.beginRead(0, 1)), DoneUnreadable)
	expect(t, "reports of single resyncs", w.reported(EventUnreadable, "the resync of"), 0)
}

func TestAHandoffBeginsNoSalvage(t *testing.T) {
	tr := interruptedSalvage(t, 1, 1)
	w := tr.takeover()
	w.held = to[*ReqRegions](diskA)
	w.o.Reply(tr.now, intercept[*ReqRegions](w, diskA))
	expect(t, "Reads", sent[*ReqRead](w, func() { w.o.Release(tr.now) }), "")
}
