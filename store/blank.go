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

// next returns the first chunk from `from` on that is in the set, or not in it; beyond the last one
// if there is none.
func (s chunkSet) next(from uint64, in bool) uint64 {
	for i := from / 64; i < uint64(len(s)); i++ {
		w := s[i]
		if !in {
			w = ^w
		}
		if i == from/64 {
			w &= ^uint64(0) << (from % 64)
		}
		if w != 0 {
			return i*64 + uint64(bits.TrailingZeros64(w))
		}
	}
	return uint64(len(s)) * 64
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
		to := s.next(from, in)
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
	if len(b) == 0 || b[0] == chunkBits && len(b) != 1+8*len(s) || b[0] > chunkBits {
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
	for ; r.n > 0 && r.at%64 != 0; r.at, r.n = r.at+1, r.n-1 {
		s.add(r.at)
	}
	for ; r.n >= 64; r.at, r.n = r.at+64, r.n-64 {
		s[r.at/64] = ^uint64(0)
	}
	for ; r.n > 0; r.at, r.n = r.at+1, r.n-1 {
		s.add(r.at)
	}
}
