package owner_test

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"clade/raid"
)

func init() {
	stories = append(stories,
		story{"BYPASS", aLongReadLeavesTheCacheAlone},
		story{"BYPASS_AGAIN", aRepeatedLongReadIsCached},
		story{"BYPASS_WRITE", aWriteEndsARun},
		story{"BYPASS_PENDING", aLongReadWaitsForEarlierWrites},
		story{"BYPASS_BAD", aLongReadRebuildsABadBlock},
		story{"BYPASS_STALE", aLongReadAvoidsAStaleDisk},
		story{"BYPASS_MEMORY", aRunOutlivesItsAnswers})
}

const (
	longBlocks = 16
	hotBlocks  = 48 // three quarters of the cache
)

// fullCacheTrace has 1 in block 0, and an owner whose cache is full of other blocks.
func fullCacheTrace(t testing.TB) (*trace, *tracedOwner) {
	tr, w := writtenTrace(t)
	tr.pass(second)
	w = w.restart()
	w.readHotBlocks()
	return tr, w
}

func (w *tracedOwner) readHotBlocks() {
	for i := range hotBlocks {
		w.mustRead(500-i, 0)
	}
}

func (w *tracedOwner) beginLongRead(block int) uint64 {
	w.tr.tokens++
	w.o.Read(w.tr.now, &raid.IO{Token: w.tr.tokens, Offset: uint64(block) * raid.BlockBytes,
		Bytes: longBlocks * raid.BlockBytes})
	return w.tr.tokens
}

// mustEndLongRead expects zeros after the first block.
func (w *tracedOwner) mustEndLongRead(token uint64, first byte) {
	w.tr.run()
	want := append(bytes.Repeat([]byte{first}, raid.BlockBytes), make([]byte, (longBlocks-1)*raid.BlockBytes)...)
	if got := slices.Concat(w.done[token].Data...); !bytes.Equal(got, want) {
		w.tr.t.Fatalf("the long read returns %d bytes that begin with %.1x, want %02x", len(got), got, first)
	}
}

func aLongReadLeavesTheCacheAlone(t testing.TB) {
	_, w := fullCacheTrace(t)
	for i := range 8 {
		w.mustEndLongRead(w.beginLongRead(2*longBlocks*(i+1)), 0)
	}
	w.held = is[*raid.ReqRead]
	w.readHotBlocks()
}

func aRepeatedLongReadIsCached(t testing.TB) {
	_, w := fullCacheTrace(t)
	w.mustEndLongRead(w.beginLongRead(0), 1)
	w.mustEndLongRead(w.beginLongRead(0), 1)
	w.held = is[*raid.ReqRead]
	w.mustEndLongRead(w.beginLongRead(0), 1)
}

func aWriteEndsARun(t testing.TB) {
	tr, w := fullCacheTrace(t)
	w.mute = func(r *raid.DiskReply) bool { return r.Kind == raid.RepRead }
	w.beginLongRead(0)
	tr.run()
	w.begin(0, 2)
	w.begin(1, 0) // the whole row, which needs no old blocks
	later := w.beginLongRead(0)
	w.o.Read(tr.now, &raid.IO{Token: 1 << 40, Bytes: raid.BlockBytes})
	w.mute = func(r *raid.DiskReply) bool { return r.Kind == raid.RepRead && r.Disk != diskA }
	tr.run()
	w.mute = nil
	w.mustEndLongRead(later, 2)
	if got, _ := w.answer(1 << 40); got != 2 {
		t.Fatalf("a short read returns %d", got)
	}
}

func aLongReadWaitsForEarlierWrites(t testing.TB) {
	_, w := fullCacheTrace(t)
	w.begin(0, 2)
	w.mustEndLongRead(w.beginLongRead(0), 2)
}

func aLongReadRebuildsABadBlock(t testing.TB) {
	tr, w := fullCacheTrace(t)
	tr.applyOn(diskA)
	if !tr.disk(diskA).Spoil(0) {
		t.Fatal("the disk has no block")
	}
	w.mustEndLongRead(w.beginLongRead(0), 1)
	tr.until("the block is repaired", func() bool { return !tr.disk(diskA).Spoilt() })
}

func aLongReadAvoidsAStaleDisk(t testing.TB) {
	tr, w := writtenTrace(t)
	tr.leaveOut(diskA, raid.DiskSet{diskB, diskC})
	w.write(0, 2)
	w = w.restart()
	w.held = is[*raid.ReqFill]
	tr.restore(diskA)
	tr.pass(100 * ms)
	w.readHotBlocks()
	w.mustEndLongRead(w.beginLongRead(0), 2)
}

func aRunOutlivesItsAnswers(t testing.TB) {
	tr, w := fullCacheTrace(t)
	lent := 0
	w.mute = func(r *raid.DiskReply) bool {
		if r.Kind == raid.RepRead {
			lent++
			block := slices.Clone(r.Blocks[0])
			r.Blocks[0] = block
			r.Done = func() {
				lent--
				clear(block)
			}
		}
		return false
	}
	w.mustEndLongRead(w.beginLongRead(0), 1)
	tr.until("the replies are given back", func() bool { return lent == 0 })
}

func TestALongReadSurvivesASilentDisk(t *testing.T) {
	tr, w := fullCacheTrace(t)
	w.mute = func(r *raid.DiskReply) bool { return r.Kind == raid.RepRead && r.Disk == diskA }
	token := w.beginLongRead(0)
	tr.pass(400 * ms)
	w.mustEndLongRead(token, 1)
}

// Streams and writes meet, while the disks answer in any order. Each block holds its version.
func TestStreamsSeeEveryEarlierWrite(t *testing.T) {
	type read struct {
		first  int
		oldest []byte
	}
	for seed := range uint64(10) {
		rng := rand.New(rand.NewPCG(seed, 0))
		tr := newTrace(t, raid.Layout{K: 1 + int(seed%3), M: 1, UnitBytes: 4096 << (seed % 4)})
		w := tr.serve()
		w.o.SetCacheBytes(512 << 10)
		w.held = func(raid.DiskRequest) bool { return rng.IntN(4) != 0 }
		versions := make([]byte, tr.v.Size/raid.BlockBytes)
		reads := map[uint64]read{}
		for i := range 300 {
			first := i * longBlocks % len(versions)
			reads[w.beginLongRead(first)] = read{first, slices.Clone(versions[first : first+longBlocks])}
			w.turn()
			block := (first + rng.IntN(4*longBlocks)) % len(versions)
			versions[block]++
			w.begin(block, versions[block])
			w.tr.tokens++
			reads[w.tr.tokens] = read{block, []byte{versions[block]}}
			w.o.Read(tr.now, &raid.IO{Token: w.tr.tokens, Offset: uint64(block) * raid.BlockBytes, Bytes: 4096})
			tr.run()
		}
		w.held = nil
		tr.pass(second)
		for token, r := range reads {
			data := slices.Concat(w.done[token].Data...)
			for i, oldest := range r.oldest {
				if got := data[i*raid.BlockBytes]; got < oldest || got > versions[r.first+i] {
					t.Fatalf("seed %d: block %d has version %d after %d", seed, r.first+i, got, oldest)
				}
			}
		}
	}
}
