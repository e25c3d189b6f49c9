package device

import (
	"cmp"
	"encoding/binary"
	"slices"
	"sync"
	"syscall"
	"time"
)

// timed delays the accesses to another device, which it serves in order of arrival.
//
// WriteAt stands for the kernel's page cache: it is free, and the next Sync pays for it. Reads are
// not cached, except that ReadAt finds what Prefetch has asked for, once.
type timed struct {
	Device
	// costNs is called with mu held. lateWrite says that a write has found the device idle.
	costNs      func(a access, lateWrite bool) int64
	realTime    bool
	stallsUntil func() time.Time // may be nil
	reading     sync.WaitGroup

	mu     sync.Mutex
	used   DiskTime
	idleAt time.Time // when all queued accesses will have ended
	dirty  []access
	ended  []*Read
	ahead  map[access]time.Time // when each Prefetch ends
}

// DiskTime is the work that a modelled disk has done.
type DiskTime struct {
	Busy  time.Duration
	Seeks int64
	Bytes int64
}

type access struct {
	off   int64
	bytes int
}

// Used returns the work so far.
func (d *timed) Used() DiskTime {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.used
}

// enqueue counts accesses that arrive together, and returns how long their caller has to wait.
func (d *timed) enqueue(write bool, list ...access) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	var wait time.Duration
	if d.realTime {
		wait = max(time.Until(d.idleAt), 0)
	}
	if d.stallsUntil != nil {
		wait = max(wait, time.Until(d.stallsUntil()))
	}
	for _, a := range list {
		cost := time.Duration(d.costNs(a, write && wait == 0))
		wait += cost
		d.used.Busy += cost
		d.used.Bytes += int64(a.bytes)
	}
	if !d.realTime {
		return 0
	}
	d.idleAt = time.Now().Add(wait)
	return wait
}

// ReadAt reads when its turn has come.
func (d *timed) ReadAt(p []byte, off int64) (int, error) {
	a := access{off, len(p)}
	d.mu.Lock()
	readyAt, prefetched := d.ahead[a]
	delete(d.ahead, a)
	d.mu.Unlock()
	if prefetched {
		time.Sleep(time.Until(readyAt))
	} else {
		time.Sleep(d.enqueue(false, a))
	}
	return d.Device.ReadAt(p, off)
}

// prefetchesMax bounds the prefetched reads that nobody has taken. Recovery has up to 257 for each
// of 64 regions, and would pay twice for those that are forgotten.
const prefetchesMax = 1 << 15

// Prefetch queues a read.
func (d *timed) Prefetch(off, n int64) {
	a := access{off, int(n)}
	readyAt := time.Now().Add(d.enqueue(false, a))
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ahead == nil || len(d.ahead) > prefetchesMax {
		d.ahead = map[access]time.Time{}
	}
	d.ahead[a] = readyAt
}

// ReadPast is ReadAt past the cache of the underlying device.
func (d *timed) ReadPast(p []byte, off int64) error {
	time.Sleep(d.enqueue(false, access{off, len(p)}))
	return ReadPast(d.Device, p, off)
}

// WriteAt leaves its cost to the next Sync.
func (d *timed) WriteAt(p []byte, off int64) (int, error) {
	d.mu.Lock()
	d.dirty = append(d.dirty, access{off, len(p)})
	d.mu.Unlock()
	return d.Device.WriteAt(p, off)
}

// WriteThrough writes when its turn has come.
func (d *timed) WriteThrough(p []byte, off int64) (int, error) {
	time.Sleep(d.enqueue(true, access{off, len(p)}))
	return d.Device.WriteThrough(p, off)
}

func (d *timed) writePlaces(spans []Span) (bool, error) {
	list := make([]access, len(spans))
	for i := range spans {
		list[i] = access{spans[i].Off, spans[i].bytes()}
	}
	time.Sleep(d.enqueue(true, list...))
	return true, WritePlaces(d.Device, spans)
}

// Sync queues all that WriteAt has written, sorted by offset, as the kernel does.
func (d *timed) Sync() error {
	d.mu.Lock()
	dirty := d.dirty
	d.dirty = nil
	d.mu.Unlock()
	slices.SortStableFunc(dirty, func(a, b access) int { return cmp.Compare(a.off, b.off) })
	time.Sleep(d.enqueue(true, slices.Compact(dirty)...))
	return d.Device.Sync()
}

// StartReads queues all reads. On a virtual disk they end immediately, without the bell.
func (d *timed) StartReads(list []*Read, bell int) int {
	for _, r := range list {
		wait := d.enqueue(false, access{r.Off, len(r.P)})
		if !d.realTime {
			d.finishRead(r)
			continue
		}
		d.reading.Go(func() {
			time.Sleep(wait)
			d.finishRead(r)
			_, _ = syscall.Write(bell, binary.NativeEndian.AppendUint64(nil, 1)) // a full eventfd is readable
		})
	}
	return len(list)
}

func (d *timed) finishRead(r *Read) {
	r.Err = ReadPast(d.Device, r.P, r.Off)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ended = append(d.ended, r)
}

// EndedReads appends the reads that have ended.
func (d *timed) EndedReads(list []*Read) []*Read {
	d.mu.Lock()
	defer d.mu.Unlock()
	list = append(list, d.ended...)
	d.ended = nil
	return list
}

// Uncache is the underlying device's own.
func (d *timed) Uncache(off, n int64) { Uncache(d.Device, off, n) }

func (d *timed) cacheWrites(off, n int64) { CacheWrites(d.Device, off, n) }

// Close waits for the reads in flight.
func (d *timed) Close() error {
	d.reading.Wait()
	return d.Device.Close()
}
