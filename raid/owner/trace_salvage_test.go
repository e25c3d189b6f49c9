package owner_test

import (
	"slices"
	"testing"

	. "clade/raid"
	. "clade/raid/owner"
	"clade/raid/raidtest"
)

func init() {
	stories = append(stories, story{"SALVAGE_PARITY", aSalvageKeepsOlderBlocks},
		story{"SALVAGE_DISCARD", aSalvageInventsNoBlock}, story{"SALVAGE_RESUME", aSalvageOutlivesItsOwner},
		story{"SALVAGE_SOURCES", noDiskIsWipedBesideBadBlocks}, story{"SALVAGE_STALE", aSalvageSkipsALongStaleDisk},
		story{"SALVAGE_NEW", aSalvageKeepsOnlyNewBlankDisks}, story{"SALVAGE_SCRUB", aScrubFollowsASalvage},
		story{"SALVAGE_NEW_ADVISED", aLostGrowthIsSalvaged},
		story{"SALVAGE_CREATED", firstDisksCountOnlyIfNeeded}, story{"SALVAGE_PROOF", aSalvageInventsNoBlock},
		story{"SALVAGE_ONE_VERSION", aSalvageKeepsOneRecognizedVersion},
		story{"SALVAGE_AWAITS", aSalvageAwaitsARebootingNode(false)},
		story{"SALVAGE_AWAITS_FENCE", aSalvageAwaitsARebootingNode(true)},
		story{"SALVAGE_WRITABLE", aLostRowIsWritableRightAfterASalvage})
}

// lostGrowth grows a mirror from disks 1 and 2 onto disks 3 and 4, which lose all of it in a power
// cut. The volume has the given destination shards from the growth on.
func lostGrowth(t testing.TB, dests ...DestShard) *trace {
	tr := newTrace(t, mirrorLayout)
	tr.rosters, tr.salvages = true, true
	w := tr.serve()
	w.write(0, 10)
	tr.pass(2 * second)
	w.kill()
	v := tr.v.Clone()
	added := Extent{Regions: 2}
	for d := DiskID(3); d <= 4; d++ {
		tr.disks = append(tr.disks, raidtest.New(d))
		v.Members = append(v.Members, Member{Disk: d, InSync: true, Came: v.Epoch + 1})
		added.Shards = append(added.Shards, Placement{Disk: d, Gen: 2})
	}
	v.Extents, v.Size, v.Dests = append(v.Extents, added), 2*v.Size, dests
	tr.set(v)
	w = tr.serve()
	w.write(1, 11)
	tr.pass(100 * ms)
	tr.powerCut(w)
	tr.disks[2], tr.disks[3] = raidtest.New(3), raidtest.New(4)
	return tr
}

// Only blank disks have lost writes. The takeover must name them, or status advises no command.
func aLostGrowthIsSalvaged(t testing.TB) {
	tr := lostGrowth(t)
	tr.requestSalvage()
	w := tr.awaitSalvage()
	w.mustRead(0, 10)
	w.mustRead(1, 11)
	w.mustRead(2*BlocksPerRegion, 0)
	tr.heal()
}

func TestALostGrowthIsSalvagedDuringAMigration(t *testing.T) {
	tr := lostGrowth(t, DestShard{Placement: Placement{Disk: 3, Gen: 3}})
	tr.requestSalvage()
	w := tr.awaitSalvage()
	tr.until("the shard is copied again", func() bool { return tr.v.Full() })
	w.mustRead(0, 10)
	w.mustRead(1, 11)
}

// A mirror on disks 1 and 2 has grown onto disks 3 and 4 in epoch 5, and those have lost all of it.
func aSalvageKeepsOnlyNewBlankDisks(t testing.TB) {
	salvageable := func(listEpoch, floorEpoch Epoch, moved uint64) bool {
		v := &Volume{Layout: mirrorLayout, Epoch: 7, LastActive: 6, Moved: moved,
			Members: []Member{{Disk: 1, InSync: true}, {Disk: 2, InSync: true},
				{Disk: 3, InSync: true, Came: 5}, {Disk: 4, InSync: true, Came: 5}},
			Extents: []Extent{{Regions: 1, Shards: []Placement{{Disk: 1, Gen: 1}, {Disk: 2, Gen: 1}}},
				{Regions: 1, Shards: []Placement{{Disk: 3, Gen: 2}, {Disk: 4, Gen: 2}}}}}
		old := &Report{Start: listEpoch, Commit: 9, InSyncList: &InSyncList{Epoch: listEpoch, In: v.Disks()}}
		reports := map[DiskID]*Report{1: old, 2: old, 3: {Damaged: true}, 4: {Damaged: true}}
		return PlanSalvage(v, Floor{Epoch: floorEpoch, Steps: 1, Seq: 9}, reports) != nil
	}
	if !salvageable(4, 4, 0) || !salvageable(5, 4, 0) || !salvageable(6, 4, 0) { // in epoch 6 it grew again
		t.Fatal("a growth in the lost seconds prevents the salvage")
	}
	if salvageable(6, 5, 0) || salvageable(5, 4, 2) {
		t.Fatal("blank disks count although they held older data")
	}
}

// A volume is too young for a floor. Its shards have generation 0, as those of every new volume do.
func firstDisksCountOnlyIfNeeded(t testing.TB) {
	all := DiskSet{1, 2, 3}
	for blanks, want := range []DiskSet{all, {2, 3}, all, all} {
		v := &Volume{Layout: Layout{K: 2, M: 1, UnitBytes: BlockBytes}, Epoch: 2, LastActive: 1,
			Extents: []Extent{{Regions: 1, Shards: []Placement{{Disk: 1}, {Disk: 2}, {Disk: 3}}}}}
		reports := map[DiskID]*Report{}
		for i, d := range all {
			v.Members, reports[d] = append(v.Members, Member{Disk: d, InSync: true}), &Report{Damaged: true}
			if i >= blanks {
				reports[d].Start = 1
			}
		}
		if got := PlanSalvage(v, Floor{}, reports); !slices.Equal(got, want) {
			t.Fatalf("with %d blank disks the salvage keeps %v, want %v", blanks, got, want)
		}
	}
}

// salvageTrace is a 2+1 volume whose blocks 0 to 3 were written long ago.
func salvageTrace(t testing.TB) (*trace, *tracedOwner) {
	tr := newTrace21(t)
	tr.rosters, tr.salvages = true, true
	w := tr.serve()
	for block := range 4 {
		w.write(block, byte(10+block))
	}
	tr.pass(2 * second)
	return tr, w
}

// unequalLosses cuts the power: A keeps both writes of block 0, C one, and B's journal has a hole.
func unequalLosses(t testing.TB) *trace {
	tr, w := salvageTrace(t)
	w.write(0, 20)
	tr.pass(100 * ms)
	parity := tr.disk(diskC).Copy()
	w.write(0, 21)
	tr.pass(100 * ms)
	tr.disks[diskC-1] = parity
	tr.disk(diskB).Damage()
	tr.powerCut(w)
	return tr
}

// requestSalvage waits until a takeover has stopped, and runs the operator's command.
func (tr *trace) requestSalvage() {
	w := tr.takeover()
	tr.pass(second)
	if w.o.State() == OwnerActive || len(w.o.Behind()) == 0 {
		tr.t.Fatalf("the takeover does not ask for an operator: %+v", w.o.Status())
	}
	w.kill()
	reports := map[DiskID]*Report{}
	for _, d := range tr.disks {
		reports[d.ID()] = d.Handle(&ReqFence{Envelope: Envelope{Epoch: tr.v.Epoch}}).Report
	}
	v, err := tr.v.RequestSalvage(PlanSalvage(tr.v, tr.floor, reports))
	if err != nil {
		tr.t.Fatal(err)
	}
	v.Epoch = v.RewindEpoch()
	tr.set(v)
}

func (tr *trace) awaitSalvage() *tracedOwner {
	w := tr.takeover()
	tr.until("the volume is served", w.o.Admitting)
	return w
}

func aSalvageKeepsOlderBlocks(t testing.TB) {
	tr := unequalLosses(t)
	tr.requestSalvage()
	w := tr.takeover()
	w.held = func(q DiskRequest) bool { // the scrub that follows must not do the salvage's work
		return is[*ReqRead](q) && !tr.v.Salvage && tr.v.ParityFrom == 0
	}
	tr.until("the volume is served", w.o.Admitting)
	w = w.restart()
	if !tr.inSync(diskA, diskB, diskC) {
		t.Fatalf("only %v are in sync", tr.v.InSync())
	}
	tr.leaveOut(diskB, DiskSet{diskA, diskC})
	w.mustRead(1, 11) // from A's newest block and the new parity
	tr.heal()
}

// C's parity belongs to another version of block 0, so it cannot supply block 1.
func aSalvageInventsNoBlock(t testing.TB) {
	tr := unequalLosses(t)
	tr.recognize(1, 11)
	tr.applyOn(diskB)
	tr.disk(diskB).LoseInPlace(RowKey{}, 1)
	tr.requestSalvage()
	w := tr.awaitSalvage()
	w.mustRead(0, 21)
	w.mustRead(3, 13)
	tr.tokens++
	w.o.Read(tr.now, &IO{Token: tr.tokens, Offset: BlockBytes, Bytes: BlockBytes})
	tr.pass(second)
	if kind, lost := w.done[tr.tokens].Kind, w.o.Status().Scrub.Lost; kind != DoneUnreadable || lost != 1 {
		t.Fatalf("the read of the lost block ends with %v; %d rows are lost", kind, lost)
	}
}

// A mend writes immediately, and never again to a block whose write has failed.
func aLostRowIsWritableRightAfterASalvage(t testing.TB) {
	tr := unequalLosses(t)
	tr.applyOn(diskB)
	tr.disk(diskB).LoseInPlace(RowKey{}, 1)
	tr.requestSalvage()
	w := tr.takeover()
	w.o.RecordLostRows(true)
	tr.until("the volume is served", w.o.Admitting)
	looksWhole := func(v *Volume) bool { return v.Salvages > 0 && v.ParityFrom == 0 && v.LostRows == 0 }
	if slices.ContainsFunc(tr.versions, looksWhole) {
		t.Fatal("the lost rows are recorded only after the volume is served")
	}
	w.write(0, 30)
	w.mustRead(0, 30)
}

// recognize makes some values of a block prove themselves, as the blocks of a block map do.
func (tr *trace) recognize(block uint64, values ...byte) {
	tr.configure = func(c *Config) {
		c.Contents.Recognizes = func(_ VolumeID, at uint64, data []byte) bool {
			return at == block && slices.Contains(values, data[0])
		}
	}
}

// Block 1 is torn, and its two parities yield different versions of it.
func aSalvageKeepsOneRecognizedVersion(t testing.TB) {
	tr := newTrace(t, Layout{K: 2, M: 2, UnitBytes: BlockBytes})
	tr.rosters, tr.salvages = true, true
	tr.recognize(1, 11, 21)
	w := tr.serve()
	w.write(0, 10)
	w.write(1, 11)
	tr.pass(2 * second)
	older := tr.disk(diskD).Copy()
	w.write(1, 21)
	tr.pass(100 * ms)
	tr.powerCut(w)
	tr.disks[diskD-1] = older
	tr.applyOn(diskB)
	tr.disk(diskB).LoseInPlace(RowKey{}, 1)
	tr.disk(diskA).Damage()
	tr.disk(diskB).Damage()
	tr.requestSalvage()
	w = tr.takeover()
	w.held = func(q DiskRequest) bool { // the scrub that follows must not do the salvage's work
		return is[*ReqRead](q) && !tr.v.Salvage && tr.v.ParityFrom == 0
	}
	tr.until("the volume is served", w.o.Admitting)
	w.kill()
	tr.lose(diskC)
	w = tr.serve()
	tr.tokens++
	w.o.Read(tr.now, &IO{Token: tr.tokens, Offset: BlockBytes, Bytes: BlockBytes})
	if tr.pass(second); w.done[tr.tokens].Kind == DoneRead {
		t.Fatal("the other parity is kept, so block 1 changes when a disk fails")
	}
}

func TestASalvageRebuildsARecognizedBlock(t *testing.T) {
	tr, w := salvageTrace(t)
	tr.recognize(1, 11, 21)
	older := tr.disk(diskC).Copy()
	w.write(1, 21)
	tr.pass(100 * ms)
	tr.powerCut(w)
	tr.disks[diskC-1] = older
	tr.applyOn(diskB)
	tr.disk(diskB).LoseInPlace(RowKey{}, 1)
	tr.disk(diskB).Damage()
	tr.requestSalvage()
	w = tr.awaitSalvage()
	if tr.pass(5 * second); w.o.Status().Scrub.Lost != 0 {
		t.Fatal("its row counts as lost")
	}
	w.kill()
	tr.lose(diskC)
	tr.serve().mustRead(1, 11)
}

// C has an old parity with a valid checksum, in a region that no disk knows to have changed.
func aScrubFollowsASalvage(t testing.TB) {
	tr, w := salvageTrace(t)
	w.write(2*BlocksPerRegion, 20) // the last write is in the second region
	tr.pass(2 * second)
	for _, d := range []DiskID{diskA, diskB, diskC} {
		tr.applyOn(d)
	}
	tr.disk(diskC).Forge(0)
	tr.disk(diskA).Damage()
	tr.disk(diskB).Damage()
	tr.powerCut(w)
	tr.requestSalvage()
	w = tr.awaitSalvage()
	tr.pass(5 * second)
	w.kill()
	tr.lose(diskA)
	tr.serve().mustRead(0, 10)
}

// Operators are told to replace a drive that has many bad blocks.
func TestBlocksThatAPowerCutHasTornDoNotCountAgainstTheDrive(t *testing.T) {
	tr, w := salvageTrace(t)
	w.write(2*BlocksPerRegion, 20)
	tr.pass(2 * second)
	for _, d := range []DiskID{diskA, diskB, diskC} {
		tr.applyOn(d)
	}
	tr.disk(diskC).Corrupt(0)
	tr.disk(diskA).Damage()
	tr.disk(diskB).Damage()
	tr.powerCut(w)
	tr.requestSalvage()
	w = tr.awaitSalvage()
	tr.pass(5 * second)
	counts := func(e OwnerEvent) bool { return e.Kind == EventRepaired && e.Blocks > 0 }
	expect(t, "a block is still bad", tr.disk(diskC).Spoilt(), false)
	expect(t, "the torn block counts", slices.ContainsFunc(w.events, counts), false)

	tr.disk(diskC).Corrupt(0)
	w.o.Scrub(tr.now)
	tr.pass(5 * second)
	expect(t, "a later bad block counts", slices.ContainsFunc(w.events, counts), true)
}

func aSalvageOutlivesItsOwner(t testing.TB) {
	tr := unequalLosses(t)
	tr.requestSalvage()
	w := tr.takeover()
	w.held = is[*ReqStart]
	tr.until("the salvage has begun", func() bool { return tr.v.ParityFrom != 0 })
	w.kill()
	tr.awaitSalvage()
	tr.heal()
}

// salvageWithoutB begins a salvage, and takes disk B away before any parity is recomputed.
func salvageWithoutB(t testing.TB, newOwner bool) (*trace, *tracedOwner) {
	tr := unequalLosses(t)
	tr.requestSalvage()
	w := tr.takeover()
	w.held = is[*ReqRead]
	tr.until("the salvage has begun", func() bool { return tr.v.ParityFrom != 0 })
	tr.pass(100 * ms)
	tr.lose(diskB)
	if w.held = nil; newOwner {
		w.kill()
		w = tr.takeover()
	}
	return tr, w
}

// B has the only copy of block 1, because the parity of that row is outdated.
func aSalvageAwaitsARebootingNode(newOwner bool) func(testing.TB) {
	return func(t testing.TB) {
		tr, w := salvageWithoutB(t, newOwner)
		tr.pass(295 * second)
		tr.restore(diskB)
		tr.until("the volume is served", w.o.Admitting)
		w.mustRead(1, 11)
		tr.heal()
	}
}

func TestASalvageContinuesWithoutADiskThatStaysAway(t *testing.T) {
	for _, newOwner := range []bool{false, true} {
		tr, w := salvageWithoutB(t, newOwner)
		tr.pass(300 * second)
		tr.until("the volume is served", w.o.Admitting)
		w.mustRead(0, 21)
	}
}

// B has lost a write, and A a block. Rebuilding B would lose block 1 too, which is old.
func noDiskIsWipedBesideBadBlocks(t testing.TB) {
	tr, w := salvageTrace(t)
	before := tr.disk(diskB).Copy()
	w.write(3, 20)
	tr.pass(100 * ms)
	tr.disks[diskB-1] = before
	tr.applyOn(diskA)
	tr.powerCut(w)
	tr.disk(diskA).LoseInPlace(RowKey{}, 1)
	tr.requestSalvage()
	tr.awaitSalvage().mustRead(1, 11)
}

// A disk that lost power just before the others is kept. One that left long ago has outdated
// blocks.
func aSalvageSkipsALongStaleDisk(t testing.TB) {
	for writes, want := range []DiskSet{1: {diskA, diskB, diskC}, 20: {diskA, diskC}} {
		if want == nil {
			continue
		}
		tr, w := salvageTrace(t)
		tr.leaveOut(diskB, DiskSet{diskA, diskC})
		for range writes {
			w.write(0, 20)
			tr.pass(500 * ms)
		}
		tr.disk(diskA).Damage()
		tr.powerCut(w)
		tr.restore(diskB)
		tr.requestSalvage()
		if !slices.Equal(tr.v.RewindTo, want) {
			t.Fatalf("after %d writes the salvage keeps %v, want %v", writes, tr.v.RewindTo, want)
		}
	}
}

func TestAMirrorIsSalvagedFromAnyReadableCopy(t *testing.T) {
	tr := newTrace(t, Layout{K: 1, M: 1, UnitBytes: 4096})
	tr.rosters, tr.salvages = true, true
	w := tr.serve()
	w.write(0, 1)
	w.write(1, 2)
	tr.pass(second)
	tr.powerCut(w)
	for i, d := range tr.disks {
		tr.applyOn(d.ID())
		d.LoseInPlace(RowKey{Block: uint32(i)}, 1)
		d.Damage()
	}
	tr.requestSalvage()
	tr.awaitSalvage()
	tr.heal()
}
