package device

import (
	"cmp"
	"encoding/binary"
	"slices"
	"sync"
	"syscall"
	"time"
)

// The timing of a typical 7,200 rpm drive without a write cache.
const (
	SeekNs         = 6_666_667 // to reach any sector, including the rotation
	BytesPerSecond = 150_000_000
)

// TransferNs returns how long n bytes take to pass under a hard disk's head.
func TransferNs(n int64) int64 { return n * 1000 / (BytesPerSecond / 1_000_000) }

// HardDisk gives another device the timing of a hard disk, for tests and labs. It has one head and
// serves accesses in order of arrival. An access costs a seek, unless it begins shortly after the
// end of the previous one. A write must also be queued by then, or it misses its sector.
//
// WriteAt stands for the kernel's page cache: it is free, and the next Sync pays for it. Reads are
// not cached, except that ReadAt finds what Prefetch has asked for, once.
type HardDisk struct {
	Device
	realTime bool
	reading  sync.WaitGroup

	mu     sync.Mutex
	used   DiskTime
	head   int64
	idleAt time.Time // when all queued accesses will have ended
	dirty  []access
	ended  []*Read
	ahead  map[access]time.Time // when each Prefetch ends
}

// DiskTime is the work that a HardDisk has done.
type DiskTime struct {
	Busy  time.Duration
	Seeks int64
	Bytes int64
}

type access struct {
	off   int64
	bytes int
}

// NewHardDisk returns a hard disk whose callers wait as long as for a real one.
func NewHardDisk(dev Device) *HardDisk { return &HardDisk{Device: dev, realTime: true} }

// NewVirtualHardDisk returns a hard disk that only counts its time. It never waits and starts no
// goroutine, so the same calls give the same counts.
func NewVirtualHardDisk(dev Device) *HardDisk { return &HardDisk{Device: dev} }

// Used returns the work so far.
func (d *HardDisk) Used() DiskTime {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.used
}

// enqueue counts accesses that arrive together, and returns how long their caller has to wait.
func (d *HardDisk) enqueue(write bool, list ...access) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	var wait time.Duration
	if d.realTime {
		wait = max(time.Until(d.idleAt), 0)
	}
	for _, a := range list {
		gapNs := TransferNs(a.off - d.head)
		missed := write && wait == 0
		if a.off < d.head || gapNs >= SeekNs || missed {
			gapNs = SeekNs
			d.used.Seeks++
		}
		cost := time.Duration(gapNs + TransferNs(int64(a.bytes)))
		wait += cost
		d.used.Busy += cost
		d.used.Bytes += int64(a.bytes)
		d.head = a.off + int64(a.bytes)
	}
	if !d.realTime {
		return 0
	}
	d.idleAt = time.Now().Add(wait)
	return wait
}

// ReadAt reads when the head has reached the place.
func (d *HardDisk) ReadAt(p []byte, off int64) (int, error) {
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

// Prefetch queues a read.
func (d *HardDisk) Prefetch(off, n int64) {
	a := access{off, int(n)}
	readyAt := time.Now().Add(d.enqueue(false, a))
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ahead == nil || len(d.ahead) > AsyncReadsMax {
		d.ahead = map[access]time.Time{}
	}
	d.ahead[a] = readyAt
}

// ReadPast is ReadAt past the cache of the underlying device.
func (d *HardDisk) ReadPast(p []byte, off int64) error {
	time.Sleep(d.enqueue(false, access{off, len(p)}))
	return ReadPast(d.Device, p, off)
}

// WriteAt leaves its cost to the next Sync.
func (d *HardDisk) WriteAt(p []byte, off int64) (int, error) {
	d.mu.Lock()
	d.dirty = append(d.dirty, access{off, len(p)})
	d.mu.Unlock()
	return d.Device.WriteAt(p, off)
}

// WriteThrough writes when the head has reached the place.
func (d *HardDisk) WriteThrough(p []byte, off int64) (int, error) {
	time.Sleep(d.enqueue(true, access{off, len(p)}))
	return d.Device.WriteThrough(p, off)
}

func (d *HardDisk) writePlaces(spans []Span) (bool, error) {
	list := make([]access, len(spans))
	for i := range spans {
		list[i] = access{spans[i].Off, spans[i].bytes()}
	}
	time.Sleep(d.enqueue(true, list...))
	return true, WritePlaces(d.Device, spans)
}

// Sync queues all that WriteAt has written, sorted by offset, as the kernel does.
func (d *HardDisk) Sync() error {
	d.mu.Lock()
	dirty := d.dirty
	d.dirty = nil
	d.mu.Unlock()
	slices.SortStableFunc(dirty, func(a, b access) int { return cmp.Compare(a.off, b.off) })
	time.Sleep(d.enqueue(true, slices.Compact(dirty)...))
	return d.Device.Sync()
}

// StartReads queues all reads. On a virtual hard disk they end immediately, without the bell.
func (d *HardDisk) StartReads(list []*Read, bell int) int {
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

func (d *HardDisk) finishRead(r *Read) {
	r.Err = ReadPast(d.Device, r.P, r.Off)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ended = append(d.ended, r)
}

// EndedReads appends the reads that have ended.
func (d *HardDisk) EndedReads(list []*Read) []*Read {
	d.mu.Lock()
	defer d.mu.Unlock()
	list = append(list, d.ended...)
	d.ended = nil
	return list
}

// Uncache is the underlying device's own.
func (d *HardDisk) Uncache(off, n int64) { Uncache(d.Device, off, n) }

func (d *HardDisk) cacheWrites(off, n int64) { CacheWrites(d.Device, off, n) }

// Close waits for the reads in flight.
func (d *HardDisk) Close() error {
	d.reading.Wait()
	return d.Device.Close()
}
