package store

import (
	"encoding/binary"
	"math/bits"
)

// A region that was never written has no checksums on the device: the checkpoint says so, with a
// bit for each chunk. So shards of any size are created and wiped instantly, and their first write
// makes the page. Disks of format 2 have no such bits, and write a page for each region of a new
// shard (shardinit.go).

// chunkSet is a set of chunks of the disk. nil is the empty set, which cannot change.
type chunkSet []uint64

func newChunkSet(chunks uint64) chunkSet { return make(chunkSet, (chunks+63)/64) }

func (s chunkSet) has(chunk uint64) bool {
	return chunk/64 < uint64(len(s)) && s[chunk/64]&(1<<(chunk%64)) != 0
}

func (s chunkSet) add(chunk uint64) { s[chunk/64] |= 1 << (chunk % 64) }

func (s chunkSet) remove(chunk uint64) { s[chunk/64] &^= 1 << (chunk % 64) }

// keep removes the chunks that are not in other.
func (s chunkSet) keep(other chunkSet) {
	for i := range s {
		s[i] &= other[i]
	}
}

// words iterates over the words that hold the chunks of a run: the index of each, and the run's
// bits in it.
func (r run) words(yield func(i, mask uint64) bool) {
	for at, end := r.at, r.at+r.n; at < end; {
		n := min(64-at%64, end-at)
		if !yield(at/64, ^uint64(0)>>(64-n)<<(at%64)) {
			return
		}
		at += n
	}
}

// count returns how many chunks of a run are in the set.
func (s chunkSet) count(r run) (n uint64) {
	if s == nil {
		return 0
	}
	for i, mask := range r.words {
		n += uint64(bits.OnesCount64(s[i] & mask))
	}
	return n
}

// next returns the first chunk in [from, end) that is in the set, or not in it; end if there is
// none.
func (s chunkSet) next(from, end uint64, in bool) uint64 {
	for i, mask := range (run{from, end - from}).words {
		w := s[i]
		if !in {
			w = ^w
		}
		if w&mask != 0 {
			return i*64 + uint64(bits.TrailingZeros64(w&mask))
		}
	}
	return end
}

// How a set is encoded: as runs, which are uvarints, alternating between the chunks that are not in
// the set and those that are; or as its bits, if that is shorter.
const (
	chunkRuns byte = iota
	chunkBits
)

// chunkSetBytes is the maximum size in an image of a set with that many chunks.
func chunkSetBytes(chunks uint64) uint64 { return 5 + (chunks+63)/64*8 }

// encode appends the length of the encoded set, and the set.
func (s chunkSet) encode(b []byte) []byte {
	le, at := binary.LittleEndian, len(b)
	b = append(le.AppendUint32(b, 0), chunkRuns)
	end := uint64(len(s)) * 64
	for from, in := uint64(0), true; from < end; in = !in {
		to := s.next(from, end, in)
		b, from = binary.AppendUvarint(b, to-from), to
		if len(b)-at > 5+8*len(s) {
			b = append(b[:at+4], chunkBits)
			for _, w := range s {
				b = le.AppendUint64(b, w)
			}
			break
		}
	}
	le.PutUint32(b[at:], uint32(len(b)-at-4))
	return b
}

// decodeChunkSet reads an encoded set without its length; ok is false if it is not a set with that
// many chunks.
func decodeChunkSet(b []byte, chunks uint64) (s chunkSet, ok bool) {
	s = newChunkSet(chunks)
	if len(b) == 0 || (b[0] == chunkBits && len(b) != 1+8*len(s)) || b[0] > chunkBits {
		return nil, false
	}
	if b[0] == chunkBits {
		for i := range s {
			s[i] = binary.LittleEndian.Uint64(b[1+8*i:])
		}
		return s, true
	}
	at, end := uint64(0), uint64(len(s))*64
	for in, rest := false, b[1:]; len(rest) > 0; in = !in {
		n, used := binary.Uvarint(rest)
		if used <= 0 || n > end-at {
			return nil, false
		}
		if in {
			s.addRun(run{at, n})
		}
		at, rest = at+n, rest[used:]
	}
	return s, at == end
}

// addRun adds neighbouring chunks.
func (s chunkSet) addRun(r run) {
	for i, mask := range r.words {
		s[i] |= mask
	}
}
