//go:build linux

package device

import (
	"cmp"
	"errors"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// The kernel caches a device in folios, which can be much larger than PageBytes. If a cached write
// and a direct write share a folio, the kernel may write the folio's outdated copy over the direct
// write, or fail the next sync because it could not drop the folio.
//
// So a device that uses direct I/O writes through the page cache only in one range of whole folios
// (CacheWrites), where it never writes directly. Elsewhere WriteAt collects pages in a writeBuffer,
// and Sync writes them directly.

// folioBytesMax is the size of the largest folio on this machine.
var folioBytesMax = largestFolio(int64(os.Getpagesize()))

// largestFolio returns the size of a huge page, up to the page cache's limit of 2,048 pages.
func largestFolio(pageBytes int64) int64 { return pageBytes * min(pageBytes/8, 2048) }

// byteRange is the part [from, to) of a device.
type byteRange struct{ from, to int64 }

func (r byteRange) overlaps(off int64, n int) bool { return max(r.from, off) < min(r.to, off+int64(n)) }

// wholeFolios returns the part of r that shares no folio with the rest of the device.
func (r byteRange) wholeFolios(folioBytes int64) byteRange {
	from := (r.from + folioBytes - 1) / folioBytes * folioBytes
	return byteRange{from, max(from, r.to/folioBytes*folioBytes)}
}

func (d *fileDevice) cacheWrites(off, n int64) {
	d.cached = byteRange{off, off + n}.wholeFolios(folioBytesMax)
}

// bypassesCache reports whether any writes are direct.
func (d *fileDevice) bypassesCache() bool { return !d.memory && d.direct.Load() }

// mayWriteDirectly reports whether n bytes at off are whole pages outside of the cached range.
func (d *fileDevice) mayWriteDirectly(off int64, n int) bool {
	wholePages := (off|int64(n))%PageBytes == 0
	return d.bypassesCache() && wholePages && d.checkBounds(off, n) == nil && !d.cached.overlaps(off, n)
}

// stopDirectWrites sends all further writes through the page cache, after the device has rejected
// the alignment of a direct one. That happens before writes run concurrently, because opening a
// disk writes a single page.
func (d *fileDevice) stopDirectWrites(cause error) error {
	d.direct.Store(false)
	d.fallbacks.add(lacksDirectIO, "all writes go through the page cache", cause)
	return setDirect(d.through, false)
}

// bufferedPagesMax is the size of a writeBuffer at which WriteAt flushes it.
const bufferedPagesMax = 8 << 20 / PageBytes

// writeBuffer holds the pages that WriteAt has accepted, until they are on the device. Any other
// access to such a page first flushes the buffer, or is declined if it must not block.
type writeBuffer struct {
	flushing sync.Mutex   // keeps the versions of a page in order
	count    atomic.Int64 // len(pages); most accesses find it zero, and need no lock

	mu    sync.Mutex
	pages map[int64][]byte // by offset; a page is replaced, never modified
}

func (b *writeBuffer) put(off int64, page []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.pages == nil {
		b.pages = map[int64][]byte{}
	}
	b.pages[off] = page
	b.count.Store(int64(len(b.pages)))
}

func (b *writeBuffer) overlaps(off int64, n int) bool {
	if b.count.Load() == 0 {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for at := off - off%PageBytes; at < off+int64(n); at += PageBytes {
		if b.pages[at] != nil {
			return true
		}
	}
	return false
}

// spans returns the buffer's contents in ascending order.
func (b *writeBuffer) spans() (spans []Span) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var last *Span
	for _, off := range slices.Sorted(maps.Keys(b.pages)) {
		if last == nil || last.Off+int64(last.bytes()) != off || len(last.Blocks) == PlacesBlocksMax {
			spans = append(spans, Span{Off: off})
			last = &spans[len(spans)-1]
		}
		last.Blocks = append(last.Blocks, b.pages[off])
	}
	return spans
}

// remove drops the pages that were written, unless they were replaced meanwhile.
func (b *writeBuffer) remove(written []Span) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, span := range written {
		for i, page := range span.Blocks {
			if off := span.Off + int64(i)*PageBytes; &b.pages[off][0] == &page[0] {
				delete(b.pages, off)
			}
		}
	}
	b.count.Store(int64(len(b.pages)))
}

// writePrefix writes the beginning of p to the page cache or to the buffer, and returns its length.
func (d *fileDevice) writePrefix(p []byte, off int64) (int, error) {
	start := off - off%PageBytes
	switch {
	case !d.bypassesCache():
		return d.writeCached(p, off)
	case d.cached.overlaps(off, 1):
		return d.writeCached(p[:min(int64(len(p)), d.cached.to-off)], off)
	case start+PageBytes > d.size:
		// Direct I/O cannot reach a partial last page. That is written only to erase foreign
		// signatures, while the disk is not in use, so it is enough to leave the folio clean.
		if err := d.flush(); err != nil {
			return 0, err
		}
		n, err := d.writeCached(p, off)
		return n, cmp.Or(err, d.Sync())
	}
	page := AlignedBytes(PageBytes)[:PageBytes]
	if off != start || len(p) < PageBytes {
		if err := d.ReadPast(page, start); err != nil {
			return 0, err
		}
	}
	n := copy(page[off-start:], p)
	d.buffer.put(start, page)
	if d.buffer.count.Load() >= bufferedPagesMax {
		return n, d.flush()
	}
	return n, d.fault()
}

func (d *fileDevice) writeCached(p []byte, off int64) (int, error) {
	if err := d.flushOverlap(off, len(p)); err != nil {
		return 0, err
	}
	return writeSmall(d.f, p, off)
}

// flushOverlap flushes the buffer if it holds any of the n bytes at off.
func (d *fileDevice) flushOverlap(off int64, n int) error {
	if !d.buffer.overlaps(off, n) {
		return nil
	}
	return d.flush()
}

// flush writes the buffer to the device. After an error the pages remain, so reading them fails.
func (d *fileDevice) flush() error {
	d.buffer.flushing.Lock()
	defer d.buffer.flushing.Unlock()
	for spans := range slices.Chunk(d.buffer.spans(), PlacesMax) {
		if err := d.fault(); err != nil {
			return err
		}
		if err := d.writeDirectly(spans); err != nil {
			d.fail(err)
			return err
		}
		d.buffer.remove(spans)
	}
	return nil
}

// writeDirectly writes spans concurrently: with AIO if possible, otherwise with a thread for each.
func (d *fileDevice) writeDirectly(spans []Span) error {
	if d.bypassesCache() {
		if done, err := d.placed.write(spans); done || err != nil {
			return err
		}
	}
	errs := make([]error, len(spans))
	var all sync.WaitGroup
	for i := range spans {
		all.Go(func() { errs[i] = d.writeSpan(&spans[i]) })
	}
	all.Wait()
	err := cmp.Or(errs...)
	if errors.Is(err, unix.EINVAL) && d.bypassesCache() && d.stopDirectWrites(err) == nil {
		return d.writeDirectly(spans)
	}
	return err
}

func (d *fileDevice) writeSpan(span *Span) error {
	file, data := d.placed.f, span.Blocks[0]
	if !d.bypassesCache() {
		file = d.f
	}
	if len(span.Blocks) > 1 || !Aligned(data) {
		data = span.appendTo(AlignedBytes(span.bytes()))
	}
	_, err := file.WriteAt(data, span.Off)
	return err
}
