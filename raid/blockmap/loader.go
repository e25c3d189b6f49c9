package blockmap

import (
	"slices"

	"clade/raid"
)

// loader reads the blocks that the map needs for itself, and knows which of them are being read or
// are unreadable. It never blocks: an attempt that lacks a block is repeated after the read.
type loader struct {
	cfg    *Config
	cache  *cache
	source blockSource
	loaded func(place uint64, data []byte) // is told of every block that was read

	loading map[uint64]bool
	lost    map[uint64]bool // blocks that could not be read
	lack    uint64          // the block that the last attempt was missing, +1

	headLost bool // the last attempt to read the head has failed
}

// blockSource carries out the reads of a loader.
type blockSource interface {
	// readBlocks starts a read of n blocks.
	readBlocks(place, n uint64, done func(raid.DoneKind, [][]byte))
	// refuse ends the requests that wait for a block whose read was dropped.
	refuse(place uint64)
}

// forget discards the state of all reads.
func (l *loader) forget() {
	clear(l.loading)
	clear(l.lost)
}

// block returns a map block. If the block is not cached, block starts a read, sets l.lack and
// returns nil.
func (l *loader) block(place uint64) *block {
	if b := l.cache.get(place); b != nil {
		return b
	}
	l.load(place, 1, l.cached(place), nil)
	return nil
}

// cached returns a callback that caches a block that was read, unless it is already cached.
func (l *loader) cached(place uint64) func(uint64, []byte) {
	return func(_ uint64, data []byte) {
		if l.cache.known[place] == nil {
			l.cache.put(place, data)
		}
	}
}

// load reads n blocks and passes each to take. If the read fails or is dropped, load calls fail,
// which may be nil.
func (l *loader) load(place, n uint64, take func(i uint64, data []byte), fail func(raid.DoneKind)) {
	l.lack = place + 1
	if l.loading[place] || l.lost[place] {
		return
	}
	l.loading[place] = true
	l.source.readBlocks(place, n, func(kind raid.DoneKind, data [][]byte) {
		delete(l.loading, place)
		switch kind {
		case raid.DoneRead:
			for i, b := range data {
				take(uint64(i), b)
				l.loaded(place+uint64(i), b)
			}
			return
		case raid.DoneUnreadable:
			l.lost[place] = true
		default:
			l.source.refuse(place)
		}
		if fail != nil {
			fail(kind)
		}
	})
}

// awaits reports whether a block (+1) is being read. If so, the current attempt waits for it.
func (l *loader) awaits(need uint64) bool {
	if need == 0 || !l.loading[need-1] {
		return false
	}
	l.lack = need
	return true
}

// unreadable reports whether the block that the last attempt was missing could not be read. One
// failed read ends all requests that wait for the block: hosts resend faster than a read each would
// take.
func (l *loader) unreadable() bool { return l.lack != 0 && l.lost[l.lack-1] }

// pin returns map or bitmap blocks, and keeps them cached until the sweep's next attempt. A path
// through all trees may be larger than the cache. The error is errWait or ErrLost.
func (l *loader) pin(places []uint64) (blocks []*block, err error) {
	missing := 0
	for _, place := range places {
		l.cache.pinned[place] = true
		switch b := l.cache.get(place); {
		case b != nil:
			blocks = append(blocks, b)
		case l.lost[place] || !l.cfg.contains(place):
			return nil, ErrLost
		case missing < sweepLoads:
			missing++
			l.block(place)
		}
	}
	if missing > 0 {
		return nil, errWait
	}
	return blocks, nil
}

// doesWithout reports whether a block that a write would like to read is unreadable. The write
// remembers that, or it would read two such blocks alternately and forever.
func (l *loader) doesWithout(o *op, place uint64) bool {
	if slices.Contains(o.write.unreadable, place) {
		return true
	}
	if l.lost[place] {
		o.write.unreadable = append(o.write.unreadable, place)
	}
	return l.lost[place]
}
