package owner_test

import (
	"testing"

	. "clade/raid"
	"clade/raid/raidtest"
)

func init() {
	stories = append(stories, story{"CUTOVER_SETTLED", aCutoverWaitsForTheCopyToSettle},
		story{"CUTOVER_SETTLED", anIdleVolumeWaitsForItsCopyToo},
		story{"SALVAGE_UNMOVED", theOtherShardsOutliveALostCopy},
		story{"SALVAGE_LOST_EPOCH", theOtherShardsOutliveALostCopy},
		story{"SALVAGE_FILLED", anUnfinishedCopyIsNotSalvaged})
}

// migrateA begins to migrate the shard of A, which holds the even blocks, to D.
func migrateA(t testing.TB) (*trace, *tracedOwner) {
	tr := newTrace21(t)
	tr.rosters, tr.salvages = true, true
	w := tr.takeover()
	tr.run()
	for block := range 4 {
		w.write(block, byte(10+block))
	}
	tr.pass(2 * second)
	w.kill()
	tr.disks = append(tr.disks, raidtest.New(diskD))
	v := tr.v.Clone()
	v.Members = append(v.Members, Member{Disk: diskD, InSync: true, Came: v.Epoch + 1})
	v.Dests = []DestShard{{Placement: Placement{Disk: diskD, Gen: 2}}}
	tr.set(v)
	w = tr.takeover()
	w.o.RecordFills()
	return tr, w
}

func (tr *trace) images() (out []*raidtest.Disk) {
	for _, d := range tr.disks {
		out = append(out, d.Copy())
	}
	return out
}

// salvageFrom makes the cutover, cuts the power, and salvages what is left on the disks.
func (tr *trace) salvageFrom(w *tracedOwner, left []*raidtest.Disk) *tracedOwner {
	tr.until("the copy is reported", func() bool { return tr.v.Full() })
	tr.powerCut(tr.handOver(w))
	tr.disks = left
	tr.requestSalvage()
	return tr.awaitSalvage()
}

// Without its copy, a region with a recent write would lose all of A's old blocks.
func aCutoverWaitsForTheCopyToSettle(t testing.TB) {
	tr, w := migrateA(t)
	w.held = is[*ReqFill]
	tr.run()
	w.held = nil
	w.write(6, 16)
	history := [][]*raidtest.Disk{tr.images()}
	for ; !tr.v.Full() && len(history) < 100; history = append(history, tr.images()) {
		tr.pass(100 * ms)
	}
	if len(history) <= 51 {
		t.Fatalf("the source is released %d ms after the copy", 100*len(history))
	}
	w = tr.salvageFrom(w, history[len(history)-51])
	if !tr.inSync(diskB, diskC, diskD) {
		t.Fatalf("the salvage keeps only %v", tr.v.InSync())
	}
	w.mustRead(0, 10)
	w.mustRead(2, 12)
}

// No host has written during the migration. One does just after the cutover.
func anIdleVolumeWaitsForItsCopyToo(t testing.TB) {
	tr, w := migrateA(t)
	history := [][]*raidtest.Disk{tr.images()}
	for ; !tr.v.Full(); history = append(history, tr.images()) {
		tr.pass(100 * ms)
	}
	w = tr.handOver(w)
	w.write(1, 21)
	tr.pass(100 * ms)
	tr.powerCut(w)
	tr.disks[diskD-1] = history[max(len(history)-50, 0)][diskD-1]
	tr.disk(diskC).Damage()
	tr.requestSalvage()
	tr.awaitSalvage().mustRead(0, 10)
}

// The drives lose more than they are assumed to. The volume was idle, so B and C can replace the
// copy.
func theOtherShardsOutliveALostCopy(t testing.TB) {
	tr, w := migrateA(t)
	w = tr.salvageFrom(w, tr.images())
	for block := range 4 {
		w.mustRead(block, byte(10+block))
	}
}

// D has kept the start of the migration, but not the data, so it would return zeros.
func anUnfinishedCopyIsNotSalvaged(t testing.TB) {
	tr, w := migrateA(t)
	w.held = is[*ReqFill]
	tr.run()
	copying := tr.images()
	w.held = nil
	tr.salvageFrom(w, copying).mustRead(0, 10)
}

func TestALostCreationIsSalvaged(t *testing.T) {
	tr := newTrace21(t)
	tr.rosters, tr.salvages = true, true
	w := tr.serve()
	w.write(0, 10)
	tr.powerCut(w)
	for i, d := range tr.disks {
		tr.disks[i] = raidtest.New(d.ID())
	}
	tr.requestSalvage()
	w = tr.awaitSalvage()
	w.mustRead(0, 0)
	w.write(1, 11)
	w.restart().mustRead(1, 11)
}
