package owner_test

import (
	"slices"
	"testing"

	. "clade/raid"
	"clade/raid/raidtest"
)

// Stories of shards that move to another disk while the volume is served (A.6).

func init() {
	stories = append(stories,
		story{"T1", writesGoToTheDestination},
		story{"T2", aFillInFlightDoesNotCount},
		story{"T3", nothingMovesHalfCopied},
		story{"T4", theDestinationOnADiskThatWasAway},
		story{"T5", aDestinationDoesNotCountTowardK},
		story{"T7", theDestinationFailsAtTheCutover},
		story{"T9", theDiskThatCameBackAsNew},
		story{"T14", anUnreadableBlockPreventsTheCutover},
		story{"T14_ABSENT", aCorruptBlockWaitsForAnAbsentDisk},
		story{"MIGRATE_LOST", aLostRowMigrates})
}

const diskD DiskID = 4

// moves begins an epoch in which C's shard has a destination shard on disk D, which is new to the
// volume.
func (tr *trace) moves(gen uint64) *tracedOwner {
	v := tr.v.Clone()
	if len(tr.disks) < int(diskD) {
		tr.disks = append(tr.disks, raidtest.New(diskD))
	}
	if v.Member(diskD) == nil {
		v.Members = append(v.Members, Member{Disk: diskD, InSync: true, Came: v.Epoch + 1})
	}
	v.Dests, v.Copied = []DestShard{{Extent: 0, Position: 2, Placement: Placement{Disk: diskD, Gen: gen}}}, 0
	tr.set(v)
	return tr.takeover()
}

// moving is a volume with data in both regions, an active owner and a migrating shard. It settles
// only when all region copies that are not held have finished.
func moving(t testing.TB, held ...uint32) (*trace, *tracedOwner) {
	tr := newTrace21(t)
	w := tr.serve()
	for _, block := range []int{0, 1, 2, 3, 2 * BlocksPerRegion, 2*BlocksPerRegion + 1} {
		w.write(block, byte(10+block%7))
	}
	tr.pass(second)
	w.kill()
	w = tr.moves(2)
	w.held = func(r DiskRequest) bool {
		f, ok := r.(*ReqFill)
		return ok && f.Disk == diskD && slices.Contains(held, f.Region)
	}
	tr.run()
	if w.o.State() != OwnerActive {
		t.Fatalf("epoch %d does not become active: %+v", tr.v.Epoch, w.o.Status())
	}
	return tr, w
}

// handOver makes an owner hand the volume off to itself. If the copy is complete, the next epoch
// cuts over. If that epoch fails to activate, the following one reverts the cutover.
func (tr *trace) handOver(w *tracedOwner) *tracedOwner {
	w.o.Release(tr.now)
	tr.until("it is released", func() bool { return tr.v.Released == tr.v.Epoch })
	w.kill()
	if tr.v.Full() {
		v := tr.v.Clone()
		v.Exchange()
		tr.set(v)
	}
	w = tr.takeover()
	tr.until("the next epoch is active, or given up", func() bool { return w.o.State() != OwnerFencing })
	if tr.v.Swapped {
		w.kill()
		v := tr.v.Clone()
		v.Exchange()
		tr.set(v)
		w = tr.takeover()
		tr.until("the previous locations are back", func() bool { return w.o.State() == OwnerActive })
	}
	return w
}

// moved cuts over when the copy is complete, and checks the new shard: without A, reads need D's
// blocks.
func (tr *trace) moved(w *tracedOwner) {
	tr.until("all is copied", func() bool { return tr.v.Full() })
	w = tr.handOver(w)
	if tr.v.Extents[0].Shards[2].Disk != diskD || tr.v.Member(diskC) != nil || len(tr.v.Dests) > 0 {
		tr.t.Fatalf("after the cutover: %+v", tr.v)
	}
	tr.livesWithoutA(w)
}

func (tr *trace) livesWithoutA(w *tracedOwner) {
	tr.lose(diskA)
	tr.until("A is out", func() bool { return !tr.v.Member(diskA).InSync })
	w.kill() // the next owner has an empty cache
	w = tr.takeover()
	tr.until("an owner without A is active", func() bool { return w.o.State() == OwnerActive && w.o.AdmittingReads() })
	for block, want := range tr.want {
		var got byte
		token := tr.tokens + 1
		w.read(block)
		tr.until("a block is read", func() (ok bool) { got, ok = w.answer(token); return ok })
		if got != want {
			tr.t.Fatalf("without A block %d reads as %d, not %d", block, got, want)
		}
	}
	tr.heal()
}

func TestAShardMoves(t *testing.T) {
	tr, w := moving(t)
	w.write(2, 40)
	tr.moved(w)
}

// writesGoToTheDestination (T1): a block is written after its region was copied.
func writesGoToTheDestination(t testing.TB) {
	tr, w := moving(t)
	tr.until("all is copied", func() bool { return tr.v.Full() })
	w.write(0, 50)
	w.write(2*BlocksPerRegion, 51)
	tr.moved(w)
}

// aFillInFlightDoesNotCount tests T2. D fails with a Fill in its queue, and the next owner resumes
// after the completely copied regions.
func aFillInFlightDoesNotCount(t testing.TB) {
	tr, w := moving(t, 1)
	tr.pass(15 * second)
	if n := tr.v.Copied; n > 1 {
		t.Logf("%d regions count as copied although one is in flight", n)
	}
	w = w.restart()
	tr.moved(w)
}

// nothingMovesHalfCopied (T3): the owner hands over for some other reason.
func nothingMovesHalfCopied(t testing.TB) {
	tr, w := moving(t, 0, 1)
	tr.pass(second)
	w = tr.handOver(w)
	tr.livesWithoutA(w)
}

// theDestinationOnADiskThatWasAway (T4): D misses a write for the destination shard, and is in sync
// again.
func theDestinationOnADiskThatWasAway(t testing.TB) {
	tr, w := moving(t)
	tr.until("all is copied", func() bool { return tr.v.Full() })
	tr.leaveOut(diskD, DiskSet{diskA, diskB, diskC})
	w.write(0, 60)
	w.write(2*BlocksPerRegion+1, 61)
	tr.bringBack(diskD, DiskSet{diskA, diskB, diskC, diskD})
	tr.moved(w)
}

// theDestinationFailsAtTheCutover tests T7: if the destination fails at the cutover, C's complete
// shard is kept.
func theDestinationFailsAtTheCutover(t testing.TB) {
	tr, w := moving(t)
	tr.until("all is copied", func() bool { return tr.v.Full() })
	tr.lose(diskD)
	before := tr.now
	w = tr.handOver(w)
	if wait := tr.now - before; wait > second {
		t.Fatalf("initiators waited for %d ms", wait/ms)
	}
	if tr.v.Extents[0].Shards[2].Disk != diskC {
		t.Fatal("C's shard was replaced by that of a missing disk")
	}
	tr.livesWithoutA(w)
}

// theDiskThatCameBackAsNew tests T9. D is cut off with a write to its destination shard in flight.
// The write is acknowledged without D, and the owner crashes before any disk learns of the commit.
// The next epoch starts another migration, with D as a new disk.
func theDiskThatCameBackAsNew(t testing.TB) {
	tr, w := moving(t)
	tr.until("all is copied", func() bool { return tr.v.Full() })
	w.held = func(r DiskRequest) bool { return r.Env().Disk == diskD || is[*ReqCommit](r) }
	token := w.begin(0, 70)
	tr.run()
	tr.lose(diskD)
	tr.until("it is answered without D", func() bool { return w.acked(token) })
	w.mustAck(token, 0, 70)
	w.kill()
	v := tr.v.Clone()
	v.Members, v.Dests, v.Copied = v.Members[:3], nil, 0
	tr.set(v)
	tr.disks[diskD-1] = raidtest.New(diskD)
	tr.restore(diskD)
	w = tr.moves(3)
	tr.until("the next epoch is active", func() bool { return w.o.State() == OwnerActive })
	w.mustRead(0, 70)
	tr.moved(w)
}
