package device

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
)

// VolatileCache returns a Device that keeps writes in memory until Sync, and only then passes them to dev. So a killed process loses exactly what a
// power cut could take from a disk with a volatile cache; normally the kernel keeps what a killed process wrote. Closing it drops what was not
// synced, and closes dev.
func VolatileCache(dev Device) Device {
	return &volatileCache{dev: dev, dirty: map[int64][]byte{}}
}

// volatileCache holds unsynced writes by sector. Its lock is held during dev's reads and writes, so that a reader finds each sector in one of the two
// places. dev's own Sync runs without the lock.
type volatileCache struct {
	dev    Device
	mu     sync.Mutex
	dirty  map[int64][]byte // by sector number
	run    []byte           // reused by flushRun
	failed error            // of a Sync: what became of its writes is unknown (S7)
}

const sectorBytes = 512

// ReadAt returns the latest data, synced or not.
func (c *volatileCache) ReadAt(p []byte, off int64) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, err := c.dev.ReadAt(p, off)
	c.overlay(p[:n], off)
	return n, err
}

// overlay replaces in p what has been written since the last Sync. The caller holds mu.
func (c *volatileCache) overlay(p []byte, off int64) {
	for at := 0; at < len(p) && len(c.dirty) > 0; {
		sector, in := (off+int64(at))/sectorBytes, int((off+int64(at))%sectorBytes)
		part := min(sectorBytes-in, len(p)-at)
		if b := c.dirty[sector]; b != nil {
			copy(p[at:at+part], b[in:])
		}
		at += part
	}
}

// ReadCached reads what was written last, where dev need not be waited for.
func (c *volatileCache) ReadCached(p []byte, off int64) bool {
	if !c.mu.TryLock() { // the lock is held while dev is being written
		return false
	}
	defer c.mu.Unlock()
	if !ReadCached(c.dev, p, off) {
		return false
	}
	c.overlay(p, off)
	return true
}

// WriteAt stores a copy of p.
func (c *volatileCache) WriteAt(p []byte, off int64) (int, error) {
	if off < 0 || off+int64(len(p)) > c.dev.Size() {
		return 0, io.ErrShortWrite
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failed != nil {
		return 0, c.failed
	}
	for at := 0; at < len(p); {
		sector, in := (off+int64(at))/sectorBytes, int((off+int64(at))%sectorBytes)
		part := min(sectorBytes-in, len(p)-at)
		b := c.dirty[sector]
		if b == nil {
			b = make([]byte, sectorBytes)
			if part < sectorBytes {
				if _, err := c.dev.ReadAt(b, sector*sectorBytes); err != nil && !errors.Is(err, io.EOF) {
					return at, err
				}
			}
			c.dirty[sector] = b
		}
		copy(b[in:], p[at:at+part])
		at += part
	}
	return len(p), nil
}

// WriteThrough writes p to dev, and nothing else.
func (c *volatileCache) WriteThrough(p []byte, off int64) (int, error) {
	if off%sectorBytes != 0 || len(p)%sectorBytes != 0 {
		return 0, fmt.Errorf("write %d bytes through at %d: not whole sectors", len(p), off)
	}
	if err := c.forget(off/sectorBytes, (off+int64(len(p)))/sectorBytes); err != nil {
		return 0, err
	}
	n, err := c.dev.WriteThrough(p, off)
	if err != nil {
		c.mu.Lock()
		c.failed = err
		c.mu.Unlock()
	}
	return n, err
}

// forget drops unsynced writes of the sectors [from, to), which are about to be written through.
func (c *volatileCache) forget(from, to int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for s := from; s < to; s++ {
		delete(c.dirty, s)
	}
	return c.failed
}

// Prewrite is dev's own.
func (c *volatileCache) Prewrite(off, n int64) error {
	if p, ok := c.dev.(Prewriter); ok {
		return p.Prewrite(off, n)
	}
	return nil
}

// Sync writes everything to dev that was written before the call, in order of place, and syncs it.
func (c *volatileCache) Sync() error {
	if err := c.flush(); err != nil {
		return err
	}
	err := c.dev.Sync()
	if err != nil {
		c.mu.Lock()
		c.failed = err
		c.mu.Unlock()
	}
	return err
}

// flush releases the lock between runs of sectors, because dev may have to wait for the hardware.
func (c *volatileCache) flush() error {
	c.mu.Lock()
	sectors, err := slices.Collect(maps.Keys(c.dirty)), c.failed
	c.mu.Unlock()
	slices.Sort(sectors)
	for i := 0; i < len(sectors) && err == nil; i++ {
		err = c.flushRun(sectors[i])
	}
	return err
}

// flushRun passes up to 1 MiB of consecutive unsynced sectors to dev.
func (c *volatileCache) flushRun(first int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.run = c.run[:0]
	for s := first; c.failed == nil && c.dirty[s] != nil && len(c.run) < 1<<20; s++ {
		c.run = append(c.run, c.dirty[s]...)
		delete(c.dirty, s)
	}
	if at := first * sectorBytes; len(c.run) > 0 {
		_, c.failed = c.dev.WriteAt(c.run[:min(int64(len(c.run)), c.dev.Size()-at)], at)
	}
	return c.failed
}

func (c *volatileCache) cacheWrites(off, n int64) { CacheWrites(c.dev, off, n) }

// Size is dev's.
func (c *volatileCache) Size() int64 { return c.dev.Size() }

// Close closes dev without what was not synced.
func (c *volatileCache) Close() error { return c.dev.Close() }
