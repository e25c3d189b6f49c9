package store

import (
	"cmp"
	"slices"
	"sync/atomic"

	"clade/store/device"
)

// pageLoads are the checksum pages that a job of write-back reads. Otherwise the holder of the disk
// would read them at the job's end, while all requests wait.
type pageLoads struct {
	list    []pageLoad
	written uint64 // pageCache.written when the job began
	fetched int    // pages that were not in the kernel's cache either
}

type pageLoad struct {
	off   int64
	chunk uint64
	id    pageID
	page  *page // nil: it was not read
}

// missing returns the pages of a job's blocks that are not in memory.
func (c *checksums) missing(a *applying) pageLoads {
	var list []pageLoad
	for _, puts := range [...][]put{a.puts, a.inPlace, a.dead} {
		for i := range puts {
			q := &puts[i]
			if (i > 0 && q.chunk == puts[i-1].chunk) || c.blank.has(q.chunk) || c.cached(q.chunk, q.id) != nil {
				continue
			}
			_, failedBefore := c.unread[q.chunk]
			if !failedBefore && !slices.ContainsFunc(a.moves, func(m move) bool { return m.to == q.chunk }) {
				list = append(list, pageLoad{off: c.super.pageOffset(q.chunk, 0), chunk: q.chunk, id: q.id})
			}
		}
	}
	slices.SortFunc(list, func(a, b pageLoad) int { return cmp.Compare(a.off, b.off) })
	return pageLoads{list: slices.Compact(list), written: c.written}
}

// read reads the pages until the first error. Any goroutine may call it.
func (l *pageLoads) read(dev device.Device, steps *atomic.Int64) {
	if len(l.list) == 0 {
		return
	}
	loan := Lend(2 * pageBytes)
	defer loan.Done()
	for some := range slices.Chunk(l.list, hardDiskDepth) {
		for i := range some {
			if x := &some[i]; device.ReadCached(dev, loan.Bytes, x.off) {
				x.page = decodePages(loan.Bytes, x.chunk, x.id, 0)
			} else {
				device.Prefetch(dev, x.off, 2*pageBytes)
				l.fetched++
			}
		}
		for i := range some {
			if x := &some[i]; x.page == nil {
				if device.ReadFull(dev, loan.Bytes, x.off) != nil {
					return
				}
				x.page = decodePages(loan.Bytes, x.chunk, x.id, 0)
			}
			steps.Add(1)
		}
	}
}

// adoptLoads caches the pages that a job has read.
func (c *checksums) adoptLoads(l *pageLoads) {
	c.vols.load.count(l.fetched, int64(l.fetched)*2*pageBytes)
	c.countMisses(l.fetched)
	c.vols.pacing.replay.pages -= int64(l.fetched) // the job's time includes these reads
	for i := range l.list {
		if p := l.list[i].page; p != nil {
			c.adopt(p, l.written)
		}
	}
}

// countMisses notes reads of pages from the device. Until the cache has had to evict a page, a
// larger one would not have saved them.
func (c *checksums) countMisses(n int) {
	if c.overflowed {
		c.vols.load.ChecksumMisses += uint64(n)
	}
}

// adopt caches a page whose read began when c.written had the given value, unless there may be a
// newer version (S24). Damaged pages are left to page, which decides what they mean.
func (c *checksums) adopt(p *page, written uint64) {
	if !p.bad && c.current(written) && c.pages[p.chunk] == nil && !c.blank.has(p.chunk) {
		delete(c.unread, p.chunk)
		c.put(p)
	}
}

// pagesAhead is how many regions' pages a hard disk reads together for a long access. That takes a
// quarter of the time of a seek, and saves a stream two seeks for each further region.
const pagesAhead = 32

// adoptRun caches the pages in b, which begin with those of the region id of a shard.
func (c *checksums) adoptRun(b []byte, s *shard, id pageID, written uint64) {
	chunk, n := s.from(id.region)
	for ; n > 0 && len(b) > 0; n-- {
		c.adopt(decodePages(b, chunk, id, 0), written)
		b = b[2*pageBytes:]
		chunk++
		id.region++
	}
}

// readAhead reads a region's page, if it is not in memory, together with those that follow.
func (c *checksums) readAhead(s *shard, id pageID) {
	chunk, n := s.from(id.region)
	if c.pages[chunk] == nil && !c.blank.has(chunk) {
		c.adoptRun(c.super.pagesFrom(c.dev, chunk, min(n, pagesAhead)), s, id, c.written)
	}
}
