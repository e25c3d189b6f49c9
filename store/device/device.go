package device

import (
	"errors"
	"fmt"
	"sync"
)

// Device stores a disk. WriteAt may be volatile until Sync returns. A write of 512 aligned bytes is
// never torn. Sync may run beside ReadAt and WriteAt; what they write meanwhile need not be
// durable. Errors are final. These methods must not keep p, and writes must not change it.
//
// WriteThrough writes p durably, as with O_DSYNC, and makes nothing else durable. Until it returns,
// any part of p may have been written. It may run beside all other methods, but not beside a write
// to the same place. p should be whole pages at multiples of a page, in memory from AlignedBytes
// or Scratch; otherwise it may have to be copied.
type Device interface {
	ReadAt(p []byte, off int64) (int, error)
	WriteAt(p []byte, off int64) (int, error)
	WriteThrough(p []byte, off int64) (int, error)
	Sync() error
	Size() int64
	Close() error
}

// PageBytes is the size and alignment of direct I/O.
const PageBytes = 4096

// ErrLocked means that a device cannot be opened exclusively.
var ErrLocked = errors.New("in use by another process, or mounted")

// Prewriter is a Device on which the first write to a place is slow: in a file, the file system has
// to mark a reserved block as written, durably. Prewrite writes zeros to n bytes at off beforehand;
// they are durable with the next Sync.
type Prewriter interface {
	Prewrite(off, n int64) error
}

// cachedReader is a Device that knows whether it can read without waiting for hardware. ReadCached
// is like ReadAt if it can, and returns true; otherwise it returns false, with arbitrary contents
// in p.
type cachedReader interface {
	ReadCached(p []byte, off int64) bool
}

// prefetcher is a Device with a cache. Prefetch starts to read n bytes at off into it, or does
// nothing; it never waits.
type prefetcher interface {
	Prefetch(off, n int64)
}

// placer is a Device that writes to many places simultaneously, past its cache. writePlaces is like
// WriteAt for each of them and returns true, or returns false if WriteAt has to write all of them.
// Several goroutines may call it.
type placer interface {
	writePlaces(spans []Span) (bool, error)
}

// Gatherer is a Device that can write from several buffers in one call: writeGathered is like
// WriteThrough of all of p.
type Gatherer interface {
	writeGathered(p *Span) (int, error)
}

// Span is a run of blocks to be written one after the other from Off, a multiple of a page.
type Span struct {
	Off    int64
	Blocks [][]byte // one page each
}

// bytes returns the length of the blocks together.
func (p *Span) bytes() int { return len(p.Blocks) * PageBytes }

// appendTo appends the blocks to b.
func (p *Span) appendTo(b []byte) []byte {
	for _, block := range p.Blocks {
		b = append(b, block...)
	}
	return b
}

// The most places in one call, and the most blocks in one place: more would delay the journal.
const (
	PlacesMax       = 16
	PlacesBlocksMax = 256
)

// WritePlaces writes up to PlacesMax places of up to PlacesBlocksMax blocks each.
func WritePlaces(dev Device, spans []Span) error { return writeSpans(dev, spans, false) }

// WritePlacesNow is like WritePlaces, but syncs if it had to use the page cache. There writes would
// pile up until the kernel queues thousands of them before the next journal write.
func WritePlacesNow(dev Device, spans []Span) error { return writeSpans(dev, spans, true) }

func writeSpans(dev Device, spans []Span, syncCached bool) error {
	if p, ok := dev.(placer); ok {
		if done, err := p.writePlaces(spans); done || err != nil {
			return err
		}
	}
	for i := range spans {
		b := spans[i].Blocks[0]
		if len(spans[i].Blocks) > 1 {
			b = spans[i].appendTo(make([]byte, 0, spans[i].bytes()))
		}
		if err := WriteFull(dev, b, spans[i].Off); err != nil {
			return err
		}
	}
	if syncCached {
		return dev.Sync()
	}
	return nil
}

// Starter is a Device that may be able to execute a WriteThrough asynchronously. StartThrough
// starts one if possible, and returns true. The device signals the eventfd bell at the end. Until
// EndThrough has returned the result, p must not change and no other write may be started.
//
// EndThrough returns the result of WriteThrough; or ErrUnderWay if that has not ended, but never
// with wait; or ErrAgain if the device could not write asynchronously, so that WriteThrough must be
// called. The holder of the disk calls both, and Close, which waits for a write that was started.
type Starter interface {
	StartThrough(p []byte, off int64, bell int) bool
	EndThrough(wait bool) (int, error)
}

// SideStarter is a Starter that can also start a group of the journal, the last of the writes,
// together with its long writes. EndThrough ends all of them.
type SideStarter interface {
	StartTogether(writes []Write, bell int) bool
}

// Write is one durable write of several that are started together.
type Write struct {
	Off   int64
	Bytes []byte
	// Pieces, if set, hold the data: whole pages, aligned in memory. Bytes is then only space of
	// their total length, for devices that need one buffer.
	Pieces [][]byte
}

// durable executes the write synchronously.
func (w *Write) durable(dev Device) error {
	if len(w.Pieces) == 1 {
		return WriteDurable(dev, w.Pieces[0], w.Off)
	}
	at := 0
	for _, piece := range w.Pieces {
		at += copy(w.Bytes[at:], piece)
	}
	return WriteDurable(dev, w.Bytes, w.Off)
}

// Errors of EndThrough that are not the write's.
var (
	ErrUnderWay = errors.New("under way")
	ErrAgain    = errors.New("to be written by WriteThrough, which may block")
)

// uncacher is a Device with a read cache, and a Starter that cannot overwrite cached places,
// because it would have to block until they are dropped. Uncache drops n bytes at off; none of them
// may be in flight to the device.
type uncacher interface {
	Uncache(off, n int64)
}

// Uncache drops n bytes at off from the device's cache, if it has one.
func Uncache(dev Device, off, n int64) {
	if u, ok := dev.(uncacher); ok {
		u.Uncache(off, n)
	}
}

// CacheWrites lets the device write n bytes at off through the kernel's page cache, which suits
// small writes that are read again. No other call may be in progress. See writebuffer.go.
func CacheWrites(dev Device, off, n int64) {
	if d, ok := dev.(interface{ cacheWrites(off, n int64) }); ok {
		d.cacheWrites(off, n)
	}
}

// pastReader is a Device with a cache of what was read. ReadPast is like ReadFull, but ignores the
// cache for whole pages that are read into memory from AlignedBytes, Scratch or Lend.
type pastReader interface {
	ReadPast(p []byte, off int64) error
}

// ReadPast is like ReadFull, but reads past the device's cache, if it has one.
func ReadPast(dev Device, p []byte, off int64) error {
	if r, ok := dev.(pastReader); ok {
		return r.ReadPast(p, off)
	}
	return ReadFull(dev, p, off)
}

// memoryDevice is a Device that knows whether it is in memory: then a WriteThrough is a copy and
// never waits.
type memoryDevice interface {
	InMemory() bool
}

// InMemory reports whether a WriteThrough waits for nothing.
func InMemory(dev Device) bool {
	m, ok := dev.(memoryDevice)
	return ok && m.InMemory()
}

// ReadCached reads len(p) bytes at off, if that needs no waiting.
func ReadCached(dev Device, p []byte, off int64) bool {
	c, ok := dev.(cachedReader)
	return ok && c.ReadCached(p, off)
}

// Prefetch lets the device begin to read n bytes at off, if it can.
func Prefetch(dev Device, off, n int64) {
	if p, ok := dev.(prefetcher); ok {
		p.Prefetch(off, n)
	}
}

// ReadFull reads len(p) bytes at off.
func ReadFull(dev Device, p []byte, off int64) error {
	if n, err := dev.ReadAt(p, off); n < len(p) {
		return fmt.Errorf("read %d bytes at %d: %w", len(p), off, err)
	}
	return nil
}

// WriteFull writes p at off.
func WriteFull(dev Device, p []byte, off int64) error {
	if n, err := dev.WriteAt(p, off); err != nil || n < len(p) {
		return fmt.Errorf("write %d bytes at %d: %w", len(p), off, err)
	}
	return nil
}

// WriteDurable writes p at off through all caches.
func WriteDurable(dev Device, p []byte, off int64) error {
	n, err := dev.WriteThrough(p, off)
	return ThroughError(n, err, len(p), off)
}

// WriteApart is like WriteDurable for blocks in several buffers, on a gatherer.
func WriteApart(dev Device, p *Span) error {
	n, err := dev.(Gatherer).writeGathered(p)
	return ThroughError(n, err, p.bytes(), p.Off)
}

// ThroughError returns the error for the outcome of a WriteThrough of `whole` bytes.
func ThroughError(n int, err error, whole int, off int64) error {
	if err != nil || n < whole {
		return fmt.Errorf("write %d bytes through at %d: %w", whole, off, err)
	}
	return nil
}

// WriteTogether makes writes to different places durable: at the same time, if the device has a
// queue for them, otherwise in an order that nothing may depend on.
func WriteTogether(dev Device, list []Write, turn uint64) error {
	if _, queue := dev.(Starter); !queue {
		for i := range list {
			w := &list[(uint64(i)+turn)%uint64(len(list))]
			if err := w.durable(dev); err != nil {
				return err
			}
		}
		return nil
	}
	errs := make([]error, len(list))
	var all sync.WaitGroup
	for i := range list[1:] {
		all.Go(func() { errs[i+1] = list[i+1].durable(dev) })
	}
	errs[0] = list[0].durable(dev)
	all.Wait()
	return errors.Join(errs...)
}

// A Read that would have to wait for the device is left to it, while the disk executes the next
// requests. So the device has as many reads in flight as were requested. When it has read the data,
// the Read is executed as if it had just arrived. If the data is outdated by then, a goroutine that
// may wait executes it.
//
// By then the disk may no longer have the versions as of S, as later records and Fills have
// overwritten them. So the reply contains what is committed now, and r tells the owner if any of
// that is later than S (B: C14).

// Read is one asynchronous read of a device. P belongs to the device until the read has ended; Err
// is its result.
type Read struct {
	P   []byte // whole pages, from where one begins in memory
	Off int64
	Err error

	Context any // for the caller; the device does not use it
}

// AsyncReadsMax is the number of asynchronous reads that may be in flight on one device.
const AsyncReadsMax = 128

// AsyncReader is a Device that reads asynchronously, bypassing its cache. StartReads starts the
// first reads of list and returns their number; 0 if it cannot do that at all. Each rings bell, an
// eventfd, at its end. EndedReads appends those that have ended, in any order, and does not wait.
type AsyncReader interface {
	StartReads(list []*Read, bell int) int
	EndedReads(list []*Read) []*Read
}

// partitioned is a Device for which the kernel keeps a partition table. ForgetPartitions makes it
// read the table again, which is gone now. Otherwise /dev/sdb1 would still overlap the disk's data.
type partitioned interface{ forgetPartitions() }

// ForgetPartitions makes the kernel reread the partition table of a block device.
func ForgetPartitions(dev Device) {
	if d, ok := dev.(partitioned); ok {
		d.forgetPartitions()
	}
}

// SubmitWith chooses how a disk in a file submits its journal writes to the kernel. run must call
// submit soon, in a goroutine that may block. By default, or if run is nil, a new goroutine does.
func SubmitWith(dev Device, run func(submit func())) {
	if d, ok := dev.(interface{ submitWith(run func(func())) }); ok {
		d.submitWith(run)
	}
}
