package owner_test

import (
	"math/rand/v2"
	"testing"

	. "clade/raid"
)

// asked counts what disks are asked to read.
func (e *echoed) asked(depth, reads int, offset func() uint64) (requests, blocks int) {
	e.onRead = func(r *ReqRead) { requests, blocks = requests+1, blocks+int(r.Count) }
	e.keep(depth, e.done+reads, func(token uint64) {
		e.o.Read(e.now, &IO{Token: token, Offset: offset(), Bytes: 2 * BlockBytes})
	})
	e.onRead = nil
	return requests, blocks
}

// What is read in order comes from the disks in long stretches, once; what is read at random comes alone.
func TestReadAhead(t *testing.T) {
	for _, l := range []Layout{{K: 1, M: 0, UnitBytes: 65536}, {K: 2, M: 1, UnitBytes: 65536}, {K: 4, M: 2, UnitBytes: 4096}} {
		const size, reads = 1 << 30, 4096
		e := newEchoed(l, size)
		next := uint64(0)
		inOrder := func() uint64 { next += 2 * BlockBytes; return next - 2*BlockBytes }
		requests, blocks := e.asked(64, reads, inOrder)
		if requests > reads/16 || blocks > 2*reads+1024 {
			t.Errorf("%+v: %d reads of 2 blocks in order take %d requests for %d blocks", l, reads, requests, blocks)
		}
		next = 0
		if _, blocks := e.asked(64, reads/2, inOrder); blocks > 1024 { // those that go on from the first time
			t.Errorf("%+v: what was read takes %d blocks the second time", l, blocks)
		}
		rng := rand.New(rand.NewPCG(1, 1))
		const far = size / 2
		_, blocks = e.asked(64, reads, func() uint64 { return far + rng.Uint64N(far/BlockBytes/2)*2*BlockBytes })
		if blocks > 2*reads {
			t.Errorf("%+v: %d reads of 2 blocks at random places take %d blocks", l, reads, blocks)
		}
	}
}

func TestAStreamLargerThanTheCacheEvictsNoOtherData(t *testing.T) {
	const cache, read = 8 << 20, 2 * BlockBytes
	e := newEchoed(Layout{K: 2, M: 1, UnitBytes: 65536}, 1<<30)
	e.o.SetCacheBytes(cache)
	hot := func() (blocks int) { // half of the cache, not in order
		next := uint64(0)
		_, blocks = e.asked(8, cache/2/read, func() uint64 { next += 4 * read; return 512<<20 + next })
		return blocks
	}
	hot()
	const reads = 4 * cache / read
	next := uint64(0)
	if _, blocks := e.asked(8, reads, func() uint64 { next += read; return next - read }); blocks > 2*reads+256 {
		t.Errorf("the stream reads %d blocks from the disks for %d", blocks, 2*reads)
	}
	if blocks := hot(); blocks > 16 { // asked starts a few reads more than it awaits
		t.Errorf("%d blocks were evicted", blocks)
	}
}
