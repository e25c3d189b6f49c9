package owner_test

import (
	"reflect"
	"slices"
	"testing"

	. "clade/raid"
	. "clade/raid/owner"
	"clade/raid/raidtest"
)

// Stories of a volume that gets another layout while it is served (A.6).

func init() {
	stories = append(stories,
		story{"T16", writesGoToTheOtherLayout},
		story{"T17", aNeighbourCannotBeRead},
		story{"LOST_BY_TURNS", twoNeighboursCannotBeRead},
		story{"T18", theOtherLayoutOfADiskThatWasAway},
		story{"UNUSED_LOST", unaddressableBlocksAreNeverLost},
		story{"RECODE_UNSURE", anUnsureVolumeCopiesAgain})
}

// lastBlock is the test volume's last block. With three data shards, its row has two unaddressable
// blocks.
const lastBlock = 4*BlocksPerRegion - 1

// recoding is a volume with data at both ends that is being converted to layout k+m, on new disks
// starting at D.
func recoding(t testing.TB, k, m int) (*trace, *tracedOwner) {
	tr := plannedRecoding(t, k, m)
	return tr, tr.serve()
}

// plannedRecoding is recoding before the takeover that begins to copy.
func plannedRecoding(t testing.TB, k, m int) *trace {
	tr := newTrace21(t)
	w := tr.serve()
	for _, block := range []int{0, 1, 2, 3, lastBlock} {
		w.write(block, byte(10+block%7))
	}
	tr.pass(second)
	for _, d := range tr.v.Disks() {
		tr.applyOn(d)
	}
	w.kill()
	v := tr.v.Clone()
	v.Recoding.Layout = Layout{K: k, M: m, UnitBytes: BlockBytes}
	for pos := range k + m {
		d := diskD + DiskID(pos)
		tr.disks = append(tr.disks, raidtest.New(d))
		v.Members = append(v.Members, Member{Disk: d, InSync: true, Came: v.Epoch + 1})
		v.Dests = append(v.Dests, DestShard{Position: pos, Placement: Placement{Disk: d, Gen: 2},
			Regions: v.Extents[0].As(v.Layout, v.Recoding.Layout).Regions})
	}
	tr.set(v)
	return tr
}

// restartOwner ends an owner's process. The next one has an empty cache.
func (tr *trace) restartOwner(w *tracedOwner) *tracedOwner {
	w.kill()
	v := tr.v.Clone()
	v.Recoding.Halted = false
	tr.set(v)
	return tr.serve()
}

// recoded cuts over when the copy is complete. The new layout must hold every acknowledged write,
// with correct parity.
func (tr *trace) recoded(w *tracedOwner) {
	want := tr.v.Recoding.Layout
	tr.until("all is copied", func() bool { return tr.v.Full() })
	if w = tr.handOver(w); tr.v.Layout != want || tr.v.Member(diskA) != nil || len(tr.v.Dests) > 0 || tr.v.Moved != 2 {
		tr.t.Fatalf("after the cutover: %+v", tr.v)
	}
	for block, val := range tr.want {
		w.mustRead(block, val)
	}
	tr.check(w)
}

// A block is written after its region was copied. The owner must first read the rest of the block's
// new row (T16).
func writesGoToTheOtherLayout(t testing.TB) {
	for _, l := range []Layout{{K: 3, M: 1}, {K: 1, M: 2}, {K: 2, M: 0}, {K: 5, M: 2}} {
		tr, w := recoding(t, l.K, l.M)
		tr.until("all is copied", func() bool { return tr.v.Full() })
		w = tr.restartOwner(w)
		w.write(0, 77)
		w.write(lastBlock, 78)
		w.write(lastBlock-2*BlocksPerRegion, 79)
		tr.recoded(w)
	}
}

// Block 2 is unreadable, and shares its new row with block 0. Block 0 stays writable, but only
// after Raft has recorded that its region must be copied again (T17). The first owner crashes
// before that.
func aNeighbourCannotBeRead(t testing.TB) {
	tr, w := recoding(t, 3, 1)
	tr.until("all is copied", func() bool { return tr.v.Full() })
	w = tr.restartOwner(w)
	tr.disk(diskA).Spoil(1)
	tr.disk(diskC).Spoil(1)
	w.shelve = func(c VolumeCommand) bool { return c.Kind == CmdCopied }
	token := w.begin(0, 77)
	if tr.pass(second); w.acked(token) {
		t.Fatal("the write has left out destination shards that Raft counts as full")
	}
	w = tr.restartOwner(w)
	token = w.begin(0, 78)
	tr.pass(second)
	w.mustAck(token, 0, 78)
	if tr.pass(90 * second); tr.v.Full() || w.o.Status().Move.Unreadable != 1 {
		t.Fatalf("block 2 is not copied, and %d regions count as full: %+v", tr.v.Copied, w.o.Status().Move)
	}
	tr.disk(diskA).Mend()
	tr.disk(diskC).Mend()
	tr.pass(70 * second)
	tr.recoded(w)
}

// A disk of the new layout misses a write, which its resync skips. So the migration makes a second
// pass, and copies only what has changed (T18).
func theOtherLayoutOfADiskThatWasAway(t testing.TB) {
	tr, w := recoding(t, 3, 1)
	tr.until("all is copied", func() bool { return tr.v.Full() })
	tr.lose(diskD)
	tr.until("D is out", func() bool { return !tr.v.Member(diskD).InSync })
	w.write(0, 77)
	tr.restore(diskD)
	tr.until("D is back", func() bool { return tr.v.Member(diskD).InSync })
	tr.pass(20 * second)
	w.kill()
	v := tr.v.Clone()
	v.Recoding.Halted = false
	tr.set(v)
	w = tr.takeover()
	w.held = func(r DiskRequest) bool {
		if f, ok := r.(*ReqFill); ok && f.Region > 0 {
			t.Fatalf("region %d has not changed, and is copied again", f.Region)
		}
		return false
	}
	tr.recoded(w)
}

// A cluster that is recovered from an older state does not know what disks have missed since.
func anUnsureVolumeCopiesAgain(t testing.TB) {
	tr, _ := recoding(t, 3, 1)
	tr.until("all is copied", func() bool { return tr.v.Full() })
	v := tr.v.Refound(Found{})
	v.Epoch++
	v, err := v.Apply(VolumeCommand{Kind: CmdActivate, Epoch: v.Epoch, Ver: v.Ver, F: v.Disks()})
	if err != nil || v.Copied > 0 {
		t.Fatalf("%v: %+v", err, v)
	}
}

// A disk is resynced while an extent's last region is unreadable on all others. Only addressable
// blocks are marked as lost, because hosts could never overwrite the rest.
func unaddressableBlocksAreNeverLost(t testing.TB) {
	tr, w := recoding(t, 3, 1)
	tr.until("all is copied", func() bool { return tr.v.Full() })
	tr.handOver(w)
	tr.lose(diskD)
	tr.until("D is out", func() bool { return !tr.v.Member(diskD).InSync })
	tr.disks[diskD-1] = raidtest.New(diskD)
	tr.disk(diskD).Damage()
	tr.disk(diskD+1).SpoilPage(0, 1)
	lost := 0
	tr.owners[len(tr.owners)-1].held = func(r DiskRequest) bool {
		if f, ok := r.(*ReqFill); ok {
			lost += len(slices.DeleteFunc(slices.Clone(f.Blocks), func(b Block) bool { return !b.Lost() }))
		}
		return false
	}
	tr.restore(diskD)
	if tr.until("D is back", func() bool { return tr.v.Member(diskD).InSync }); lost != (BlocksPerRegion+2)/3 {
		t.Fatalf("%d blocks are lost of a region whose rows have %d blocks with an address", lost, BlocksPerRegion)
	}
}

// The volume accepts writes however many disks of the new layout fail. A disk of the old layout may
// fail as usual, and the migration continues without it.
func TestAVolumeDoesNotDependOnItsNextLayout(t *testing.T) {
	tr, w := recoding(t, 3, 1)
	for _, d := range tr.v.Disks().Minus(DiskSet{diskB, diskC}) {
		tr.lose(d)
	}
	tr.until("only B and C are left", func() bool { return tr.inSync(diskB, diskC) })
	w.write(1, 77)
	for _, d := range DestDisks(tr.v.Dests) {
		tr.restore(d)
	}
	tr.until("the new disks are back", func() bool { return len(tr.v.InSync()) == 6 })
	tr.recoded(tr.restartOwner(w))
}

// A cutover can be reverted, whatever the sizes are.
func TestALayoutCutoverKeepsAllAddresses(t *testing.T) {
	for k := 1; k < 9; k++ {
		tr, _ := recoding(t, k, 1)
		v := tr.v.Clone()
		v.Exchange()
		if x := &v.Extents[0]; x.MiB(v.Layout) != 4 || int(x.Unused) >= k || len(x.Shards) != k+1 {
			t.Errorf("k = %d: %+v", k, x)
		}
		if v.Exchange(); !reflect.DeepEqual(v, tr.v) {
			t.Errorf("k = %d: %+v, want %+v", k, v, tr.v)
		}
	}
}

// Blocks 2 and 3 share a row, and both are unreadable. Without parity, a failed read of one says
// nothing about the other. Block 0 shares its new row with both, and stays writable (T17).
func twoNeighboursCannotBeRead(t testing.TB) {
	tr, w := recoding(t, 4, 1)
	tr.lose(diskC)
	tr.until("C is out", func() bool { return !tr.v.Member(diskC).InSync })
	v := tr.v.Clone()
	v.Member(diskC).Stale = 0 // so that the owner does not wait for C
	tr.set(v)
	w = tr.restartOwner(w)
	tr.disk(diskA).Spoil(1)
	tr.disk(diskB).Spoil(1)
	reads := 0
	w.held = func(r DiskRequest) bool {
		if _, ok := r.(*ReqRead); ok {
			reads++
		}
		return reads > 100 // or the story would never end
	}
	token := w.begin(0, 77)
	tr.pass(second)
	w.mustAck(token, 0, 77)
}

// A requested scrub does not count as finished when a cutover replaces the shards that it had yet
// to read.
func TestAScrubContinuesWithAnotherLayout(t *testing.T) {
	tr, w := recoding(t, 4, 1)
	tr.until("all is copied", func() bool { return tr.v.Full() })
	tr.scrub = ScrubStatus{Total: 2, Left: 2, Asked: 3}
	w = tr.handOver(w)
	tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Left == 0 })
	if s := w.o.Status().Scrub; s.Asked != 4 || w.count(EventScrubbed) != 1 {
		t.Errorf("%+v after %d passes", s, w.count(EventScrubbed))
	}
}

// A cutover has only 0.3 s, so a turn must not scan all shards for each disk that has yet to
// report.
func TestACutoverIsNoSlowerWithManyDisks(t *testing.T) {
	const disks = 64
	v := &Volume{ID: 1, Layout: Layout{K: 1, UnitBytes: BlockBytes}, Epoch: 2, Owner: 1}
	v.Recoding.Layout = Layout{K: 2, UnitBytes: BlockBytes}
	for i := range disks {
		v.Members = append(v.Members, Member{Disk: DiskID(i + 1), InSync: true})
		v.Extents = append(v.Extents, Extent{Regions: 2, Shards: []Placement{{Disk: DiskID(i + 1)}}})
		for pos := range 2 {
			v.Dests = append(v.Dests, DestShard{Extent: uint32(i), Position: pos,
				Placement: Placement{Disk: DiskID(pos + 1), Gen: 2}, Regions: 1})
		}
	}
	v.Exchange()
	o := New(Config{Node: 1}, v, 0)
	if n := testing.AllocsPerRun(1, func() { o.Turn() }); n >= disks || o.State() != OwnerFencing {
		t.Errorf("%v allocations in a turn, state %v", n, o.State())
	}
}

// With fewer data shards the volume has more regions, as after a growth. But all shards are new, so
// an unfinished scrub must start again from region 0.
func TestAScrubReadsAllOfAnotherLayout(t *testing.T) {
	tr, w := recoding(t, 1, 1)
	tr.until("all is copied", func() bool { return tr.v.Full() })
	w.kill()
	v := tr.v.Clone()
	v.Exchange()
	tr.set(v)
	tr.scrub = ScrubStatus{Next: 1, Total: 2, Left: 1}
	w = tr.takeover()
	read := map[uint32]bool{}
	w.held = func(r DiskRequest) bool {
		if q, ok := r.(*ReqRead); ok {
			read[q.First/BlocksPerRegion] = true
		}
		return false
	}
	tr.until("the pass is over", func() bool { return w.count(EventScrubbed) == 1 })
	if !read[0] || !read[3] {
		t.Errorf("regions 0 and 3 have data, and these were read: %v", read)
	}
}
