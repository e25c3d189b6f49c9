package owner_test

import (
	"testing"

	. "clade/raid"
	. "clade/raid/owner"
)

// twoRegionsStale brings C to be stale with a change in each of its two regions, and back, with its Fills held. The owner does not know which blocks
// these are.
func twoRegionsStale(t *testing.T, p *Scheduler) (*trace, *tracedOwner) {
	tr, w := staleC(t)
	w.write(2*BlocksPerRegion+2, 3)
	w.kill()
	tr.scheduler = p
	w = tr.serve()
	w.held = func(r DiskRequest) bool { return r.Env().Disk == diskC && is[*ReqFill](r) }
	for i := 0; p != nil && i < 4; i++ { // fewer requests might be the checks of an idle host
		w.read(1)
	}
	tr.restore(diskC)
	return tr, w
}

func (w *tracedOwner) fills() (n int) {
	for _, r := range w.wires[diskC].reqs {
		if is[*ReqFill](r) {
			n++
		}
	}
	return n
}

// TestCopiesDoNotWaitForNobody: with nobody else there, many regions are copied at once.
func TestCopiesDoNotWaitForNobody(t *testing.T) {
	tr, w := twoRegionsStale(t, nil)
	tr.pass(second)
	if n := w.fills(); n != 2 {
		t.Fatalf("%d regions are copied at once", n)
	}
	w.held = nil
	tr.heal()
}

// TestOwnersOfANodeShareTheScheduler: the resync of a volume without hosts observes the rest that
// follows the copies of another volume, and continues afterwards.
func TestOwnersOfANodeShareTheScheduler(t *testing.T) {
	var p Scheduler
	used, first := twoRegionsStale(t, &p)
	unused, w := twoRegionsStale(t, &p)
	w.held = is[*ReqRegions] // it cannot plan its copies yet
	used.now = max(used.now, unused.now)
	pass := func(ns int64) {
		for end := used.now + ns; used.now < end; {
			used.now += 10 * ms
			unused.now = used.now
			if _, ok := first.read(1); !ok {
				t.Fatal("a read waits for a resync")
			}
			unused.run()
		}
	}
	for n := 0; first.fills() == 0; n++ {
		if pass(10 * ms); n == 1000 {
			t.Fatal("nothing is copied")
		}
	}
	pass(100 * ms) // longer than the first burst
	first.held, w.held = nil, is[*ReqFill]
	if pass(100 * ms); w.fills() > 0 {
		t.Fatal("there is no rest")
	}
	if pass(200 * ms); w.fills() != 2 {
		t.Fatalf("after the rest, %d regions are copied", w.fills())
	}
	w.held = nil
	unused.heal()
}

// TestScrubbingYieldsToResync: a volume that lacks a disk goes before one that is scrubbed, also if it comes after it on its node.
func TestScrubbingYieldsToResync(t *testing.T) {
	var p Scheduler
	first, scrubbed := scrubbedTrace(t)
	first.scrub, first.scheduler = ScrubStatus{}, &p
	scrubbed.kill()
	scrubbed = first.serve()
	tr := newTrace21(t)
	tr.scheduler, tr.now = &p, first.now
	w := tr.serve()
	w.write(0, 1)
	tr.leaveOut(diskC, DiskSet{diskA, diskB})
	w.write(2, 2)
	w.write(2*BlocksPerRegion+2, 3)
	tr.restore(diskC)
	sent := map[uint64]int64{} // each read takes its time
	scrubbed.held = func(r DiskRequest) bool {
		if is[*ReqRead](r) && sent[r.Env().ID] == 0 {
			sent[r.Env().ID] = first.now
		}
		return is[*ReqRead](r) && first.now < sent[r.Env().ID]+5*ms
	}
	for range 2000 {
		if tr.inSync(diskA, diskB, diskC) {
			return
		}
		if scrubbed.o.Status().Scrub.Left == 0 {
			scrubbed.o.Scrub(tr.now) // much is left to do
		}
		tr.now += 10 * ms
		first.now = tr.now
		first.run()
		w.write(0, 1) // initiators are there all the time
	}
	t.Errorf("in 20 s the disk is not refilled: %+v", w.o.Status().Resync)
}

// TestFewRegionsAreScrubbedAtOnce: each takes k+m MiB of memory, and a node may have hundreds of volumes. All of them get their turns.
func TestFewRegionsAreScrubbedAtOnce(t *testing.T) {
	var p Scheduler
	most, volumes, owners := 0, []*trace{}, []*tracedOwner{}
	for range 50 {
		tr, w := scrubbedTrace(t)
		w.kill()
		tr.scheduler, tr.scrub = &p, ScrubStatus{}
		w = tr.serve()
		w.o.Scrub(tr.now)
		since := map[uint64]int64{}
		w.held = func(r DiskRequest) bool { // a region takes 20 ms
			if is[*ReqRead](r) && since[r.Env().ID] == 0 {
				since[r.Env().ID] = tr.now
			}
			return is[*ReqRead](r) && tr.now < since[r.Env().ID]+20*ms
		}
		volumes, owners = append(volumes, tr), append(owners, w)
	}
	for n, left := 0, 1; left > 0; n++ {
		if n > 10000 {
			t.Fatalf("%d volumes are not scrubbed", left)
		}
		under, least, much := 0, uint64(2), uint64(0)
		left = 0
		for i, tr := range volumes {
			tr.now += 10 * ms
			tr.run()
			if len(owners[i].wires[diskB].reqs) > 0 {
				under++
			}
			s := owners[i].o.Status().Scrub
			if least, much = min(least, s.Left), max(much, s.Left); s.Left > 0 {
				left++
			}
		}
		if much > least+1 {
			t.Fatalf("one volume has %d regions left, another %d", least, much)
		}
		most = max(most, under)
	}
	if most > 2 {
		t.Errorf("%d regions at once", most)
	}
}
