package mapped

import (
	"bytes"
	"math/rand/v2"
	"runtime"
	"testing"

	"clade/cluster/core/wire"
	"clade/raid"
	"clade/raid/blockmap"
)

// twoClones have a parent on another node, and a cache for the given number of blocks.
func twoClones(t *testing.T, blocks int) (parent, a, b *served) {
	parent = newVolumeWithA(t)
	a, b = parent.clone("a"), parent.clone("a")
	parent.Stop()
	parent.Conf.Data.Owner = 2
	a.rig.node.SetOriginCacheBytes(blocks * (raid.BlockBytes + indexBytes + replyBytes))
	return parent, a, b
}

// answerFetches answers the fetches of data with blocks of one value, and counts them.
func (r *rig) answerFetches(value byte) (n int) {
	for _, out := range r.fetches {
		if f := out.Msg.Fetch; f.To > f.From {
			data := bytes.Repeat([]byte{value}, int(f.To-f.From)*raid.BlockBytes)
			r.node.MapOf(f.Clone).Origin.Fetched(&wire.Fetched{Fetch: *f, Data: data})
			n++
		}
	}
	r.fetches = nil
	return n
}

func (v *served) startRead(block int, background bool) uint64 {
	io := &raid.IO{Token: v.nextID(), Offset: uint64(block) * raid.BlockBytes, Bytes: raid.BlockBytes,
		Background: background}
	v.Map.Blocks.Read(io, 0)
	v.Pump()
	return io.Token
}

// inherit reads a block, which the parent would send with a value. It returns what the host gets,
// and whether that needed a fetch.
func (v *served) inherit(block int, value byte, background bool) (got byte, fetched bool) {
	token := v.startRead(block, background)
	v.run(5 * turnNs)
	fetched = v.answerFetches(value) > 0
	return v.await(token).Data[0][0], fetched
}

func (v *served) expectFetch(block int, want bool) {
	v.t.Helper()
	got, fetched := v.inherit(block, byte(1+block), false)
	expect(v.t, "the data", got, byte(1+block))
	expect(v.t, "fetched", fetched, want)
}

func TestClonesShareOneFetch(t *testing.T) {
	_, a, b := twoClones(t, 0)
	first, second := a.startRead(0, false), b.startRead(0, false)
	a.run(5 * turnNs)
	expect(t, "fetches", a.answerFetches(7), 1)
	expect(t, "the first clone's data", a.await(first).Data[0][0], 7)
	expect(t, "the second one's", b.await(second).Data[0][0], 7)
}

func TestTheCacheKeepsWhatHostsUse(t *testing.T) {
	_, a, b := twoClones(t, 3)
	a.expectFetch(0, true)
	for block := 1; block < 8; block++ {
		b.expectFetch(0, false)
		a.expectFetch(block, true)
	}
	b.expectFetch(7, true) // the full cache has rejected it once
	for block := 10; block < 20; block++ {
		a.inherit(block, 1, true)
	}
	b.expectFetch(7, false)
	b.write(7, 1, 9)
	b.expectBlock(7, 9)
	a.expectFetch(7, false)
}

func TestBlocksThatAreReadOnceDisplaceNothing(t *testing.T) {
	_, a, b := twoClones(t, 3)
	for block := range 20 {
		a.expectFetch(block, true)
	}
	b.expectFetch(1, false)
	b.expectFetch(2, false)
}

// The heap is the judge, because the cache's own accounting may overlook a part.
func TestTheOriginCacheStaysWithinItsLimit(t *testing.T) {
	const limit = 2 << 20
	liveBytes := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	for _, blocks := range []uint64{1, 3, blockmap.FetchBlocksMax} {
		for _, dataBytes := range []uint64{0, blocks * raid.BlockBytes} {
			_, a, _ := twoClones(t, 0)
			node, before, random := a.rig.node, liveBytes(), rand.New(rand.NewPCG(1, 2))
			node.SetOriginCacheBytes(limit)
			places := 3 * limit / (dataBytes + blocks*indexBytes)
			for range 4 * places {
				from := random.Uint64N(places) * blocks
				f := wire.Fetch{From: from, To: from + blocks}
				if node.origins.block(originID{}, from, false) == nil && !node.origins.join(0, originID{}, &f) {
					node.origins.arrive(originID{}, &wire.Fetched{Fetch: f, Data: zeroPiece[:dataBytes]})
				}
			}
			if used := liveBytes() - before; used > limit || used < limit/4 {
				t.Errorf("replies of %d blocks and %d bytes use %d bytes of %d", blocks, dataBytes, used, limit)
			}
			runtime.KeepAlive(node)
		}
	}
}

func TestARewindOfTheParentEmptiesTheCache(t *testing.T) {
	parent, a, b := twoClones(t, 3)
	a.expectFetch(0, true)
	parent.Conf.Data.Rewinds++
	got, _ := b.inherit(0, 5, false)
	expect(t, "the data after the rewind", got, 5)
}
