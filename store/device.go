package store

import (
	"errors"
	"fmt"

	"clade/raid"
)

// Device stores a disk. WriteAt may be volatile until Sync returns. A write of 512 aligned bytes is never torn. Sync may run beside ReadAt and
// WriteAt; what they write meanwhile need not be durable. Errors are final.
//
// WriteThrough writes p durably, as with O_DSYNC, and makes nothing else durable. Until it returns, any part of p may have been written. It may run
// beside all other methods, but not beside a write to the same place. p should be whole pages at multiples of a page, in memory from alignedBytes;
// otherwise it may have to be copied.
type Device interface {
	ReadAt(p []byte, off int64) (int, error)
	WriteAt(p []byte, off int64) (int, error)
	WriteThrough(p []byte, off int64) (int, error)
	Sync() error
	Size() int64
	Close() error
}

// prewriter is a Device on which the first write to a place is slow: in a file, the file system has to mark a reserved block as written, durably.
// prewrite writes zeros to n bytes at off beforehand; they are durable with the next Sync.
type prewriter interface {
	prewrite(off, n int64) error
}

// cachedReader is a Device that knows whether it can read without waiting for hardware. ReadCached is like ReadAt if it can, and returns true;
// otherwise it returns false, with arbitrary contents in p.
type cachedReader interface {
	ReadCached(p []byte, off int64) bool
}

// prefetcher is a Device with a cache. Prefetch starts to read n bytes at off into it, or does nothing; it never waits.
type prefetcher interface {
	Prefetch(off, n int64)
}

// placer is a Device that writes to many places at once, past its cache. writePlaces is like WriteAt for each of them and returns true, or returns
// false if WriteAt has to write all of them. Several goroutines may call it.
type placer interface {
	writePlaces(spans []span) (bool, error)
}

// gatherer is a Device that can write from several buffers at once: writeGathered is like WriteThrough of all of p.
type gatherer interface {
	writeGathered(p *span) (int, error)
}

// span is a run of blocks to be written one after the other from off, a multiple of a page.
type span struct {
	off  int64
	puts []put
}

// bytes returns the length of the blocks together.
func (p *span) bytes() int { return len(p.puts) * raid.BlockBytes }

// appendTo appends the blocks to b.
func (p *span) appendTo(b []byte) []byte {
	for i := range p.puts {
		b = append(b, p.puts[i].data...)
	}
	return b
}

// The most that is written at once: more would delay the journal.
const (
	placesMax       = 16
	placesBlocksMax = 256
)

// writePlaces writes up to placesMax places with up to placesBlocksMax blocks.
func writePlaces(dev Device, spans []span) error {
	if p, ok := dev.(placer); ok {
		if done, err := p.writePlaces(spans); done || err != nil {
			return err
		}
	}
	for i := range spans {
		b := spans[i].puts[0].data
		if len(spans[i].puts) > 1 {
			b = spans[i].appendTo(make([]byte, 0, spans[i].bytes()))
		}
		if err := writeFull(dev, b, spans[i].off); err != nil {
			return err
		}
	}
	return nil
}

// starter is a Device that may be able to execute a WriteThrough asynchronously. StartThrough starts one if possible, and returns true. The device signals
// the eventfd bell at the end. Until EndThrough has returned the result, p must not change and no other write may be started.
//
// EndThrough returns the result of WriteThrough; or errUnderWay if that has not ended, but never with wait; or errAgain if the device could not write
// asynchronously, so that WriteThrough must be called. The holder of the disk calls both, and Close, which waits for a write that was started.
type starter interface {
	StartThrough(p []byte, off int64, bell int) bool
	EndThrough(wait bool) (int, error)
}

// sideStarter is a starter that can also start a group of the journal, the last of the writes, together with its long writes.
// EndThrough ends all of them.
type sideStarter interface {
	startTogether(writes []sideWrite, bell int) bool
}

// Errors of EndThrough that are not the write's.
var (
	errUnderWay = errors.New("under way")
	errAgain    = errors.New("to be written by WriteThrough, which may block")
)

// uncacher is a Device with a read cache, and a starter that cannot overwrite cached places, because it would have to block until they are dropped. uncache
// drops n bytes at off; none of them may be in flight to the device.
type uncacher interface {
	uncache(off, n int64)
}

// uncache drops n bytes at off from the device's cache, if it has one.
func uncache(dev Device, off, n int64) {
	if u, ok := dev.(uncacher); ok {
		u.uncache(off, n)
	}
}

// pastReader is a Device with a cache of what was read. readPast is like readFull, but ignores the cache for whole pages that are read into memory
// from alignedBytes or Lend.
type pastReader interface {
	readPast(p []byte, off int64) error
}

// readPast is like readFull, but reads past the device's cache, if it has one.
func readPast(dev Device, p []byte, off int64) error {
	if r, ok := dev.(pastReader); ok {
		return r.readPast(p, off)
	}
	return readFull(dev, p, off)
}

// memoryDevice is a Device that knows whether it lies in memory: then a WriteThrough is a copy and never waits.
type memoryDevice interface {
	InMemory() bool
}

// inMemory reports whether a WriteThrough waits for nothing.
func inMemory(dev Device) bool {
	m, ok := dev.(memoryDevice)
	return ok && m.InMemory()
}

// readCached reads len(p) bytes at off, if that needs no waiting.
func readCached(dev Device, p []byte, off int64) bool {
	c, ok := dev.(cachedReader)
	return ok && c.ReadCached(p, off)
}

// prefetch lets the device begin to read n bytes at off, if it can.
func prefetch(dev Device, off, n int64) {
	if p, ok := dev.(prefetcher); ok {
		p.Prefetch(off, n)
	}
}

// Reasons why a device is not the expected disk.
var (
	ErrNotFormatted = errors.New("not formatted as a Clade disk")
	ErrForeign      = errors.New("holds something else")
	ErrSuperblock   = errors.New("both superblocks are damaged")
	ErrTooSmall     = errors.New("too small")
	ErrUnread       = errors.New("cannot be read in part")
	ErrFailed       = errors.New("has failed and is not used until it is opened again")
	ErrLocked       = errors.New("in use by another process, or mounted")
	ErrGeneration   = errors.New("a copy of a disk that is attached elsewhere")
)

// readFull reads len(p) bytes at off.
func readFull(dev Device, p []byte, off int64) error {
	if n, err := dev.ReadAt(p, off); n < len(p) {
		return fmt.Errorf("read %d bytes at %d: %w", len(p), off, err)
	}
	return nil
}

// writeFull writes p at off.
func writeFull(dev Device, p []byte, off int64) error {
	if n, err := dev.WriteAt(p, off); err != nil || n < len(p) {
		return fmt.Errorf("write %d bytes at %d: %w", len(p), off, err)
	}
	return nil
}

// writeDurable writes p at off through all caches.
func writeDurable(dev Device, p []byte, off int64) error {
	n, err := dev.WriteThrough(p, off)
	return throughError(n, err, len(p), off)
}

// writeApart is like writeDurable for blocks in several buffers, on a gatherer.
func writeApart(dev Device, p *span) error {
	n, err := dev.(gatherer).writeGathered(p)
	return throughError(n, err, p.bytes(), p.off)
}

// throughError returns the error for the outcome of a WriteThrough of `whole` bytes.
func throughError(n int, err error, whole int, off int64) error {
	if err != nil || n < whole {
		return fmt.Errorf("write %d bytes through at %d: %w", whole, off, err)
	}
	return nil
}
