package store

import (
	"encoding/binary"
	"slices"

	"clade/raid"
	"clade/store/device"
)

const pageMagic = 0x4750_4C43 // "CLPG"

// pageID names the region of a shard that a page describes.
type pageID struct {
	vol    raid.VolumeID
	extent uint32
	gen    uint64
	region uint32
}

// page holds the checksums of one region.
type page struct {
	id      pageID
	chunk   uint64
	version uint64
	stamp   uint64 // the superblock's seq that the checkpoint was to have for which it was written
	rseq    raid.Seq
	written [raid.BlocksPerRegion / 8]byte
	crc     [raid.BlocksPerRegion]uint32
	lost    [raid.BlocksPerRegion / 8]byte // blocks that are bad because an earlier page was lost, and that were not written since

	bad        bool // no valid page: everything in the region is damage (S6)
	dated      bool // bad, but rseq is right
	unread     bool // bad, but a copy of it could not be read: it may be whole
	which      int  // copy that holds version
	dirty      bool
	remade     bool   // both copies are to be written, as neither was good
	writtenAt  uint64 // pageCache.written when it was last written
	prev, next *page

	// What the next version changes, for the list of recent pages.
	changed     []blockPrint
	changedNs   int64
	fromScratch bool
}

func (p *page) has(block uint32) bool { return p.written[block/8]&(1<<(block%8)) != 0 }

func (p *page) set(block uint32, crc uint32) {
	p.written[block/8] |= 1 << (block % 8)
	p.lost[block/8] &^= 1 << (block % 8)
	p.crc[block] = crc
}

// lostAt is the offset of the lost bits, behind the checksums. Older releases have zeros there.
const lostAt = 92 + 4*raid.BlocksPerRegion

func (p *page) encode(b []byte) {
	clear(b)
	le := binary.LittleEndian
	le.PutUint32(b, pageMagic)
	le.PutUint64(b[8:], p.version)
	le.PutUint64(b[16:], uint64(p.id.vol))
	le.PutUint32(b[24:], p.id.extent)
	le.PutUint64(b[28:], p.id.gen)
	le.PutUint32(b[36:], p.id.region)
	le.PutUint64(b[40:], uint64(p.rseq))
	copy(b[48:], p.written[:])
	le.PutUint64(b[80:], p.stamp)
	le.PutUint32(b[88:], raid.ChecksumOf(b[8:88]))
	for i, c := range p.crc {
		le.PutUint32(b[92+4*i:], c)
	}
	copy(b[lostAt:], p.lost[:])
	le.PutUint32(b[4:], raid.ChecksumOf(b[8:pageBytes]))
}

// decodeHeader reads the first sector of a page, which a power cut leaves either old or new; ok is false if it is invalid.
func decodeHeader(b []byte, id pageID) (p page, ok bool) {
	le := binary.LittleEndian
	if len(b) < pageBytes || le.Uint32(b) != pageMagic || le.Uint32(b[88:]) != raid.ChecksumOf(b[8:88]) {
		return p, false
	}
	p.id = pageID{raid.VolumeID(le.Uint64(b[16:])), le.Uint32(b[24:]), le.Uint64(b[28:]), le.Uint32(b[36:])}
	p.version, p.rseq, p.stamp = le.Uint64(b[8:]), raid.Seq(le.Uint64(b[40:])), le.Uint64(b[80:])
	copy(p.written[:], b[48:])
	return p, p.id == id
}

// decodePage reads a page; ok is false unless it is valid and describes id.
func decodePage(b []byte, id pageID) (p page, ok bool) {
	p, ok = decodeHeader(b, id)
	le := binary.LittleEndian
	if !ok || le.Uint32(b[4:]) != raid.ChecksumOf(b[8:pageBytes]) {
		return p, false
	}
	for i := range p.crc {
		p.crc[i] = le.Uint32(b[92+4*i:])
	}
	copy(p.lost[:], b[lostAt:])
	return p, true
}

// readPage reads a region's page from the device. Normally both copies are valid. An unfinished checkpoint may tear one, but the journal has what
// that covers: so while the journal is replayed (torn) the other copy counts. At any other time an invalid copy is damage, since the remaining one
// may be the older, which calls written blocks never written (S6).
func readPage(dev device.Device, s *super, chunk uint64, id pageID, torn bool) *page {
	b, unread := make([]byte, 2*pageBytes), false
	if device.ReadFull(dev, b, s.pageOffset(chunk, 0)) != nil {
		for which := range 2 {
			half := b[which*pageBytes : (which+1)*pageBytes]
			if device.ReadFull(dev, half, s.pageOffset(chunk, which)) != nil {
				clear(half) // a read error costs the page, not the disk
				unread = true
			}
		}
	}
	attempt := uint64(0)
	if torn {
		attempt = s.seq + 1
	}
	p := decodePages(b, chunk, id, attempt)
	p.unread = p.bad && unread
	return p
}

// decodePages is readPage for two copies in memory. attempt is the stamp of the checkpoint that may have been interrupted, 0 if none.
func decodePages(b []byte, chunk uint64, id pageID, attempt uint64) *page {
	out := &page{id: id, chunk: chunk, bad: true}
	whole := 0
	for which := range 2 {
		p, ok := decodePage(b[which*pageBytes:(which+1)*pageBytes], id)
		if !ok {
			continue
		}
		whole++
		if out.bad || p.version > out.version {
			p.chunk, p.which = chunk, which
			*out = p
		}
	}
	if whole == 1 {
		other := 1 - out.which
		out.bad = !out.coversTorn(b[other*pageBytes:(other+1)*pageBytes], attempt)
	}
	if out.bad {
		out.date(b)
	}
	return out
}

// date finds out when the region of a damaged page last changed, if the headers of both copies are valid, as either may be the newer one.
func (p *page) date(b []byte) {
	first, one := decodeHeader(b[:pageBytes], p.id)
	second, two := decodeHeader(b[pageBytes:2*pageBytes], p.id)
	if one && two {
		p.dated, p.rseq = true, max(first.rseq, second.rseq)
	}
}

// coversTorn reports whether an invalid copy b held nothing that p and the journal lack: b was being written when the checkpoint was interrupted, or
// p was, or b is the older one. A copy with an invalid header is lost, since a power cut never causes that. p does not cover b either if another
// version lay between p and the one that was being written in its place.
func (p *page) coversTorn(b []byte, attempt uint64) bool {
	if attempt == 0 {
		return false
	}
	h, ok := decodeHeader(b, p.id)
	return p.stamp == attempt || ok && (h.stamp == attempt && h.version == p.version+1 || h.version < p.version)
}

// pageCache holds pages: the dirty ones until a checkpoint, as many as the journal has changes for, and the most recently used of the others. Only
// the latter are in the list.
type pageCache struct {
	pages map[uint64]*page // by chunk
	limit int              // of pages that are not dirty
	head  page
	dirty []*page // in order of becoming dirty

	writing []*page // being written by the current checkpoint: dirty until then
	written uint64  // counts writes of pages
	dropped uint64  // the newest of these writes whose page is no longer in memory
	room    [pageBytes]byte

	overflowed bool // a page has been evicted
}

// init makes the cache ready for use, with memory for so many bytes of pages that are not dirty.
func (c *pageCache) init(bytes int) {
	c.pages, c.limit = map[uint64]*page{}, max(bytes/1400, 64)
	c.head.prev, c.head.next = &c.head, &c.head
}

func (c *pageCache) get(chunk uint64) *page {
	p := c.pages[chunk]
	if p != nil && !p.dirty && c.head.next != p {
		p.unlink()
		c.front(p)
	}
	return p
}

func (c *pageCache) front(p *page) {
	p.prev, p.next = &c.head, c.head.next
	p.prev.next, p.next.prev = p, p
}

func (p *page) unlink() { p.prev.next, p.next.prev = p.next, p.prev }

// put adds a page that is not dirty.
func (c *pageCache) put(p *page) {
	c.forget(p.chunk)
	c.pages[p.chunk] = p
	c.front(p)
	c.evict()
}

func (c *pageCache) evict() {
	for len(c.pages)-len(c.dirty)-len(c.writing) > c.limit {
		q := c.head.prev
		q.unlink()
		delete(c.pages, q.chunk)
		c.dropped = max(c.dropped, q.writtenAt)
		c.overflowed = true
	}
}

// current reports whether a read that began when c.written had the given value has the newest
// version of every page that is not in memory.
func (c *pageCache) current(written uint64) bool {
	return written >= c.dropped
}

func (c *pageCache) touch(p *page) {
	if !p.dirty {
		p.dirty = true
		p.unlink()
		c.dirty = append(c.dirty, p)
	}
}

// begin assigns all dirty pages to a checkpoint.
func (c *pageCache) begin() {
	c.writing = append(c.writing, c.dirty...)
	c.dirty = nil
}

// clean says that the first n pages of the checkpoint have been written.
func (c *pageCache) clean(n int) {
	n = min(n, len(c.writing))
	for i, p := range c.writing[:n] {
		p.dirty = false
		p.writtenAt = c.written
		c.front(p)
		c.writing[i] = nil
	}
	if c.writing = c.writing[n:]; len(c.writing) == 0 {
		c.writing = nil
	}
	c.evict()
}

// forget drops the page of a chunk that has a new use.
func (c *pageCache) forget(chunk uint64) {
	p := c.pages[chunk]
	if p == nil {
		return
	}
	delete(c.pages, chunk)
	c.dropped = max(c.dropped, p.writtenAt)
	if !p.dirty {
		p.unlink()
		return
	}
	if i := slices.Index(c.dirty, p); i >= 0 {
		c.dirty = slices.Delete(c.dirty, i, i+1)
	} else if i := slices.Index(c.writing, p); i >= 0 {
		c.writing = slices.Delete(c.writing, i, i+1)
	}
}
