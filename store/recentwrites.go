package store

import (
	"encoding/binary"
	"slices"

	"github.com/zeebo/xxh3"

	"clade/raid"
)

// A drive that ignores flushes may keep a checkpoint, and lose pages and blocks that the checkpoint
// covers. The journal no longer has those. So each checkpoint lists the pages that were written in
// the seconds before it, and Open verifies them (verifyrecent.go). An entry of the list:
//
//	chunk, version, rseq: uvarints   flags u8   number of runs: uvarint
//	for each run of changed blocks: first u8, count-1 u8, a fingerprint u32 for each block

// cacheNs is how long a drive may keep a write in its cache: 5 s, and a margin for the disk's
// clock, which stands still during a call.
const cacheNs = 6_000_000_000

// repairNs is how long the list keeps the regions whose bad blocks await their repair. The power
// may fail again before enough nodes have started, and only the list leads Open to those blocks.
const repairNs = 600_000_000_000

// The flags of an entry.
const (
	pageFromScratch = 1 << iota // the page does not build on an earlier version
	pageDataRecent              // its blocks were written less than cacheNs before the page
)

// segmentBytes is the granularity with which the list forgets entries.
const segmentBytes = 4096

// keptPrintsMax bounds the memory that a clean page keeps for its next changes.
const keptPrintsMax = 16

// recentPages is the list of recently written pages, in encoded form, oldest first.
type recentPages struct {
	encoded  []byte
	segments []recentSegment
}

// recentSegment is a part of the list that expires as a whole.
type recentSegment struct {
	bytes int
	atNs  int64 // of its newest entry; 0: during Open, when the disk has no clock yet
}

// pageChange is a decoded entry: what one version of a page has changed.
type pageChange struct {
	chunk, version uint64
	rseq           raid.Seq
	flags          byte
	blocks         []blockPrint
}

// blockPrint identifies the contents that were written to a block of a region.
type blockPrint struct{ block, fingerprint uint32 }

// blockBits is a set of the blocks of one region.
type blockBits [raid.BlocksPerRegion / 8]byte

func (s *blockBits) has(block uint32) bool { return s[block/8]&(1<<(block%8)) != 0 }
func (s *blockBits) add(block uint32)      { s[block/8] |= 1 << (block % 8) }
func (s *blockBits) remove(block uint32)   { s[block/8] &^= 1 << (block % 8) }

// runs iterates over the runs of adjacent blocks in the set.
func (s *blockBits) runs(yield func(first, count uint32) bool) {
	for block := uint32(0); block < raid.BlocksPerRegion; block++ {
		if s[block/8] == 0 {
			block |= 7
			continue
		}
		first := block
		for block < raid.BlocksPerRegion && s.has(block) {
			block++
		}
		if block > first && !yield(first, block-first) {
			return
		}
	}
}

// spans is like runs, but includes the gaps that are cheaper to read than to skip.
func (s *blockBits) spans(yield func(first, count uint32) bool) {
	var from, to uint32
	for first, count := range s.runs {
		if to > 0 && first-to > blocksPerRequest && !yield(from, to-from) {
			return
		}
		if to == 0 || first-to > blocksPerRequest {
			from = first
		}
		to = first + count
	}
	if to > 0 {
		yield(from, to-from)
	}
}

// fingerprint combines a block's checksum with its last bytes. All versions of a block that ends
// with its own CRC32C, as those of ext4's directories do, have the same checksum.
func fingerprint(data []byte, sum uint32) uint32 {
	return uint32(xxh3.HashSeed(data[raid.BlockBytes-16:], uint64(sum)))
}

// store sets the checksum of a block that is in place, and remembers the change for the list. A
// block that awaits its repair gets a wrong fingerprint, so that the next Open reports it again.
func (c *checksums) store(p *page, block, sum uint32, data []byte) {
	p.set(block, sum)
	listed := blockPrint{block, fingerprint(data, sum)}
	if c.isBad(p.id, block) {
		listed.fingerprint = ^listed.fingerprint
	}
	p.changed = append(p.changed, listed)
}

// add lists a page whose next version is about to be written.
func (l *recentPages) add(p *page, nowNs int64) {
	flags, runs := byte(0), uint64(0)
	if p.fromScratch {
		flags |= pageFromScratch
	}
	if nowNs-p.changedNs <= cacheNs {
		flags |= pageDataRecent
	}
	var changed blockBits
	var prints [raid.BlocksPerRegion]uint32
	for _, c := range p.changed {
		changed.add(c.block)
		prints[c.block] = c.fingerprint
	}
	for range changed.runs {
		runs++
	}
	b := binary.AppendUvarint(l.encoded, p.chunk)
	b = binary.AppendUvarint(b, p.version+1)
	b = binary.AppendUvarint(b, uint64(p.rseq))
	b = binary.AppendUvarint(append(b, flags), runs)
	for first, count := range changed.runs {
		b = append(b, byte(first), byte(count-1))
		for _, v := range prints[first : first+count] {
			b = binary.LittleEndian.AppendUint32(b, v)
		}
	}
	l.extend(b, nowNs)
	p.changed, p.fromScratch = p.changed[:0], false
	if cap(p.changed) > keptPrintsMax {
		p.changed = nil
	}
}

// extend takes the list after one entry was appended.
func (l *recentPages) extend(encoded []byte, nowNs int64) {
	n := len(l.segments)
	if n == 0 || l.segments[n-1].bytes >= segmentBytes || l.segments[n-1].atNs != nowNs {
		l.segments = append(l.segments, recentSegment{atNs: nowNs})
	}
	l.segments[len(l.segments)-1].bytes += len(encoded) - len(l.encoded)
	l.encoded = encoded
}

// adopt continues the list of the previous life. If only the process has ended, those writes may
// still be in the drive's cache.
func (l *recentPages) adopt(encoded []byte) {
	for r := (view{b: encoded}); len(r.b) > 0; {
		rest := r.b
		if r.pageChange(); r.bad {
			return
		}
		l.extend(append(l.encoded, rest[:len(rest)-len(r.b)]...), 0)
	}
}

// started dates the entries that were made before the disk had a clock.
func (l *recentPages) started(nowNs int64) {
	for i := range l.segments {
		l.segments[i].atNs = nowNs
	}
}

// listForCheckpoint returns the list, within a limit in bytes.
func (c *checksums) listForCheckpoint(limit int) []byte {
	c.recent.expire(c.nowNs-repairNs, nil)
	c.recent.expire(c.nowNs-cacheNs, c.badChunks())
	return c.recent.newest(limit)
}

// expire forgets the entries from before a time, except those of some chunks.
func (l *recentPages) expire(oldestNs int64, except map[uint64]bool) {
	kept, passed := 0, 0 // bytes
	for i := 0; i < len(l.segments) && l.segments[i].atNs < oldestNs; i++ {
		s := &l.segments[i]
		r := view{b: l.encoded[passed : passed+s.bytes]}
		passed, s.bytes = passed+s.bytes, 0
		for len(except) > 0 && len(r.b) > 0 && !r.bad {
			if rest := r.b; except[r.pageChange().chunk] {
				s.bytes += copy(l.encoded[kept+s.bytes:], rest[:len(rest)-len(r.b)])
			}
		}
		kept += s.bytes
	}
	l.encoded = slices.Delete(l.encoded, kept, passed)
	l.segments = slices.DeleteFunc(l.segments, func(s recentSegment) bool { return s.bytes == 0 })
}

// newest forgets the oldest entries beyond a limit in bytes, and returns the rest.
func (l *recentPages) newest(limit int) []byte {
	segments, bytes := 0, 0
	for ; segments < len(l.segments) && len(l.encoded)-bytes > limit; segments++ {
		bytes += l.segments[segments].bytes
	}
	l.segments = slices.Delete(l.segments, 0, segments)
	l.encoded = slices.Delete(l.encoded, 0, bytes)
	return l.encoded
}

// byChunk decodes the list. A chunk's changes begin with the last page that was made from scratch.
func (l *recentPages) byChunk() map[uint64][]pageChange {
	out := map[uint64][]pageChange{}
	for r := (view{b: l.encoded}); len(r.b) > 0 && !r.bad; {
		c := r.pageChange()
		if c.flags&pageFromScratch != 0 {
			delete(out, c.chunk)
		}
		out[c.chunk] = append(out[c.chunk], c)
	}
	return out
}

func (r *view) pageChange() pageChange {
	c := pageChange{chunk: r.uvarint(), version: r.uvarint(), rseq: raid.Seq(r.uvarint()), flags: r.u8()}
	for range min(r.uvarint(), raid.BlocksPerRegion) {
		first, count := uint32(r.u8()), uint32(r.u8())+1
		r.bad = r.bad || first+count > raid.BlocksPerRegion
		for i := uint32(0); i < count && !r.bad; i++ {
			c.blocks = append(c.blocks, blockPrint{first + i, r.u32()})
		}
	}
	return c
}

func (r *view) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	r.bad = r.bad || n <= 0
	r.take(n)
	return v
}
