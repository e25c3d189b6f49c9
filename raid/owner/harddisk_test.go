package owner_test

import (
	"testing"

	. "clade/raid"
)

// asHardDisks makes all replies those of hard disks, and keeps back those for which mute is true.
func (w *tracedOwner) asHardDisks(mute func(*DiskReply) bool) {
	w.mute = func(r *DiskReply) bool {
		if r.Kind == RepAck || r.Kind == RepStarted {
			r.First = TraitHardDisk
		}
		return mute(r)
	}
}

func TestAHardDiskGetsMoreTime(t *testing.T) {
	tr, o := writtenTrace(t)
	o.asHardDisks(silent())
	o.write(0, 2)
	o.asHardDisks(silent(diskC))
	if took := o.waits(0, 3); took < 3900*ms || took > 4100*ms {
		t.Errorf("a write has waited for %d ms", took/ms)
	}
	tr.heal()
}

// A hard disk may withhold credit for any time, as long as it keeps acknowledging.
func TestAHardDiskHangsWhileItOwesCredit(t *testing.T) {
	tr, o := writtenTrace(t)
	var keepAlive DiskReply
	o.asHardDisks(func(r *DiskReply) bool {
		if r.Disk == diskC && r.Kind == RepAck {
			r.Commit, r.ID, r.Quota = 0, 1, BlockBytes
			keepAlive = *r
		}
		return false
	})
	o.write(0, 2)
	token := o.begin(0, 3)
	for range 30 {
		tr.pass(second)
		o.o.Reply(tr.now, &keepAlive)
	}
	if o.acked(token) || !tr.inSync(diskA, diskB, diskC) {
		t.Fatalf("the write has not waited for credit: in sync are %v", tr.v.InSync())
	}
	o.asHardDisks(silent(diskC))
	tr.pass(13 * second)
	o.mustAck(token, 0, 3)
	tr.heal()
}

// A hard disk that has answered a read late is busy, not hung: further reads wait for it.
func TestReadsWaitForACongestedHardDisk(t *testing.T) {
	tr, o := writtenTrace(t)
	o = o.restart() // with an empty cache
	o.asHardDisks(silent())
	o.write(100, 2)
	for i, wantRebuilt := range []bool{true, false} {
		slow, rebuilt := DiskID(0), false
		o.asHardDisks(func(r *DiskReply) bool {
			if r.Kind == RepRead && slow == 0 {
				slow = r.Disk
			}
			rebuilt = rebuilt || (r.Kind == RepRead && r.Disk != slow)
			return r.Kind == RepRead && r.Disk == slow
		})
		o.read(12 + 12*i)
		if tr.pass(second); rebuilt {
			t.Fatalf("read %d went to other disks within a second", i)
		}
		if tr.pass(5 * second); rebuilt != wantRebuilt {
			t.Fatalf("read %d went to other disks: %v", i, rebuilt)
		}
		o.asHardDisks(silent())
		tr.run()
	}
	tr.heal()
}
