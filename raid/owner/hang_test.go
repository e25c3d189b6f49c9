package owner_test

import (
	"testing"

	. "clade/raid"
)

// A disk that answers nothing any more, though its node does: every write of its extents waits for it until it is given up.

// silent returns what keeps back all answers of some disks.
func silent(disks ...DiskID) func(*DiskReply) bool {
	return func(r *DiskReply) bool { return NewDiskSet(disks...).Has(r.Disk) }
}

// waits returns how long a write waits for its answer.
func (w *tracedOwner) waits(block int, val byte) int64 {
	w.tr.t.Helper()
	began, token := w.tr.now, w.begin(block, val)
	w.tr.until("the write is answered", func() bool { return w.acked(token) })
	w.mustAck(token, block, val)
	return w.tr.now - began
}

// The first time, the volume stands still for a second. A disk that does it again soon is slow, and is not thrown out so lightly.
func TestADiskThatHangsIsGivenUpSoon(t *testing.T) {
	tr, o := writtenTrace(t)
	for i, limit := range []int64{1100 * ms, 3100 * ms} {
		o.mute = silent(diskC)
		took := o.waits(0, byte(2+i))
		if took > limit || took < limit-200*ms {
			t.Errorf("hang %d: a write has waited for %d ms", i+1, took/ms)
		}
		o.mute = nil
		tr.until("C is back", func() bool { return tr.inSync(diskA, diskB, diskC) })
	}
	tr.pass(61 * second)
	o.mute = silent(diskC)
	if took := o.waits(0, 9); took > 1100*ms {
		t.Errorf("a minute later: a write has waited for %d ms", took/ms)
	}
	tr.heal()
}

// Where several disks are late, it may be the network or the owner; and a disk without which the volume would stand still is waited for.
func TestOnlyOneDiskHangs(t *testing.T) {
	tr := newTrace(t, Layout{K: 2, M: 2, UnitBytes: 4096})
	o := tr.serve()
	o.write(0, 1)
	o.mute = silent(3, 4)
	if took := o.waits(0, 2); took < 3*second {
		t.Errorf("two are late: one was given up after %d ms", took/ms)
	}
	tr.heal()

	tr = newTrace21(t)
	o = tr.serve()
	tr.leaveOut(diskB, DiskSet{diskA, diskC})
	o.mute = silent(diskC)
	token := o.begin(0, 3)
	tr.pass(2 * second)
	if !o.o.Admitting() {
		t.Errorf("the volume is suspended for a disk that is late for 2 s: %+v", o.o.Status())
	}
	o.mute = nil
	tr.run()
	o.mustAck(token, 0, 3)
	tr.heal()
}

// A disk that is behind and gets on does not hang.
func TestASlowDiskGetsOn(t *testing.T) {
	tr, o := writtenTrace(t)
	takes := o.o.Committed()
	o.held = func(r DiskRequest) bool {
		return r.Env().Disk == diskC && is[*ReqPrepare](r) && r.(*ReqPrepare).Rec.Seq > takes
	}
	var tokens []uint64
	for i := range 3 {
		tokens = append(tokens, o.begin(i, 2))
		tr.run()
	}
	for i, token := range tokens {
		tr.pass(800 * ms)
		if !tr.inSync(diskA, diskB, diskC) {
			t.Fatalf("C was given up: %+v", o.events)
		}
		takes++
		tr.run()
		o.mustAck(token, i, 2)
	}
	tr.heal()
}

// An owner that has slept finds the answers of some disks before those of others.
func TestAnOwnerThatSleptBlamesNoDisk(t *testing.T) {
	for _, slept := range []int64{2 * second, 4 * second} {
		tr, o := writtenTrace(t)
		o.mute = silent(diskA, diskB, diskC)
		token := o.begin(0, 2)
		tr.run()
		tr.now += slept
		o.mute = silent(diskC)
		tr.pass(100 * ms)
		if o.acked(token) || !tr.inSync(diskA, diskB, diskC) {
			t.Fatalf("C was given up when the owner woke after %d s: in-sync %v", slept/second, tr.v.InSync())
		}
		o.mute = nil
		tr.run()
		o.mustAck(token, 0, 2)
		tr.heal()
	}
}

// A disk hangs from which another one is to be refilled, and nobody writes: it is found out all the same, and others do.
func TestASourceHangsOnAnIdleVolume(t *testing.T) {
	for _, kind := range []ReplyKind{RepRegions, RepRead} {
		tr := newTrace(t, Layout{K: 2, M: 2, UnitBytes: 4096})
		o := tr.serve()
		o.write(0, 1)
		tr.pass(second)
		tr.leaveOut(4, DiskSet{1, 2, 3})
		o.write(0, 2)
		o.write(2*BlocksPerRegion, 2)
		tr.pass(5 * second)
		hangs := false
		o.mute = func(r *DiskReply) bool {
			hangs = hangs || r.Disk == 1 && r.Kind == kind
			return hangs && r.Disk == 1
		}
		tr.restore(4)
		tr.pass(70 * second)
		if !tr.inSync(2, 3, 4) {
			t.Errorf("it hangs when asked for %d: in-sync are %v", kind, tr.v.InSync())
		}
		tr.heal()
	}
}

// One that takes long to say what it is asked, but works, stays.
func TestASlowSourceStays(t *testing.T) {
	tr := newTrace(t, Layout{K: 2, M: 2, UnitBytes: 4096})
	o := tr.serve()
	o.write(0, 1)
	tr.pass(second)
	tr.leaveOut(4, DiskSet{1, 2, 3})
	o.write(0, 2)
	o.kill() // or it would be known what it has missed
	o = tr.serve()
	o.mute = func(r *DiskReply) bool { return r.Disk == 1 && r.Kind == RepRegions }
	tr.restore(4)
	tr.pass(200 * second)
	if !tr.inSync(1, 2, 3) {
		t.Errorf("in-sync are %v", tr.v.InSync())
	}
	tr.heal()
}
