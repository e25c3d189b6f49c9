package owner_test

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"clade/raid"
	"clade/raid/blockmap"
)

const (
	agedMiB    = 64
	mibBlocks  = 1 << 20 / raid.BlockBytes
	agedBlocks = agedMiB * mibBlocks
)

var (
	hostData  = bytes.Repeat([]byte{0xA5}, commandBytes)
	unwritten = make([]byte, raid.BlockBytes)
)

// agedVolume is a 2+1 volume with a block map. Only the map's blocks are kept, so it ages quickly.
// To count the disks' work, its requests also pass through an owner.
type agedVolume struct {
	t      *testing.T
	cfg    blockmap.Config
	m      *blockmap.Map
	blocks map[uint64][]byte
	rnd    *rand.Rand

	owner     *echoed // nil: requests complete immediately
	results   map[uint64]raid.Completion
	open      int // requests of the host
	snapshots []uint32
}

// newAgedVolume returns a volume that was written in order. Its capacity is in percent of its size.
func newAgedVolume(t *testing.T, thin bool, capacity uint64) *agedVolume {
	v := &agedVolume{t: t, blocks: map[uint64][]byte{}, rnd: rand.New(rand.NewPCG(1, 1)),
		cfg: blockmap.Config{Volume: 7, Parts: []uint64{agedBlocks * capacity / 100}, K: 2, UnitBlocks: 16}}
	if !thin {
		v.cfg.Home = agedBlocks
	}
	v.m, v.results = blockmap.New(v.cfg), map[uint64]raid.Completion{}
	v.overwrite(16)
	return v
}

func (v *agedVolume) execute(r *blockmap.Request) raid.Completion {
	c := raid.Completion{Token: r.IO.Token, Kind: raid.DoneBarrier}
	data := r.IO.Data
	pieces := r.IO.Pieces
	if len(pieces) == 0 {
		pieces = []raid.Piece{{Offset: r.IO.Offset, Bytes: r.IO.Bytes}}
	}
	for _, p := range pieces {
		for at := p.Offset; at < p.Offset+uint64(p.Bytes); at += raid.BlockBytes {
			block := v.blocks[at]
			if r.Kind == blockmap.Read {
				if block == nil {
					block = unwritten
				}
				c.Kind, c.Data = raid.DoneRead, append(c.Data, block)
				continue
			}
			if !bytes.HasPrefix(data, hostData[:64]) {
				v.blocks[at] = append(block[:0], data[:raid.BlockBytes]...)
			}
			c.Kind, data = raid.DoneWrite, data[raid.BlockBytes:]
		}
	}
	return c
}

func (v *agedVolume) turn() {
	fx, e := v.m.Take(0, true), v.owner
	for i := range fx.Requests {
		r := &fx.Requests[i]
		c := v.execute(r)
		v.results[c.Token] = c
		switch {
		case e == nil || r.Kind == blockmap.Barrier:
			v.m.Ended(&c)
		case r.Kind == blockmap.Write:
			e.o.Write(e.now, &r.IO)
		default:
			e.o.Read(e.now, &r.IO)
		}
	}
	for _, c := range fx.Done {
		if c.Kind != raid.DoneRead && c.Kind != raid.DoneWrite {
			v.t.Fatalf("a request ends with %d: %+v", c.Kind, v.m.Space())
		}
	}
	for _, r := range fx.Results {
		for _, s := range r.Snapshots {
			v.snapshots = append(v.snapshots, s.Gen)
		}
	}
	v.open -= len(fx.Done) + len(fx.Results)
	if e != nil {
		e.turn()
	}
}

// sent notes a request, and waits until fewer than depth are open.
func (v *agedVolume) sent(depth int) {
	for v.open++; v.open >= depth; {
		v.turn()
	}
}

func (v *agedVolume) drain() {
	for v.open > 0 {
		v.turn()
	}
}

func (v *agedVolume) write(l, blocks, depth int) {
	data := hostData[:blocks*raid.BlockBytes]
	v.m.Write(0, &raid.IO{Offset: uint64(l) * raid.BlockBytes, Bytes: len(data), Data: data})
	v.sent(depth)
}

// overwrite writes the volume in order, with 1 MiB in flight.
func (v *agedVolume) overwrite(blocks int) {
	for l := 0; l < agedBlocks; l += blocks {
		v.write(l, blocks, mibBlocks/blocks)
	}
	v.drain()
}

// scatter overwrites a tenth of the volume at random, 4 to 16 KiB at a time.
func (v *agedVolume) scatter() {
	for left := agedBlocks / 10; left > 0; {
		n := 1 + v.rnd.IntN(4)
		v.write(v.rnd.IntN(agedBlocks-n), n, 16)
		left -= n
	}
	v.drain()
}

func (v *agedVolume) snapshot() {
	v.m.Snapshots.Create(1, blockmap.Snapshot{Name: fmt.Sprint(v.rnd.Uint64())})
	v.sent(1)
}

// keep deletes all snapshots but the newest n.
func (v *agedVolume) keep(n int) {
	for len(v.snapshots) > n {
		rest := v.snapshots[1:]
		v.m.Snapshots.Delete(1, v.snapshots[0])
		v.sent(1)
		v.snapshots = rest
	}
	for v.m.Snapshots.Deleting() {
		v.m.Snapshots.Step(true)
		v.turn()
	}
}

// aged returns a volume that was overwritten three times under four rotating snapshots. These take
// up to 39 % of its size, and 12 % more are spare.
func aged(t *testing.T, thin bool) *agedVolume {
	v := newAgedVolume(t, thin, 139*112/100)
	for range 30 {
		v.snapshot()
		v.keep(4)
		v.scatter()
	}
	return v
}

// diskWork is what the disks were asked to do. A write is a run of adjacent blocks in a record.
type diskWork struct{ reads, blocksRead, writes, blocksWritten int }

// measure runs a load under a new owner.
func (v *agedVolume) measure(hardDisks bool, load func()) (w diskWork) {
	v.m, v.owner = blockmap.New(v.cfg), newEchoedOn(streamLayout, 1<<30, hardDisks)
	v.owner.ended = func(c *raid.Completion) { v.m.Ended(new(v.results[c.Token])) }
	v.owner.onRead = func(r *raid.ReqRead) {
		w.reads++
		w.blocksRead += int(r.Count)
	}
	v.owner.onPrepare = func(r *raid.ReqPrepare) {
		blocks := slices.Clone(r.Rec.Blocks)
		slices.SortFunc(blocks, func(a, b raid.Block) int { return cmp.Compare(a.No, b.No) })
		for i, b := range blocks {
			if i == 0 || b.No != blocks[i-1].No+1 {
				w.writes++
			}
		}
		w.blocksWritten += len(blocks)
	}
	load()
	v.drain()
	v.m, v.owner = blockmap.New(v.cfg), nil
	return w
}

// readsPerMiB reads all of a snapshot. order maps the blocks of a sequential pass to addresses.
func (v *agedVolume) readsPerMiB(hardDisks bool, snapshot uint32, blocks int, order func(l int) int) int {
	w := v.measure(hardDisks, func() {
		for l := 0; l < agedBlocks; l += blocks {
			v.m.Read(&raid.IO{Offset: uint64(order(l)) * raid.BlockBytes, Bytes: blocks * raid.BlockBytes}, snapshot)
			v.sent(64 / blocks)
		}
	})
	v.t.Logf("%d reads per MiB, %.1f bytes per byte", w.reads/agedMiB, float64(w.blocksRead)/agedBlocks)
	return w.reads / agedMiB
}

func inOrder(l int) int { return l }

func thinAndThick(t *testing.T, test func(t *testing.T, thin bool)) {
	t.Run("thin", func(t *testing.T) { test(t, true) })
	t.Run("thick", func(t *testing.T) { test(t, false) })
}

func TestStreamsReadAnAgedVolumeWithFewRequests(t *testing.T) {
	thinAndThick(t, func(t *testing.T, thin bool) {
		v := aged(t, thin)
		fourStreams := func(l int) int { return l/16%4*agedBlocks/4 + l/64*16 }
		swappedPieces := func(l int) int { return l ^ 64 }
		for _, c := range []struct {
			name        string
			reads, most int
		}{
			{"AoE", v.readsPerMiB(false, 0, 2, inOrder), 64},
			{"NVMe", v.readsPerMiB(false, 0, 16, inOrder), 64},
			{"four streams", v.readsPerMiB(false, 0, 16, fourStreams), 64},
			{"backup", v.readsPerMiB(false, v.snapshots[3], 16, swappedPieces), 64},
			{"hard disks, not defragmented", v.readsPerMiB(true, 0, 2, inOrder), 32},
		} {
			if c.reads > c.most {
				t.Errorf("%s: %d disk reads per MiB, want at most %d", c.name, c.reads, c.most)
			}
		}
	})
}

func TestASequentialOverwriteRepairsAnAgedVolume(t *testing.T) {
	thinAndThick(t, func(t *testing.T, thin bool) {
		v := aged(t, thin)
		v.keep(0)
		w := v.measure(false, func() { v.overwrite(2) })
		t.Logf("%+v", w)
		if ios := (w.reads + w.writes) / agedMiB; ios > 100 {
			t.Errorf("%d I/Os per MiB", ios)
		}
		if reads := v.readsPerMiB(false, 0, 16, inOrder); reads > 8 {
			t.Errorf("afterwards, a MiB takes %d reads", reads)
		}
	})
}

func TestAStreamAfterASnapshotWritesWholeRows(t *testing.T) {
	thinAndThick(t, func(t *testing.T, thin bool) {
		v := newAgedVolume(t, thin, 250)
		v.snapshot()
		v.scatter()
		w := v.measure(false, func() { v.overwrite(2) })
		t.Logf("%+v", w)
		if w.blocksWritten > agedBlocks*17/10 || w.reads+w.writes > 32*agedMiB {
			t.Errorf("the disks' work for %d blocks: %+v", agedBlocks, w)
		}
		if reads := v.readsPerMiB(false, 0, 2, inOrder); reads > 4 {
			t.Errorf("afterwards, a MiB takes %d reads", reads)
		}
	})
}

func TestASequentialOverwriteUnderSnapshots(t *testing.T) {
	v := aged(t, true)
	v.cfg.Parts = append(v.cfg.Parts, 3*agedBlocks) // the pool has to grow for this
	w := v.measure(false, func() { v.overwrite(16) })
	t.Logf("%+v", w)
	if ios := (w.reads + w.writes) / agedMiB; ios > 100 {
		t.Errorf("%d I/Os per MiB", ios)
	}
}

// The pool cannot grow, so the stream gets only the space that expired snapshots have left. It
// fills most of these holes, and reads the rest of their rows for the parity.
func TestASequentialOverwriteIntoScatteredSpace(t *testing.T) {
	const mib = agedMiB / 8
	v := aged(t, true)
	w := v.measure(false, func() {
		for l := 0; l < mib*mibBlocks; l += 16 {
			v.write(l, 16, 16)
		}
	})
	t.Logf("%+v", w)
	if ios := (w.reads + w.writes) / mib; ios > 128 {
		t.Errorf("%d I/Os per MiB", ios)
	}
}

// The disks write each of these blocks twice: to the journal, and in place.
func TestRandomWritesToAnAgedVolume(t *testing.T) {
	v := aged(t, true)
	v.snapshot()
	v.keep(4)
	w := v.measure(false, v.scatter)
	if perByte := 2 * float64(w.blocksWritten) / (agedBlocks / 10); perByte > 5.6 {
		t.Errorf("%.1f bytes are written per byte: %+v", perByte, w)
	}
}

func TestAStreamOverwritesAThinVolumeInWholeStripes(t *testing.T) {
	v := newAgedVolume(t, true, 200)
	w := v.measure(false, func() {
		for l := range agedBlocks / 4 {
			v.write(l, 1, 75)
		}
	})
	if w.reads > 32 {
		t.Errorf("%d reads of old blocks and of the map", w.reads)
	}
}
