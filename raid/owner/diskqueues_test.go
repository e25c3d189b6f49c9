package owner_test

import (
	"testing"

	. "clade/raid"
	. "clade/raid/owner"
)

func init() {
	stories = append(stories, story{"READ_WAITS", queuedReadsAreNotRepeated},
		story{"READ_OTHERS_BUSY", queuedReadsAreNotRepeated}, story{"READ_OVERTAKEN", aStuckReadGoesElsewhere},
		story{"READ_FROM_MEMORY", aStuckReadGoesElsewhere}, story{"QUEUE_MOVES", aDiskWithAMovingQueueStays},
		story{"PACED_HANG", aPacedDiskHangsWhileItOwesCredit}, story{"WRITE_PEAK", unevenlySlowDisksStay},
		story{"SLOW_READS", readsLeaveTheOnlyLongQueue}, story{"PEER_HOSTS", jobsYieldToTheHostsOfPeers})
}

// queued lets some disks send one reply each serviceNs, in order.
func (w *tracedOwner) queued(serviceNs int64, disks ...DiskID) func(*DiskReply) bool {
	dueNs, idleNs := map[*DiskReply]int64{}, map[DiskID]int64{}
	return func(r *DiskReply) bool {
		if dueNs[r] == 0 && NewDiskSet(disks...).Has(r.Disk) {
			idleNs[r.Disk] = max(idleNs[r.Disk], w.tr.now) + serviceNs
			dueNs[r] = idleNs[r.Disk]
		}
		if r.Kind == RepRead {
			r.Seq = ReadFromDevice
		}
		return w.tr.now < dueNs[r]
	}
}

// startRead returns whether the read has been answered by the time of the call.
func (w *tracedOwner) startRead(block int) (answered func() bool) {
	_, done := w.read(block)
	token := w.tr.tokens
	return func() bool {
		if !done {
			_, done = w.answer(token)
		}
		return done
	}
}

func queuedReadsAreNotRepeated(t testing.TB) {
	tr := newTrace21(t)
	w := tr.serve()
	tr.pass(second)
	reads := w.reads()
	w.mute = w.queued(100*ms, diskA, diskB, diskC)
	const count = 120
	var all []func() bool
	for i := range count { // at three times the capacity, in both regions
		all = append(all, w.startRead(i%2*2*BlocksPerRegion+i/2*7))
		tr.pass(10 * ms)
	}
	for _, answered := range all {
		tr.until("the read is answered", answered)
	}
	if reads[diskA]+reads[diskB]+reads[diskC] != count {
		t.Fatalf("%d reads have cost %v", count, reads)
	}
	w.mute = silent(diskA)
	answered := w.startRead(500)
	if tr.pass(450 * ms); !answered() {
		t.Fatal("a disk that hangs just after the congestion is waited for too long")
	}
	tr.heal()
}

// One disk answers steadily, but needs six seconds for its queue.
func readsLeaveTheOnlyLongQueue(t testing.TB) {
	tr := newTrace21(t)
	w := tr.serve()
	tr.pass(second)
	w.mute = w.queued(200*ms, diskA)
	var all []func() bool
	for i := range 90 {
		all = append(all, w.startRead(i%2*2*BlocksPerRegion+i/2*7))
	}
	tr.pass(2 * second)
	for i, answered := range all {
		if !answered() {
			t.Fatalf("read %d still waits, although the other disks are idle", i)
		}
	}
	tr.heal()
}

// One Read hangs, while its disk answers later ones from the device or from memory.
func aStuckReadGoesElsewhere(t testing.TB) {
	for _, c := range []struct {
		source  Seq
		limitNs int64
	}{{ReadFromDevice, 1400 * ms}, {0, 400 * ms}} {
		tr := newTrace(t, Layout{K: 2, M: 2, UnitBytes: BlockBytes})
		w := tr.serve()
		tr.leaveOut(4, DiskSet{1, 2, 3}) // so that new reads do not avoid the disk
		w.write(510, 1)
		var stuck *DiskReply
		w.mute = func(r *DiskReply) bool {
			if r.Kind != RepRead {
				return false
			}
			r.Seq = c.source
			if stuck == nil {
				stuck = r
			}
			return r == stuck
		}
		answered, beganNs := w.startRead(0), tr.now
		for block := 6; !answered(); block += 6 {
			if tr.now-beganNs > c.limitNs {
				t.Fatalf("no answer after %d ms", c.limitNs/ms)
			}
			w.read(block)
			tr.pass(50 * ms)
		}
	}
}

// Behind a full link, acknowledgements take longer than any timeout.
func aDiskWithAMovingQueueStays(t testing.TB) {
	tr, w := writtenTrace(t)
	tr.pass(second)
	queue, first := w.queued(700*ms, diskC), map[Seq]*DiskReply{}
	w.mute = func(r *DiskReply) bool {
		if r.Disk != diskC || r.Kind != RepAck {
			return false
		}
		if first[r.Seq] == nil { // repeated acknowledgements take no time
			first[r.Seq] = r
		}
		return queue(first[r.Seq])
	}
	var tokens []uint64
	for i := range 20 {
		tokens = append(tokens, w.begin(2*i, 2))
		tr.pass(20 * ms)
	}
	tr.pass(15 * second)
	w.mustKeepAllDisks(EventSuspended)
	for i, token := range tokens {
		w.mustAck(token, 2*i, 2)
	}
	tr.heal()
}

// A paced disk may withhold credit for any time, but is dropped after a second of silence.
func aPacedDiskHangsWhileItOwesCredit(t testing.TB) {
	tr, w := writtenTrace(t)
	var keepAlive DiskReply
	w.mute = func(r *DiskReply) bool {
		if r.Disk == diskC && r.Kind == RepAck {
			r.Commit, r.ID, r.Quota, r.First = 0, 1, BlockBytes, TraitPaced
			keepAlive = *r
		}
		return false
	}
	w.write(0, 2)
	token := w.begin(0, 3)
	for range 40 {
		tr.pass(250 * ms)
		w.o.Reply(tr.now, &keepAlive)
	}
	if w.acked(token) || !tr.inSync(diskA, diskB, diskC) {
		t.Fatalf("the write has not waited for credit: in sync are %v", tr.v.InSync())
	}
	w.mute = silent(diskC)
	tr.pass(1100 * ms)
	w.mustAck(token, 0, 3)
	tr.heal()
}

// All disks are saturated, but one write happens to be quick on all of them except C.
func unevenlySlowDisksStay(t testing.TB) {
	tr, w := writtenTrace(t)
	tr.pass(second)
	w.slowDisks(600 * ms)
	w.waits(0, 2)
	untilNs := tr.now + 1200*ms
	w.mute = func(r *DiskReply) bool { return r.Disk == diskC && tr.now < untilNs }
	w.waits(0, 3)
	w.mustKeepAllDisks()
	tr.heal()
}

func jobsYieldToTheHostsOfPeers(t testing.TB) {
	var p Scheduler
	nowNs := second
	percentAtWork := func(a *Activity) int {
		steps := 0
		for range 1000 {
			p.PeerActivity(nowNs, a)
			end, ok := p.BeginTransfer(nowNs, BlocksPerRegion)
			nowNs += 10 * ms
			if ok {
				steps++
				end(nowNs)
			}
		}
		if echo := p.Activity(nowNs, nil); echo != nil {
			t.Fatalf("a node without hosts reports %+v", echo)
		}
		return steps / 10
	}
	busy := percentAtWork(&Activity{Classes: []string{"ssd"}, Busy: true})
	light := percentAtWork(&Activity{Classes: []string{"ssd"}})
	if idle := percentAtWork(nil); busy < 20 || busy > 35 || light < 75 || idle < 95 {
		t.Fatalf("a job runs for %d %% of the time beside busy hosts, %d %% beside light ones, and %d %% alone",
			busy, light, idle)
	}
}
