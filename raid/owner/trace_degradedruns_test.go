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
		story{"BYPASS_DEGRADED", aDegradedStripeIsReadOnceAndNotCached},
		story{"BYPASS_MIX", aDecodedRunIsNoMix},
		story{"BYPASS_BAD_SOURCE", aDecodedRunAvoidsABadBlock})
}

// degradedTrace has k = 2, units of longBlocks, and 1 in block 0, whose disk A is missing.
func degradedTrace(t testing.TB, m int) (*trace, *tracedOwner) {
	tr := newTrace(t, raid.Layout{K: 2, M: m, UnitBytes: longBlocks * raid.BlockBytes})
	w := tr.serve()
	w.write(0, 1)
	tr.leaveOut(diskA, tr.v.Disks().Without(diskA))
	w = w.restart()
	w.o.SetCacheBytes(4 << 20)
	return tr, w
}

// beginTransfer begins a read that bypasses even an empty cache.
func (w *tracedOwner) beginTransfer(block, blocks int) uint64 {
	w.tr.tokens++
	w.o.Read(w.tr.now, &raid.IO{Token: w.tr.tokens, Offset: uint64(block) * raid.BlockBytes,
		Bytes: blocks * raid.BlockBytes, Background: true})
	return w.tr.tokens
}

func aDegradedStripeIsReadOnceAndNotCached(t testing.TB) {
	tr, w := degradedTrace(t, 1)
	blocks := 0
	w.mute = func(r *raid.DiskReply) bool {
		blocks += len(r.Blocks)
		return false
	}
	token := w.beginTransfer(0, longBlocks)
	w.beginTransfer(longBlocks, longBlocks)
	w.mustEndLongRead(token, 1)
	if blocks != 2*longBlocks {
		t.Fatalf("the disks read %d blocks for a stripe of %d", blocks, 2*longBlocks)
	}
	w.mustRead(0, 1)
	if blocks == 2*longBlocks {
		t.Fatal("the stripe was cached")
	}
	tr.heal()
}

// B answers before a write to its block, and the parity disk C after it.
func aDecodedRunIsNoMix(t testing.TB) {
	tr, w := degradedTrace(t, 1)
	w.held = func(r raid.DiskRequest) bool {
		read, ok := r.(*raid.ReqRead)
		return ok && read.Disk == diskC && read.Count == longBlocks
	}
	token := w.beginTransfer(0, longBlocks)
	tr.run()
	w.write(longBlocks, 2)
	w.write(2*longBlocks, 3) // tells the disks that the first write is committed
	tr.applyOn(diskC)
	w.held = nil
	w.mustEndLongRead(token, 1)
}

func aDecodedRunAvoidsABadBlock(t testing.TB) {
	_, w := degradedTrace(t, 2)
	w.mute = func(r *raid.DiskReply) bool {
		if r.Kind == raid.RepRead && r.Disk == diskC {
			r.Blocks[0] = nil
		}
		return false
	}
	w.mustEndLongRead(w.beginTransfer(0, longBlocks), 1)
}

func TestADecodedRunSurvivesASilentSource(t *testing.T) {
	tr, w := degradedTrace(t, 2)
	w.mute = func(r *raid.DiskReply) bool { return r.Kind == raid.RepRead && r.Disk == diskC }
	token := w.beginTransfer(0, longBlocks)
	tr.pass(400 * ms)
	w.mustEndLongRead(token, 1)
}

// lendJoined moves the blocks of a reply into one buffer, as a real disk's are, and spoils that
// when the owner gives it back.
func lendJoined(r *raid.DiskReply, lent *int) {
	memory := slices.Concat(r.Blocks...)
	for i := range r.Blocks {
		r.Blocks[i] = memory[i*raid.BlockBytes:][:raid.BlockBytes]
	}
	*lent++
	r.Done = func() {
		*lent--
		raid.Spoil(memory)
	}
}

// Long reads meet writes while up to m disks are missing, and the others answer in any order.
func TestDegradedLongReadsSeeEveryEarlierWrite(t *testing.T) {
	for seed := range uint64(12) {
		rng := rand.New(rand.NewPCG(seed, 0))
		layout := raid.Layout{K: 1 + int(seed%3), M: 1 + int(seed%2), UnitBytes: 4096 << (seed % 5)}
		tr := newTrace(t, layout)
		w := tr.serve()
		for _, i := range rng.Perm(layout.Width())[:layout.M] {
			tr.leaveOut(raid.DiskID(i+1), tr.v.InSync().Without(raid.DiskID(i+1)))
		}
		w.o.SetCacheBytes(4 << 20)
		lent := 0
		w.held = func(raid.DiskRequest) bool { return rng.IntN(3) == 0 }
		w.mute = func(r *raid.DiskReply) bool {
			if r.Kind == raid.RepRead {
				lendJoined(r, &lent)
			}
			return false
		}
		versions := make([]byte, tr.v.Size/raid.BlockBytes)
		firsts, oldest := map[uint64]int{}, map[uint64][]byte{}
		for i := range 200 {
			blocks := longBlocks + rng.IntN(2*longBlocks)
			first := rng.IntN(len(versions) - blocks)
			token := w.beginTransfer(first, blocks)
			firsts[token], oldest[token] = first, slices.Clone(versions[first:first+blocks])
			w.turn()
			block := (first + rng.IntN(2*blocks)) % len(versions)
			versions[block]++
			w.begin(block, versions[block])
			tr.run()
			tr.applyOn(raid.DiskID(1 + i%layout.Width()))
			if i%4 == 0 { // or the cache would answer most reads
				w.o.SetCacheBytes(0)
				w.turn()
				w.o.SetCacheBytes(4 << 20)
			}
		}
		w.held = nil
		tr.until("the replies are given back", func() bool { return lent == 0 && len(w.done) == 400 })
		for token, first := range firsts {
			data := slices.Concat(w.done[token].Data...)
			for i, least := range oldest[token] {
				block := data[i*raid.BlockBytes:][:raid.BlockBytes]
				if block[0] < least || block[0] > versions[first+i] || bytes.Count(block, block[:1]) != len(block) {
					t.Fatalf("seed %d: block %d has version %d after %d", seed, first+i, block[0], least)
				}
			}
		}
	}
}
