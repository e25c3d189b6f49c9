package blockmap

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"testing"

	"clade/raid"
)

// cloned is a clone over an owner that executes everything immediately.
type cloned struct {
	*straight
	cfg  Config
	data map[uint64]byte // the parent's blocks that are not zeros
	lost map[uint64]bool
}

func newCloned(t testing.TB, blocks uint64, data map[uint64]byte) *cloned {
	c := &cloned{cfg: thin, data: data, lost: map[uint64]bool{}}
	c.cfg.Origin.Blocks = blocks
	c.straight = newStraight(t, c.cfg)
	c.parent = c.reply
	return c
}

func (c *cloned) reply(f Fetch) Reply {
	r := Reply{Fetch: f, Next: 1 << 36}
	for _, l := range slices.Sorted(maps.Keys(c.data)) {
		if f.Ranges && l >= f.From {
			r.Allocated = appendRange(r.Allocated, Range{l, l + 1})
		}
	}
	for l := f.From; l < f.To; l++ {
		r.Data, r.Lost = append(r.Data, filled(c.data[l])...), r.Lost || c.lost[l]
	}
	return r
}

// start admits a read or write of one block, and returns its token.
func (c *cloned) start(l uint64, data []byte) uint64 {
	c.token++
	if io := (&raid.IO{Token: c.token, Offset: l * raid.BlockBytes, Bytes: len(data), Data: data}); data != nil {
		c.m.Write(c.nowNs, io)
	} else {
		io.Bytes = raid.BlockBytes
		c.m.Read(io, 0)
	}
	c.settle()
	return c.token
}

// readEach admits a read of each of the first blocks, whose number is its token.
func (c *cloned) readEach(blocks uint64) {
	for l := range blocks {
		c.m.Read(&raid.IO{Token: l, Offset: l * raid.BlockBytes, Bytes: raid.BlockBytes}, 0)
	}
	c.settle()
}

func (c *cloned) pass(ns int64) {
	for end := c.nowNs + ns; c.nowNs < end; c.settle() {
		c.nowNs += 50e6
	}
}

// flatten runs steps until the clone is independent, and returns their number.
func (c *cloned) flatten() (steps int) {
	c.t.Helper()
	for r := (Result{More: true}); r.More; steps++ {
		if r = c.ask(c.m.Clone.Flatten); r.Err != nil {
			c.t.Fatal(r.Err)
		}
	}
	return steps
}

func init() { maps.Copy(stories, cloneStories) }

var cloneStories = map[string]func(t testing.TB) string{
	"INHERIT_REWALK": func(t testing.TB) string {
		// The parent has only zeros in block 0, so the flatten gives the waiting read no data.
		c := newCloned(t, 4, map[uint64]byte{1: 2})
		c.parent = nil
		read := c.start(0, nil)
		c.parent = c.reply
		c.flatten()
		c.m.Clone.Fetched(Reply{Fetch: Fetch{From: 0, To: 1}, Lost: true})
		if c.settle(); c.done[read].Kind != raid.DoneRead {
			return "a late error fails a read that the flattened clone can serve"
		}
		return ""
	},
	"INHERIT_JOIN": func(t testing.TB) string {
		c := newCloned(t, 4, map[uint64]byte{0: 1, 1: 2})
		c.lost[1] = true
		if c.readEach(2); c.done[0].Kind != raid.DoneRead || c.done[1].Kind != raid.DoneUnreadable {
			return "a lost block and its intact neighbour are not told apart"
		}
		return ""
	},
	"INHERIT_STRICT": func(t testing.TB) string {
		c := newCloned(t, 4, map[uint64]byte{0: 1})
		c.cfg.Origin.Strict = true
		c.m = New(c.cfg)
		c.start(0, nil)
		c.owner.era = 1 // the disks have a later owner, and refuse this one
		if c.done[c.start(0, nil)].Kind == raid.DoneRead {
			return "a stale owner returns a block that its successor may have overwritten"
		}
		return ""
	},
	"INHERIT_EXPIRE": func(t testing.TB) string {
		c := newCloned(t, 4, map[uint64]byte{0: 1})
		c.parent = nil
		first, behind := c.start(0, filled(2)[:1024]), c.start(0, filled(3))
		c.m.Barrier(99)
		c.pass(1100e6)
		if c.done[first].Kind != raid.DoneDropped || c.done[behind].Kind != raid.DoneDropped ||
			c.done[99].Kind != raid.DoneBarrier {
			return "requests wait for a silent parent for more than a second"
		}
		return ""
	},
	"INHERIT_BUSY": func(t testing.TB) string {
		c := newCloned(t, 4, nil)
		c.parent = nil
		queued := c.start(0, nil)
		for c.done[queued].Kind == 0 && c.nowNs < 2*stuckNs {
			c.start(2, nil)
			c.m.Clone.Fetched(c.reply(Fetch{From: 2, To: 3}))
			c.pass(500e6)
		}
		return unless(c.nowNs == stuckNs, "a request does not wait 30 s for a parent that answers others")
	},
	"INHERIT_SLOW": func(t testing.TB) string {
		c := newCloned(t, 4, nil)
		c.parent = nil
		var read uint64
		for _, latencyNs := range []int64{900e6, 3e9} {
			read = c.start(0, nil)
			c.pass(latencyNs)
			c.m.Clone.Fetched(c.reply(Fetch{To: 1}))
			c.settle()
		}
		return unless(c.done[read].Kind == raid.DoneRead, "a slow parent counts as silent")
	},
	"INHERIT_DROP": func(t testing.TB) string {
		c := newCloned(t, 4, map[uint64]byte{0: 1})
		c.parent = nil
		write := c.start(0, filled(2)[:1024])
		c.m.Barrier(99)
		c.m.Clone.DropWaiting()
		if c.settle(); c.done[write].Kind != raid.DoneDropped || c.done[99].Kind != raid.DoneBarrier {
			return "a barrier that fences a host waits for a silent parent"
		}
		return ""
	},
	"INHERIT_EMPTY": func(t testing.TB) string {
		if c := newCloned(t, 4, map[uint64]byte{0: 1}); c.ask(c.m.Snapshots.List).Empty {
			return "a full stream could be received on top of the inherited data"
		}
		return ""
	},
	"FLATTEN_FREED": func(t testing.TB) string {
		c := newCloned(t, 4, map[uint64]byte{0: 1})
		a := c.create("a")
		c.write(0, filled(2))
		c.ask(func(t uint64) { c.m.Snapshots.Delete(t, a) })
		free := c.m.Space().Free
		if c.flatten(); c.m.Space().Free != free {
			return "a block is copied for a tree that is being freed, and the deletion may have passed it"
		}
		return ""
	},
	"BASE_VACATE": func(t testing.TB) string {
		c := newCloned(t, 4, map[uint64]byte{0: 1})
		c.cfg.Parts = []uint64{100, 200}
		c.m = New(c.cfg)
		c.create("a")
		c.m.head.next = uint64(c.m.space.parts[1].page) << 32
		c.flatten()
		c.m.Confine(1)
		var r Result
		for n := 0; !r.Empty; n++ {
			if n == 20 {
				return "the base tree stays in a part that is being vacated"
			}
			r = c.vacateStep()
		}
		maps.DeleteFunc(c.owner.disk, func(place uint64, _ []byte) bool { return place >= 100 })
		c.m = New(c.cfg)
		return c.has(0, 1)
	},
	"FLATTEN_COMMIT": func(t testing.TB) string {
		c := newCloned(t, 4, map[uint64]byte{0: 1})
		c.owner.hold = 1 // nothing commits
		c.m.Clone.Flatten(98)
		c.m.Clone.Flatten(99)
		if c.settle(); len(c.results) > 0 {
			return "a clone is reported as independent before its last step has committed"
		}
		return ""
	},
}

// TestAFirstWriteInFrames: at an MTU of 1500 a block arrives in four writes. They share one fetch,
// and after each of them the disks have the parent's data in the rest of the block.
func TestAFirstWriteInFrames(t *testing.T) {
	for _, value := range []byte{0, 9} {
		for first := range uint64(4) {
			c := newCloned(t, 4, map[uint64]byte{0: 1})
			want := filled(1)
			for i := range uint64(4) {
				at := (first + i) % 4 * 1024
				copy(want[at:], filled(value)[:1024])
				c.write(at/raid.SectorBytes, filled(value)[:1024])
				c.m = New(c.cfg)
				if got := c.read(0, 0, raid.BlockBytes); !bytes.Equal(got, want) {
					t.Fatalf("value %d, frames from %d: wrong data after frame %d", value, first, i)
				}
			}
		}
	}
	c := newCloned(t, 4, map[uint64]byte{0: 1})
	for i := range uint64(4) {
		c.m.Write(0, &raid.IO{Token: i, Offset: i * 1024, Bytes: 1024, Data: filled(2)[:1024]})
	}
	if c.settle(); len(c.done) != 4 || c.fetches != 1 {
		t.Errorf("%d of 4 frames are answered after %d fetches", len(c.done), c.fetches)
	}
}

// TestASilentParent: requests are dropped for two minutes and then fail. The clone's own blocks
// stay available, and so do inherited ones when the parent is back.
func TestASilentParent(t *testing.T) {
	c := newCloned(t, 4, map[uint64]byte{0: 1})
	c.start(1, filled(2))
	c.parent = nil
	for c.nowNs < 130e9 {
		read, own := c.start(0, nil), c.start(1, nil)
		if c.done[own].Kind != raid.DoneRead {
			t.Fatal("a block of the clone waits for the parent")
		}
		c.pass(2e9)
		want := raid.DoneDropped
		if c.nowNs > 121e9 {
			want = raid.DoneUnreadable
		}
		if got := c.done[read].Kind; got != want {
			t.Fatalf("after %d s a read ends with %d, want %d", c.nowNs/1e9, got, want)
		}
	}
	c.parent = c.reply
	if c.read(0, 0, 512)[0] != 1 || c.m.Clone.SilentNs() != 0 {
		t.Error("the parent is back, and the clone has not noticed")
	}
}

// TestALostBlockOfTheParent fails only the reads that need it, and holds up a flatten until the
// clone has overwritten it.
func TestALostBlockOfTheParent(t *testing.T) {
	c := newCloned(t, 4, map[uint64]byte{0: 1, 1: 2, 2: 3})
	c.lost[1] = true
	if kind := c.done[c.start(1, nil)].Kind; kind != raid.DoneUnreadable {
		t.Errorf("a read of the lost block ends with %d", kind)
	}
	if r := c.ask(c.m.Clone.Flatten); !errors.Is(r.Err, ErrParent) {
		t.Errorf("a flatten step ends with %v", r.Err)
	}
	c.start(1, filled(7))
	want := slices.Concat(filled(1), filled(7), filled(3), filled(0), filled(0))
	if !bytes.Equal(c.read(0, 0, len(want)), want) {
		t.Error("wrong data around the overwritten block")
	}
	c.flatten()
	if c.parent = nil; !bytes.Equal(c.read(0, 0, len(want)), want) {
		t.Error("wrong data after the flatten")
	}
}

// TestFlatteningASparseParent takes steps and space for its data, not for its size. Cancelling
// returns all of that space.
func TestFlatteningASparseParent(t *testing.T) {
	const size = 10 << 10 * gib
	data := map[uint64]byte{size - 1: 5}
	for l := range uint64(1000) {
		data[gib+l] = byte(1 + l%200)
	}
	c := newCloned(t, size, data)
	free := c.m.Space().Free
	for range 500 / fullShape.stepCopies {
		c.ask(c.m.Clone.Flatten)
	}
	if r := c.ask(c.m.Clone.CancelFlatten); r.Err != nil || !r.More || c.m.Space().Free == free {
		t.Fatalf("cancelling ends with %+v", r)
	}
	for c.m.Snapshots.Deleting() {
		c.m.Snapshots.Step(true)
		c.settle()
	}
	if got := c.m.Space().Free; got != free {
		t.Errorf("%d blocks stay allocated after a cancellation", free-got)
	}
	c.fetches = 0
	if steps, used := c.flatten(), free-c.m.Space().Free; steps > 30 || used > 1010 || c.fetches > 70 {
		t.Errorf("1001 blocks take %d steps, %d fetches and %d blocks", steps, c.fetches, used)
	}
	c.cfg.Origin, c.parent = Origin{}, nil // the head decides what is inherited
	c.m = New(c.cfg)
	for l, want := range data {
		if got := c.read(0, l*perBlock, raid.BlockBytes); !bytes.Equal(got, filled(want)) {
			t.Fatalf("block %d has %d, want %d", l, got[0], want)
		}
	}
}

// TestFindInAClone reports inherited blocks as data until the parent has said where it has none.
func TestFindInAClone(t *testing.T) {
	c := newCloned(t, gib, map[uint64]byte{5000: 1, 9000: 2})
	find := func() (found Range) {
		c.m.Find(1, Range{0, gib}, func(r Range) []byte { found = r; return []byte{0} })
		c.settle()
		return found
	}
	c.start(gib, nil)
	first, second := find(), find()
	c.start(5000, filled(0))
	if third := find(); first != (Range{0, 512}) || second != (Range{5000, 5001}) || third != (Range{9000, 9001}) {
		t.Errorf("found %v, then %v, and %v after that was zeroed", first, second, third)
	}
}

// TestReadsOfAClonePassEachOther: unaligned sequential reads share blocks, and are fetched in
// parallel.
func TestReadsOfAClonePassEachOther(t *testing.T) {
	c := newCloned(t, 100, nil)
	c.parent = nil
	for i := range uint64(5) {
		c.m.Read(&raid.IO{Token: i, Offset: i * 8704, Bytes: 8704}, 0)
	}
	if c.settle(); c.fetches != 5 {
		t.Errorf("%d of 5 reads have sent their fetch", c.fetches)
	}
}

func TestAdjacentReadsShareAFetch(t *testing.T) {
	data := map[uint64]byte{}
	for l := range uint64(2 * FetchBlocksMax) {
		data[l] = byte(l + 1)
	}
	c := newCloned(t, 100, data)
	c.parent = nil
	c.readEach(2 * FetchBlocksMax)
	c.parent = c.reply
	if c.pass(resendNs); c.fetches != 4 {
		t.Errorf("%d fetches, want 2 and their repetitions", c.fetches)
	}
	for l, want := range data {
		if got := c.done[l]; got.Kind != raid.DoneRead || !bytes.Equal(got.Data[0], filled(want)) {
			t.Errorf("block %d is read wrongly", l)
		}
	}
	if c.pass(2 * resendNs); c.fetches != 4 {
		t.Errorf("%d answered fetches are repeated", c.fetches-4)
	}
}
