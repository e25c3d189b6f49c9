package owner_test

import (
	"testing"

	. "clade/raid"
)

// Without that batch's number, a disk that has lost the batch would return old data.
func TestAReadNamesTheLastBatchOfItsDisk(t *testing.T) {
	_, w := writtenTrace(t)
	w.write(0, 2)
	var touch Seq
	w.held = func(r DiskRequest) bool {
		if read, ok := r.(*ReqRead); ok && r.Env().Disk == diskA {
			touch = read.Touch
		}
		return false
	}
	if w.mustRead(40, 0); touch != 2 {
		t.Errorf("the read names batch %d", touch)
	}
}

func TestOnlyAForceClearsDamageAndOnlyOnInSyncDisks(t *testing.T) {
	for _, forced := range []bool{false, true} {
		tr, w := writtenTrace(t)
		tr.leaveOut(diskC, DiskSet{diskA, diskB})
		w.kill()
		tr.restore(diskC)
		tr.v.Forced = forced
		cleared := map[DiskID]bool{}
		tr.takeover().held = func(r DiskRequest) bool {
			if start, ok := r.(*ReqStart); ok && start.Forced {
				cleared[r.Env().Disk] = true
			}
			return false
		}
		if tr.run(); cleared[diskA] != forced || cleared[diskC] {
			t.Errorf("forced: %v, cleared: %v", forced, cleared)
		}
	}
}

func TestUnansweredQuestionsAreRepeatedAfterAPause(t *testing.T) {
	for name, c := range map[string]struct {
		asks    func(DiskRequest) bool
		pauseNs int64
	}{"fence": {is[*ReqFence], 200 * ms}, "held": {is[*ReqHeld], 10 * second}} {
		tr, w := writtenTrace(t)
		tr.leaveOut(diskC, DiskSet{diskA, diskB})
		w.kill()
		tr.restore(diskC)
		w = tr.takeover()
		w.held = c.asks
		tr.pass(c.pauseNs * 3 / 2)
		if asked := len(w.wires[diskC].reqs); asked != 2 {
			t.Errorf("%s: asked %d times", name, asked)
		}
	}
}

func TestAnOwnerServesOnlyTheHistoryThatItChose(t *testing.T) {
	for _, hasChosen := range []bool{false, true} {
		tr, w := writtenTrace(t)
		w.kill()
		w = tr.takeover()
		w.shelve = func(VolumeCommand) bool { return true }
		w.held = func(DiskRequest) bool { return !hasChosen }
		tr.run()
		v, err := tr.v.Apply(VolumeCommand{Kind: CmdActivate, Epoch: 2, Ver: tr.v.Ver, F: tr.v.Disks(), End: 9})
		if err != nil {
			t.Fatal(err)
		}
		tr.set(v)
		if tr.run(); w.o.State() != OwnerDead {
			t.Errorf("has chosen: %v, status: %+v", hasChosen, w.o.Status())
		}
	}
}

func TestATakeoverAnswersTheWritesThatItKeeps(t *testing.T) {
	tr, w := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
	w.mute = func(*DiskReply) bool { return true }
	w.begin(0, 2)
	tr.run()
	w = w.restart()
	if n := len(w.forward); n == 0 || w.forward[n-1].Req.AgeUs != 2 {
		t.Errorf("it answers %+v", w.forward)
	}
}

func TestATakeoverRecordsWhatAnAbsentDiskMustHave(t *testing.T) {
	tr, w := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
	w.kill()
	tr.lose(diskC)
	tr.serve()
	if got := tr.v.Member(diskC).Watermark; got.Seq != 1 {
		t.Errorf("the watermark is %+v", got)
	}
}
