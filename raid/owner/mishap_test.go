package owner_test

import (
	"testing"

	. "clade/raid"
)

// Two rare things at a time, and things that end before what they have begun.

// aheadOfAWrite reads ahead what is being overwritten. The write ends before the disk has answered.
func aheadOfAWrite(t *testing.T, l Layout, then func(w *tracedOwner)) {
	tr := newTrace(t, l)
	w := tr.serve()
	w.mute = func(r *DiskReply) bool { return r.Kind == RepAck }
	token := w.begin(10, 7)
	tr.run()
	w.held = func(r DiskRequest) bool {
		return is[*ReqRead](r) && r.(*ReqRead).First+r.(*ReqRead).Count > uint32(10/l.K)
	}
	for i := range 10 {
		w.read(i)
	}
	w.mute = nil
	tr.run()
	w.mustAck(token, 10, 7)
	then(w)
	w.held = nil
	tr.run()
	w.mustRead(10, 7)
	tr.heal()
}

// TestReadAheadWithoutParityOfASlowDisk: a block that has come with a write is no reason to rebuild anything.
func TestReadAheadWithoutParityOfASlowDisk(t *testing.T) {
	aheadOfAWrite(t, Layout{K: 2, M: 0, UnitBytes: 4096}, func(w *tracedOwner) { w.tr.pass(second) })
}

func TestReadAheadWithoutParityOfABrokenStream(t *testing.T) {
	aheadOfAWrite(t, Layout{K: 1, M: 0, UnitBytes: 4096}, func(w *tracedOwner) { w.cut(1); w.connect(1) })
}

// TestAnIdleOwnerIsNotCalledAtOnce while a stale disk that has come back waits to join, or for the volume to go on.
func TestAnIdleOwnerIsNotCalledAtOnce(t *testing.T) {
	tr, w := staleC(t)
	tr.pass(second)
	tr.lose(diskB) // the volume is suspended
	tr.pass(second)
	tr.restore(diskC)
	tr.pass(5 * second)
	w.o.Tick(tr.now)
	w.o.Turn()
	if next := w.o.NextTickNs(); next <= tr.now {
		t.Errorf("suspended: the owner wants to be called at once: %+v", w.o.Status())
	}
}

// TestADiskFallsBackBehindItsRefill: it is as it was before it was filled, and has acknowledged no record since. It is damaged, not just stale (B: C26).
func TestADiskFallsBackBehindItsRefill(t *testing.T) {
	tr, w := staleC(t)
	before := tr.disk(diskC).Copy()
	tr.bringBack(diskC, DiskSet{diskA, diskB, diskC})
	tr.pass(second)
	w.cut(diskC)
	tr.disks[diskC-1] = before
	w.connect(diskC)
	mustReadWithoutA(tr, w)
}

// TestADiskFallsBackBehindItsReport: it loses what the new owner counts on before it is started.
func TestADiskFallsBackBehindItsReport(t *testing.T) {
	tr, w := writtenTrace(t)
	w.write(1, 1)
	tr.pass(second)
	w.write(0, 2) // 3
	w.kill()
	w = tr.takeover()
	w.held = func(r DiskRequest) bool { return r.Env().Disk == diskC && is[*ReqStart](r) }
	tr.run()
	if w.o.State() != OwnerActive {
		t.Fatal("not active")
	}
	w.cut(diskC)
	tr.disk(diskC).LoseTail(3)
	w.held = nil
	w.connect(diskC)
	mustReadWithoutA(tr, w)
}

// mustReadWithoutA waits until C has been filled again, and has it stand in for A.
func mustReadWithoutA(tr *trace, w *tracedOwner) {
	tr.pass(10 * second)
	tr.until("C is in-sync", func() bool { return tr.inSync(diskA, diskB, diskC) })
	tr.leaveOut(diskA, DiskSet{diskB, diskC})
	w = w.restart()
	w.mustRead(0, 2)
}

// TestABlipDoesNotRestartARebuild: a source that is away for a moment costs the regions that it was asked for, not all that was copied.
func TestABlipDoesNotRestartARebuild(t *testing.T) {
	tr, w := writtenTrace(t)
	w.write(512, 1) // region 1
	tr.pass(second)
	tr.leaveOut(diskC, DiskSet{diskA, diskB})
	w.write(0, 2)
	w.write(512, 2)
	tr.pass(second)
	fills := map[uint32]int{}
	w.held = func(r DiskRequest) bool {
		if f, ok := r.(*ReqFill); ok && len(f.Blocks) > 0 {
			fills[f.Region]++
		}
		return is[*ReqRead](r) && r.(*ReqRead).First >= BlocksPerRegion && r.Env().Disk == diskA
	}
	tr.restore(diskC)
	tr.pass(second)
	if fills[0] != 1 || fills[1] != 0 {
		t.Fatalf("fills %v", fills)
	}
	w.cut(diskA)
	tr.pass(20 * ms)
	w.connect(diskA)
	held := w.held
	w.held = func(r DiskRequest) bool { held(r); return false }
	tr.until("C is in-sync", func() bool { return tr.inSync(diskA, diskB, diskC) })
	if fills[0] != 1 {
		t.Errorf("region 0 was copied %d times", fills[0])
	}
	tr.heal()
}

// TestWhatMemoryCanRebuildIsReadAtOnce, not with the next tick.
func TestWhatMemoryCanRebuildIsReadAtOnce(t *testing.T) {
	tr := newTrace(t, Layout{K: 4, M: 1, UnitBytes: 4096})
	w := tr.serve()
	for i := range 4 {
		w.write(i, 1)
	}
	tr.pass(second)
	w = w.restart()
	tr.leaveOut(1, DiskSet{2, 3, 4, 5})
	w.write(1, 2)
	w.write(2, 2)
	w.write(3, 2)
	tr.pass(second)
	w.o.Read(tr.now, &IO{Token: 999, Offset: 0, Bytes: BlockBytes})
	if fx := w.o.Turn(); len(fx.Requests)+len(fx.Done) == 0 {
		t.Errorf("a read waits though memory has all that it needs: next tick in %d us", (w.o.NextTickNs()-tr.now)/1000)
	}
}

// TestAFlappingDiskIsGivenUp: its connection carries small messages only (MTU), so it breaks again and again, and is there again at once.
func TestAFlappingDiskIsGivenUp(t *testing.T) {
	tr, w := writtenTrace(t)
	w.held = func(r DiskRequest) bool { return r.Env().Disk == diskC && is[*ReqPrepare](r) }
	token := w.begin(0, 2)
	for range 100 {
		tr.pass(800 * ms)
		if w.acked(token) {
			return
		}
		w.cut(diskC)
		tr.pass(50 * ms)
		w.connect(diskC)
	}
	t.Errorf("a write has waited for 85 s for one disk of three: %+v", w.o.Status())
}

// TestAFlappingNodeIsGivenUp: the same with two disks of the volume, at the pace of TCP_USER_TIMEOUT and the first redial.
func TestAFlappingNodeIsGivenUp(t *testing.T) {
	tr := newTrace(t, Layout{K: 4, M: 2, UnitBytes: 4096})
	w := tr.serve()
	w.write(0, 1)
	w.held = func(r DiskRequest) bool { return r.Env().Disk >= 5 && is[*ReqPrepare](r) }
	token := w.begin(0, 2)
	for range 100 {
		tr.pass(2 * second)
		if w.acked(token) {
			return
		}
		w.cut(5)
		w.cut(6)
		tr.pass(20 * ms)
		w.connect(5)
		w.connect(6)
	}
	t.Errorf("a write has waited for 200 s for two disks of 4+2: %+v", w.o.Status())
}

// TestADiskThatIsNeverStartedIsGivenUp: Start names all shards and the history, and may be too large for the connection, too.
func TestADiskThatIsNeverStartedIsGivenUp(t *testing.T) {
	tr, w := writtenTrace(t)
	w.held = func(r DiskRequest) bool { return r.Env().Disk == diskC }
	token := w.begin(0, 2)
	for range 100 {
		w.cut(diskC)
		tr.pass(20 * ms)
		w.connect(diskC)
		tr.pass(2 * second)
		if w.acked(token) {
			return
		}
	}
	t.Errorf("a write has waited for 200 s for one disk of three: %+v", w.o.Status())
}

// TestAJoiningDiskHoldsWritesUpSeldom: it comes back and takes small messages only. Writes wait for its credit, less and less often.
func TestAJoiningDiskHoldsWritesUpSeldom(t *testing.T) {
	tr, w := staleC(t)
	w.held = func(r DiskRequest) bool { return r.Env().Disk == diskC && (is[*ReqPrepare](r) || is[*ReqFill](r)) }
	tr.restore(diskC)
	data := make([]byte, 32*BlockBytes)
	stood, last, commit := int64(0), tr.now, w.o.Committed()
	for end := tr.now + 60*second; tr.now < end; {
		if w.o.Admitting() {
			tr.tokens++
			w.o.Write(tr.now, &IO{Token: tr.tokens, Bytes: len(data), Data: data})
		}
		tr.pass(10 * ms)
		if tr.now/(10*ms)%200 == 0 { // TCP_USER_TIMEOUT
			w.cut(diskC)
			tr.pass(20 * ms)
			w.connect(diskC)
		}
		if c := w.o.Committed(); c != commit {
			if tr.now-last > 300*ms && end-tr.now < 30*second {
				stood += tr.now - last
			}
			commit, last = c, tr.now
		}
	}
	if stood > 3*second {
		t.Errorf("writes have stood still for %d ms of half a minute", stood/ms)
	}
}
