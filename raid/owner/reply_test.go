package owner_test

import (
	"slices"
	"strings"
	"testing"

	. "clade/raid"
)

// What disks answer late, twice, wrongly or not at all must cost no more than it has to.

// A disk's time to answer Start begins with that Start, however long FENCING took.
func TestTimeToStartBeginsWithStart(t *testing.T) {
	tr := newTrace(t, Layout{K: 2, M: 2, UnitBytes: 4096})
	w := tr.takeover()
	w.held = func(r DiskRequest) bool { return r.Env().Disk == 4 }
	w.shelve = only(CmdActivate)
	tr.until("Activate is proposed", func() bool { return len(w.pending) > 0 })
	tr.pass(50 * ms) // Raft's round
	w.shelve = nil
	tr.run()
	if !tr.inSync(1, 2, 3) {
		t.Fatalf("in-sync %v: a disk was given up before it could answer", tr.v.InSync())
	}
	w.write(0, 1)
	tr.heal()
}

// toA tells requests to A by their type.
func toA[T DiskRequest](r DiskRequest) bool { return r.Env().Disk == diskA && is[T](r) }

// nack lets a disk refuse a request, which it never sees.
func (w *tracedOwner) nack(r DiskRequest, why NackReason) {
	w.o.Reply(w.tr.now, &DiskReply{Kind: RepNack, Vol: r.Env().Vol, Disk: r.Env().Disk, Epoch: r.Env().Epoch, Stream: r.Env().Stream, ID: r.Env().ID, Nack: why, Err: "test"})
}

// take removes the held requests of a type from the wire to a disk and returns them.
func take[T DiskRequest](w *tracedOwner, d DiskID) (out []T) {
	l := w.wires[d]
	l.reqs = slices.DeleteFunc(l.reqs, func(r DiskRequest) bool {
		q, ok := r.(T)
		if ok {
			out = append(out, q)
		}
		return ok
	})
	if len(out) == 0 {
		w.tr.t.Fatalf("no %T is on its way to disk %d", *new(T), d)
	}
	return out
}

// A volume that cannot do without a disk waits for it: what the disk refused once is tried again.
func TestNeededDiskIsTriedAgain(t *testing.T) {
	for _, why := range []NackReason{NackRefused, NackGone} {
		tr, w := leftC(t)
		w.held = toA[*ReqPrepare]
		w.begin(0, 9)
		tr.run()
		for _, r := range take[*ReqPrepare](w, diskA) {
			w.nack(r, why)
		}
		w.held = nil
		tr.run()
		tr.until("the volume admits again", w.o.Admitting)
		w.write(0, 3)
		tr.heal()
	}
}

// A Read that was sent elsewhere long ago is refused: no reason to give the disk up.
func TestLateRefusalOfAReadIsNothing(t *testing.T) {
	tr, w := writtenTrace(t)
	tr.pass(second)
	w = w.restart() // with an empty cache
	w.held = toA[*ReqRead]
	w.read(0)
	tr.pass(second)
	for _, r := range take[*ReqRead](w, diskA) {
		w.nack(r, NackRefused)
	}
	tr.pass(second)
	for _, e := range w.events {
		if e.Kind == EventDropped {
			t.Fatalf("disk %d is dropped: %s", e.Disk, e.Text)
		}
	}
}

// A Prepare that is refused while a repair of the same disk waits for its sources is not taken for the repair's refusal.
func TestRefusedPrepareIsNoRefusedRepair(t *testing.T) {
	tr, w := writtenTrace(t)
	tr.pass(second)
	tr.applyOn(diskA)
	tr.disk(diskA).Spoil(0)
	w = w.restart()
	rebuilt := false // the second Read of B is the repair's
	w.held = func(r DiskRequest) bool {
		if toA[*ReqPrepare](r) || rebuilt && is[*ReqRead](r) && r.(*ReqRead).First == 0 {
			return true
		}
		rebuilt = rebuilt || r.Env().Disk == diskC && is[*ReqRead](r)
		return false
	}
	w.mustRead(0, 1)
	w.begin(600, 2)
	tr.run()
	take[*ReqRead](w, diskB)
	for _, r := range take[*ReqPrepare](w, diskA) {
		w.nack(r, NackRefused)
	}
	w.shelve = func(VolumeCommand) bool { return true }
	tr.run()
	if len(w.pending) == 0 {
		t.Fatal("a disk that refuses a record goes on unnoticed")
	}
	w.shelve = nil
	tr.pass(second)
	tr.heal()
}

// delay lets an owner's replies of a kind arrive so much later.
func (w *tracedOwner) delay(k ReplyKind, ns int64) {
	seen := map[*DiskReply]int64{}
	w.mute = func(r *DiskReply) bool {
		if r.Kind == k && seen[r] == 0 {
			seen[r] = w.tr.now
		}
		return r.Kind == k && w.tr.now-seen[r] < ns
	}
}

// Disks that are slow to start are waited for: asking again makes void what they were about to answer.
func TestSlowStartsAreWaitedFor(t *testing.T) {
	tr := newTrace21(t)
	w := tr.takeover()
	w.delay(RepStarted, 350*ms)
	tr.pass(2500 * ms)
	if !w.o.Admitting() {
		t.Fatalf("it does not serve: %+v", w.o.Status())
	}
	tr.heal()
}

// A disk whose chain goes further than any batch that was ever made has acknowledged nothing of what comes: it is damaged.
func TestChainBeyondTheLastBatchAcknowledgesNothing(t *testing.T) {
	tr := newTrace21(t)
	w := tr.takeover()
	w.held = func(r DiskRequest) bool { return r.Env().Disk == diskA && (is[*ReqStart](r) || is[*ReqPrepare](r)) }
	tr.run()
	start := take[*ReqStart](w, diskA)[0]
	w.o.Reply(tr.now, &DiskReply{Kind: RepStarted, Vol: 7, Disk: diskA, Epoch: 1, Stream: start.Env().Stream, ID: start.Env().ID, EndSeq: 5})
	w.shelve = func(VolumeCommand) bool { return true }
	token := w.begin(0, 1)
	tr.run()
	if w.acked(token) {
		t.Fatal("a write was answered that A has never been sent")
	}
	w.held, w.shelve = nil, nil
	tr.pass(second)
	tr.heal()
}

func init() { stories = append(stories, story{"EARLY_ACK", ackBeforeStarted}) }

// ackBeforeStarted: A acknowledges its old records on the new stream, then loses power before the
// Start is durable. It has lost nothing, so it must not count as damaged.
func ackBeforeStarted(t testing.TB) {
	tr, w := writtenTrace(t)
	w.kill()
	w = tr.takeover()
	w.held = toA[*ReqStart]
	tr.run()
	start := take[*ReqStart](w, diskA)[0].Env()
	w.o.Reply(tr.now, &DiskReply{Kind: RepAck, Vol: 7, Disk: diskA, Epoch: start.Epoch, Stream: start.Stream, Seq: 1})
	tr.lose(diskA)
	w.held = nil
	tr.restore(diskA)
	tr.pass(second)
	for _, e := range w.events {
		if strings.Contains(e.Text, "damage") {
			t.Fatalf("disk %d: %s", e.Disk, e.Text)
		}
	}
	tr.heal()
}
