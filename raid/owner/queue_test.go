package owner_test

import (
	"bytes"
	"testing"

	. "clade/raid"
	. "clade/raid/owner"
)

func TestWhichFramesRepeatAWaitingWrite(t *testing.T) {
	sectors := func(val byte, n int) []byte { return bytes.Repeat([]byte{val}, n*SectorBytes) }
	tr, w := writtenTrace(t)
	w.held = is[*ReqPrepare]
	begin := func() uint64 {
		tr.tokens++
		data := append(sectors(1, 8), sectors(2, 1)...) // a block and a sector
		w.o.Write(tr.now, &IO{Token: tr.tokens, Bytes: len(data), Data: data})
		return tr.tokens
	}
	inFlight := begin()
	tr.run()
	w.begin(8, 9)
	for name, token := range map[string]uint64{"in flight": inFlight, "queued": begin()} {
		expect(t, name+", its block", w.o.Repeats(token, 0, sectors(1, 8)), true)
		expect(t, name+", its sector", w.o.Repeats(token, BlockBytes, sectors(2, 1)), true)
		expect(t, name+", a part", w.o.Repeats(token, SectorBytes, sectors(1, 2)), true)
		expect(t, name+", other data", w.o.Repeats(token, 0, sectors(1, 9)), false)
	}
	expect(t, "an unknown write", w.o.Repeats(99, 0, sectors(1, 8)), false)
	w.o.Mute(tr.now)
	expect(t, "a write that will not be answered", w.o.Repeats(inFlight, 0, sectors(1, 8)), false)
}

func TestAFullQueueTakesOnlyWritesThatABlockMapHasAdmitted(t *testing.T) {
	tr := newTrace21(t)
	tr.configure = func(c *Config) { c.QueueBytesMax = BlockBytes }
	w := tr.serve()
	w.begin(0, 1)
	expect(t, "admitting", w.o.Admitting(), false)
	write, read := w.begin(2, 1), w.beginRead(4, 1)
	admitted := w.beginIO(&IO{Bytes: BlockBytes, Admitted: true}, 2)
	expect(t, "a write", w.ends(write), DoneDropped)
	expect(t, "a read", w.ends(read), DoneDropped)
	expect(t, "an admitted write", w.ends(admitted), DoneWrite)
}

func TestWhenAnOwnerAdmitsRequests(t *testing.T) {
	var tr *trace
	var w *tracedOwner
	for _, c := range []struct {
		name          string
		prepare       func()
		writes, reads bool
	}{
		{"it serves", func() {}, true, true},
		{"it is suspended", func() { tr.lose(diskA); tr.lose(diskB); tr.run() }, false, true},
		{"it is being released", func() { w.o.Release(tr.now) }, false, false},
		{"a disk has not started", func() { w.kill(); w = tr.takeover(); w.held = to[*ReqStart](diskC); tr.run() },
			false, false},
		{"parity is not recomputed yet", func() {
			v := tr.v.Clone()
			v.ParityFrom = 1
			w.o.SetVolume(tr.now, v)
		}, false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr, w = writtenTrace(t)
			c.prepare()
			expect(t, "writes", w.o.Admitting(), c.writes)
			expect(t, "reads", w.o.AdmittingReads(), c.reads)
		})
	}
}

func TestOnlyABaseWriteThatIsNotExecutedEndsItsEra(t *testing.T) {
	var tr *trace
	var w *tracedOwner
	base := func() { w.beginIO(&IO{Bytes: BlockBytes, Base: true}, 2) }
	for _, c := range []struct {
		name    string
		prepare func()
		want    DoneKind
	}{
		{"it is muted", func() { base(); w.turn(); w.o.Mute(tr.now) }, DoneWrite},
		{"it is refused", func() { tr.lose(diskA); tr.lose(diskB); tr.run(); base() }, DoneDropped},
		{"another write is refused", func() { tr.lose(diskA); tr.lose(diskB); tr.run(); w.begin(0, 2) }, DoneWrite},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr, w = writtenTrace(t)
			c.prepare()
			tr.restore(diskA)
			tr.restore(diskB)
			tr.run()
			expect(t, "a write of the same era", w.ends(w.begin(2, 3)), c.want)
			expect(t, "a write of the next era", w.ends(w.beginIO(&IO{Bytes: BlockBytes, Era: 1}, 3)), DoneWrite)
		})
	}
}

func TestAReadSeesAWriteThatWaitsForOldBlocks(t *testing.T) {
	tr, w := coldTrace(t, layout(2, 1))
	w.mustRead(0, 1)
	w.held = is[*ReqRead]
	w.beginIO(&IO{Bytes: 3 * BlockBytes}, 9)
	read := w.beginRead(0, 1)
	expect(t, "the read", w.ends(read), 0)
	w.held = nil
	tr.run()
	expect(t, "the data", w.done[read].Data[0][0], 9)
}

func TestALostBlockFailsNoReadOfOtherBlocks(t *testing.T) {
	tr, w := lostRow(t)
	w.held = func(r DiskRequest) bool { return is[*ReqRead](r) && r.(*ReqRead).First == 1 }
	next := w.beginRead(4, 1)
	tr.run()
	lost, beside := w.beginRead(0, 1), w.beginRead(1, 4)
	expect(t, "the lost block", w.ends(lost), DoneUnreadable)
	w.held = nil
	expect(t, "the rest of its row", w.ends(beside), DoneRead)
	expect(t, "the next row", w.ends(next), DoneRead)
}

// Such a write cannot succeed later either, so the host need not repeat it.
func TestASectorOfALostBlockFailsBeforeTheLossIsConfirmed(t *testing.T) {
	tr, w := coldTrace(t, layout(2, 1))
	tr.change(func(v *Volume) { v.LostRows = 1 })
	tr.disk(diskB).Spoil(0)
	tr.disk(diskC).Spoil(0)
	expect(t, "a sector of the lost block", w.ends(w.part(1, 9)), DoneUnreadable)
	expect(t, "the good block", w.ends(w.begin(0, 9)), DoneDropped)
}

func TestAWriteBesideALostBlockWaitsForAMigration(t *testing.T) {
	tr, w := begun(t)
	w.held = is[*ReqRegions]
	tr.change(func(v *Volume) { v.LostRows = 1 })
	tr.disk(diskB).SpoilRow(RowKey{}, 1)
	tr.disk(diskC).SpoilRow(RowKey{}, 1)
	expect(t, "the write", w.ends(w.begin(0, 9)), DoneUnreadable)
}

func TestAWaitForAnAbsentDiskIsReportedWhenItBeginsAndWhenItFails(t *testing.T) {
	tr, w := badWithoutB(t)
	tr.disk(diskA).Spoil(1)
	expect(t, "a read", w.ends(w.beginRead(0, 1)), DoneDropped)
	expect(t, "a read of another row", w.ends(w.beginRead(2, 1)), DoneDropped)
	expect(t, "reports of the wait", w.reported(EventUnreadable, "wait for disk 2"), 1)
	expect(t, "Reads of a repeated request", sent[*ReqRead](w, func() { w.beginRead(0, 1) }), "")
	tr.now += 120 * second
	expect(t, "a read after two minutes", w.ends(w.beginRead(0, 1)), DoneUnreadable)
	expect(t, "reports of the failure", w.reported(EventUnreadable, "waited too long"), 1)
}

func TestAnAwaitedBlockIsReadAgainEveryTenSeconds(t *testing.T) {
	tr, w := badWithoutB(t)
	w.read(0)
	tr.disk(diskA).Mend()
	tr.now += 6 * second
	expect(t, "after 6 s", w.ends(w.beginRead(0, 1)), DoneDropped)
	tr.now += 6 * second
	w.mustRead(0, 1)
}

func TestAChangeOfTheVolumeEndsTheWaitForABlock(t *testing.T) {
	tr, w := badWithoutB(t)
	w.read(0)
	expect(t, "awaited disks", w.o.Status().Awaited.Disks.Text(), "disk 2")
	tr.disk(diskA).Mend()
	tr.change(unrelated)
	awaited := w.o.Status().Awaited
	expect(t, "awaited blocks and disks", awaited.Blocks+len(awaited.Disks), 0)
	w.mustRead(0, 1)
}

func TestWhichAbsentDisksAReadWaitsFor(t *testing.T) {
	var tr *trace
	var w *tracedOwner
	for _, c := range []struct {
		name    string
		prepare func()
		want    DoneKind
	}{
		{"it has missed nothing", func() {}, DoneDropped},
		{"it has missed another row", func() { w.write(3, 9) }, DoneDropped},
		{"it has missed this row", func() { w.write(1, 9); tr.checkpoint(); w.evict() }, DoneUnreadable},
		{"it is empty", func() { tr.change(func(v *Volume) { v.Member(diskB).Stale = 0 }) }, DoneUnreadable},
		{"it is damaged", func() { tr.disk(diskB).Damage(); tr.restore(diskB); tr.run() }, DoneUnreadable},
		{"the volume was forced", func() { tr.change(withHoles) }, DoneUnreadable},
		{"its resync has begun", func() { w.held = is[*ReqHeld]; tr.restore(diskB); tr.pass(200 * ms) }, DoneDropped},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr, w = coldTrace(t, layout(2, 1))
			tr.drop(diskB)
			c.prepare()
			tr.disk(diskA).Spoil(0)
			expect(t, "the read", w.ends(w.beginRead(0, 1)), c.want)
		})
	}
}
