package blockmap

import (
	"encoding/binary"
	"slices"

	"clade/raid"
)

// block is a cached map block, as the last change left it. Changes are handed to the owner
// immediately, and a read from the owner sees all earlier writes, so the cache may evict any block
// at any time.
type block struct {
	place uint64
	data  []byte
	used  bool   // since the last eviction scan
	mark  uint64 // the last change that it is a part of

	moves *moveRecord // of its map; nil: there is none
}

// entry returns an entry, redirected to the new location if its block is being moved.
func (b *block) entry(i uint64) entry {
	if b.moves == nil || b.moves.redirects == nil {
		return b.stored(i)
	}
	return b.moves.apply(b.stored(i))
}

// stored returns an entry as it is on disk. Only moves may use it.
func (b *block) stored(i uint64) entry {
	e := entry(b.raw(i))
	if (e | sealBit).lost() {
		return e | sealBit
	}
	return e &^ sealBit
}

// setEntry overwrites the entry's bit of the seal too: see Map.store.
func (b *block) setEntry(i uint64, e entry) { binary.LittleEndian.PutUint64(b.data[8*i:], uint64(e)) }

func (b *block) bit(i uint64) bool { return b.data[i/8]>>(i%8)&1 != 0 }
func (b *block) flip(i uint64)     { b.data[i/8] ^= 1 << (i % 8) }

type cache struct {
	limit int
	known map[uint64]*block
	ring  []*block
	hand  int
	free  [][]byte

	moves  *moveRecord
	pinned map[uint64]bool // blocks that stay, in addition to the limit: see loader.pin
}

// CacheBytesFor returns the cache size beyond which a map gains little: enough for the whole tree
// of a volume of this size, and for the tree of one snapshot.
func CacheBytesFor(sizeBytes uint64) uint64 {
	return 2*sizeBytes>>fullShape.fanBits + cacheMin*raid.BlockBytes
}

func newCache(limit int) cache {
	return cache{limit: limit, known: map[uint64]*block{}, pinned: map[uint64]bool{}}
}

// get returns the block at a place, or nil.
func (c *cache) get(place uint64) *block {
	b := c.known[place]
	if b != nil {
		b.used = true
	}
	return b
}

// put returns the cache block for a place, initialized with from, or with zeros.
func (c *cache) put(place uint64, from []byte) *block {
	b := c.known[place]
	if b == nil {
		b = &block{place: place, moves: c.moves}
		if n := len(c.free); n > 0 {
			b.data, c.free = c.free[n-1], c.free[:n-1]
		} else {
			b.data = make([]byte, raid.BlockBytes)
		}
		c.known[place] = b
		c.ring = append(c.ring, b)
	}
	b.used = true
	clear(b.data[copy(b.data, from):])
	return b
}

// trim evicts blocks that were not used recently, down to the limit. No block that get has returned
// may be in use.
func (c *cache) trim() {
	for len(c.ring) > c.limit+len(c.pinned) {
		if c.hand >= len(c.ring) {
			c.hand = 0
		}
		b := c.ring[c.hand]
		if b.used || c.pinned[b.place] {
			b.used = false
			c.hand++
			continue
		}
		last := len(c.ring) - 1
		c.ring[c.hand], c.ring[last] = c.ring[last], nil
		c.ring = c.ring[:last]
		delete(c.known, b.place)
		c.recycle(b)
	}
}

// evict removes one block, so that it is read again.
func (c *cache) evict(place uint64) {
	c.ring = slices.DeleteFunc(c.ring, func(b *block) bool { return b.place == place })
	delete(c.known, place)
}

// recycle keeps a few buffers for reuse. The others are garbage, so a cache that shrinks returns
// its memory.
func (c *cache) recycle(b *block) {
	if len(c.free) < cacheMin {
		c.free = append(c.free, b.data)
	}
}

func (c *cache) clear() {
	for _, b := range c.ring {
		c.recycle(b)
	}
	clear(c.ring)
	clear(c.known)
	c.ring, c.hand = c.ring[:0], 0
}
