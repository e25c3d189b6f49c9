package owner_test

import (
	"slices"
	"testing"

	. "clade/raid"
)

// Resyncs that meet errors give up and begin anew; none is left hanging.

// A resync that is given up lets go of a region for which another one waits, and that one fails at once: both end.
func TestTwoResyncsEndTogether(t *testing.T) {
	tr := newTrace(t, Layout{K: 2, M: 2, UnitBytes: 4096})
	w := tr.serve()
	w.write(0, 1)
	tr.pass(second)
	tr.lose(3)
	tr.leaveOut(4, DiskSet{1, 2}) // two are stale
	w.write(0, 2)
	tr.pass(5 * second) // no hold-off is left
	var first, start DiskRequest
	w.held = func(r DiskRequest) bool {
		switch {
		case is[*ReqRegions](r) && r.Env().Disk == 1 && first == nil:
			first = r // disk 3 learns later than disk 4 what to copy
		case is[*ReqStart](r) && r.Env().Disk == 4:
			start = r
		}
		return r == first || is[*ReqRead](r)
	}
	tr.restore(3)
	tr.restore(4)
	tr.until("disk 4 is being copied", func() bool {
		return slices.ContainsFunc(w.wires[1].reqs, func(r DiskRequest) bool { return is[*ReqRead](r) })
	})
	first = &ReqRegions{}
	tr.run()
	w.cut(2)
	w.o.Reply(tr.now, &DiskReply{Kind: RepNack, Vol: 7, Disk: 4, Epoch: start.Env().Epoch, Stream: start.Env().Stream, ID: 1 << 40, Nack: NackRefused})
	if n := len(w.o.Status().Resync); n != 1 { // disk 3 waits for disk 2
		t.Fatalf("%d resyncs go on", n)
	}
	tr.heal()
}

// A resync that fails is one failure, however many regions were to be copied at once: one hold-off, one new stream.
func TestFailedResyncFailsOnce(t *testing.T) {
	tr, w := leftC(t)
	for region := range 2 {
		w.write(region*2*BlocksPerRegion, 2)
	}
	tr.pass(5 * second)
	w.held = func(r DiskRequest) bool { return is[*ReqRegions](r) && r.Env().Disk == diskA }
	tr.restore(diskC)
	tr.until("A is asked what changed", func() bool { return len(w.wires[diskA].reqs) > 0 })
	w.o.Reply(tr.now, tr.disk(diskA).Handle(take[*ReqRegions](w, diskA)[0]))
	w.cut(diskB)
	w.events = nil
	w.shelve = func(VolumeCommand) bool { return true }
	w.held = nil
	tr.run()
	n := 0
	for _, e := range w.events {
		if e.Kind == EventDropped {
			n++
		}
	}
	if n > 1 {
		t.Fatalf("one resync was given up %d times", n)
	}
	tr.heal()
}

// The chain of a joining disk has a gap: what was under way on the old stream will not be answered, and is done again.
func TestGapBeginsResyncAnew(t *testing.T) {
	tr, w := staleC(t)
	w.held = func(r DiskRequest) bool { return r.Env().Disk == diskC && is[*ReqFill](r) }
	tr.restore(diskC)
	var fill DiskRequest
	tr.until("C gets a Fill", func() bool {
		for _, r := range w.wires[diskC].reqs {
			if is[*ReqFill](r) {
				fill = r
			}
		}
		return fill != nil
	})
	w.o.Reply(tr.now, &DiskReply{Kind: RepNack, Vol: 7, Disk: diskC, Epoch: fill.Env().Epoch, Stream: fill.Env().Stream, Nack: NackGap})
	w.held = nil
	tr.heal()
}

// A disk that is gone just when it should begin anew is tried again when it is back.
func TestDiskIsGoneWhileWiped(t *testing.T) {
	tr := newTrace21(t)
	w := tr.serve()
	tr.leaveOut(diskC, DiskSet{diskA, diskB}) // C is stale as of 0
	w.write(0, 1)
	w.held = func(r DiskRequest) bool { return r.Env().Disk == diskC && is[*ReqWipe](r) }
	tr.restore(diskC)
	tr.until("C is being wiped", func() bool { return len(w.wires[diskC].reqs) > 0 })
	for _, r := range take[*ReqWipe](w, diskC) {
		w.nack(r, NackGone)
	}
	w.held = nil
	tr.heal()
}

// Writes that waited for the credit of a joining disk go on when it leaves.
func TestCreditOfALostJoinerIsFree(t *testing.T) {
	tr, w := staleC(t)
	w.held = func(r DiskRequest) bool { return r.Env().Disk == diskC && (is[*ReqPrepare](r) || is[*ReqFill](r)) }
	tr.restore(diskC)
	tr.until("C is copied", func() bool {
		return slices.ContainsFunc(w.wires[diskC].reqs, func(r DiskRequest) bool { return is[*ReqFill](r) })
	})
	var tokens []uint64
	for i := range 400 {
		tokens = append(tokens, w.begin(i, 7))
		tr.run()
	}
	last := tokens[len(tokens)-1]
	if w.acked(last) {
		t.Fatal("the credit of C is not used up")
	}
	w.cut(diskC)
	tr.run()
	for i, token := range tokens {
		w.mustAck(token, i, 7)
	}
	w.held = nil
	tr.heal()
}

// A resync goes on where another owner has left it: what that one has filled is filled again only if it has changed since.
func TestAResyncOutlivesItsOwner(t *testing.T) {
	for i := range 8 {
		wiped, changed, took := i&1 != 0, i&2 != 0, i&4 != 0
		tr, w := leftC(t)
		if wiped {
			tr.disk(diskC).Damage()
		}
		w.write(0, 2)
		w.write(2*BlocksPerRegion, 2)
		w = w.restart() // which does not know what C has missed
		w.held = func(r DiskRequest) bool { return is[*ReqRead](r) && r.(*ReqRead).First >= BlocksPerRegion }
		tr.restore(diskC)
		tr.until("one of two regions is filled", func() bool { s := w.o.Status().Resync; return len(s) == 1 && s[0].Done == 1 })
		if took { // part in a write of what is filled: it lacks nothing there
			w.write(0, 4)
		}
		w.kill()
		tr.lose(diskC)
		w = tr.serve()
		if changed {
			w.write(0, 3)
		}
		filled := map[uint32]bool{}
		w.held = func(r DiskRequest) bool {
			f, ok := r.(*ReqFill)
			if ok && !f.Last {
				filled[f.Region] = true
			}
			return ok && f.Region == 1
		}
		tr.restore(diskC)
		tr.until("it goes on", func() bool { return filled[1] })
		if filled[0] != changed {
			t.Errorf("wiped %v, changed %v, took part %v: regions %v are filled again", wiped, changed, took, filled)
		}
		tr.heal()
	}
}

// A disk that is busy with others for long is asked what an earlier resync has left in it, not wiped: it answers before it does anything else.
func TestASlowDiskIsNotWipedAgain(t *testing.T) {
	tr, w := leftC(t)
	tr.disk(diskC).Damage()
	w.write(2*BlocksPerRegion, 2)
	w.held = func(r DiskRequest) bool { return is[*ReqRead](r) && r.(*ReqRead).First >= BlocksPerRegion }
	tr.restore(diskC)
	tr.until("one of two regions is filled", func() bool { s := w.o.Status().Resync; return len(s) == 1 && s[0].Done == 1 })
	w.kill()
	tr.lose(diskC)
	w = tr.serve()
	wiped := false
	w.held = func(r DiskRequest) bool {
		wiped = wiped || is[*ReqWipe](r)
		return r.Env().Disk == diskC && !is[*ReqStart](r)
	}
	tr.restore(diskC)
	tr.pass(15 * second)
	w.held = nil
	tr.heal()
	if wiped {
		t.Fatal("what was filled is lost")
	}
}

// A disk that is opened long after its node can be reached is asked less and less often: it need not wait for its turn.
func TestADiskThatIsOpenedIsAskedAtOnce(t *testing.T) {
	tr, w := staleC(t)
	w.refuse = func(r DiskRequest) bool { return r.Env().Disk == diskC && is[*ReqStart](r) }
	tr.restore(diskC)
	tr.pass(10 * second)
	w.refuse = nil
	tr.pass(10 * ms)
	w.o.Opened(tr.now, diskC)
	tr.pass(100 * ms)
	if !tr.inSync(diskA, diskB, diskC) {
		t.Fatal("it is not in-sync: nobody has asked it")
	}
	tr.heal()
}

// A disk that is pulled out and back in while it waits to be taken back answers nothing any more on the stream of before.
func TestADiskIsPulledOutBeforeItsResync(t *testing.T) {
	tr, w := staleC(t)
	var start DiskRequest
	w.held = func(r DiskRequest) bool {
		if r.Env().Disk == diskC && is[*ReqStart](r) && start == nil {
			start = r
		}
		return false
	}
	tr.restore(diskC)
	tr.run()
	if len(w.o.Status().Resync) > 0 {
		t.Fatal("its resync has begun")
	}
	w.nack(start, NackGone)
	w.held = func(r DiskRequest) bool { return r.Env().Disk == diskC && r.Env().Stream == start.Env().Stream }
	tr.until("C is in-sync", func() bool { return tr.inSync(diskA, diskB, diskC) })
	tr.heal()
}
