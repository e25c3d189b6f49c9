package store

import (
	"errors"
	"maps"
	"slices"

	"clade/store/device"
)

// PageCache is what Linux keeps of a file or block device. A Sync that fails leaves what it was to write in memory, as if it had been written:
// the next one finds nothing wrong. Pages that are not dirty can be dropped (posix_fadvise).
type PageCache struct {
	device.Device
	Lose  bool // the next Sync fails
	pages map[int64][]byte
	dirty map[int64]bool
}

// NewPageCache returns a cache of dev.
func NewPageCache(dev device.Device) *PageCache {
	return &PageCache{Device: dev, pages: map[int64][]byte{}, dirty: map[int64]bool{}}
}

func (c *PageCache) page(no int64) ([]byte, error) {
	if b := c.pages[no]; b != nil {
		return b, nil
	}
	b := make([]byte, pageBytes)
	if err := device.ReadFull(c.Device, b, no*pageBytes); err != nil {
		return nil, err
	}
	c.pages[no] = b
	return b, nil
}

func (c *PageCache) each(p []byte, off int64, do func(no int64, page, part []byte)) (int, error) {
	for at := 0; at < len(p); {
		no, in := (off+int64(at))/pageBytes, int((off+int64(at))%pageBytes)
		b, err := c.page(no)
		if err != nil {
			return at, err
		}
		n := min(pageBytes-in, len(p)-at)
		do(no, b[in:in+n], p[at:at+n])
		at += n
	}
	return len(p), nil
}

func (c *PageCache) ReadAt(p []byte, off int64) (int, error) {
	return c.each(p, off, func(_ int64, page, part []byte) { copy(part, page) })
}

func (c *PageCache) WriteAt(p []byte, off int64) (int, error) {
	return c.each(p, off, func(no int64, page, part []byte) { copy(page, part); c.dirty[no] = true })
}

// WriteThrough goes past the cache, which drops what it has there.
func (c *PageCache) WriteThrough(p []byte, off int64) (int, error) {
	for no := off / pageBytes; no*pageBytes < off+int64(len(p)); no++ {
		delete(c.pages, no)
		delete(c.dirty, no)
	}
	return c.Device.WriteThrough(p, off)
}

func (c *PageCache) Sync() error {
	dirty := slices.Sorted(maps.Keys(c.dirty))
	clear(c.dirty)
	if c.Lose {
		c.Lose = false
		return errors.New("EIO")
	}
	for _, no := range dirty {
		if err := device.WriteFull(c.Device, c.pages[no], no*pageBytes); err != nil {
			return err
		}
	}
	return c.Device.Sync()
}

func (c *PageCache) Uncache(off, n int64) {
	for no := range c.pages {
		if !c.dirty[no] && no*pageBytes < off+n && (no+1)*pageBytes > off {
			delete(c.pages, no)
		}
	}
}

// PowerCut forgets all.
func (c *PageCache) PowerCut() {
	clear(c.pages)
	clear(c.dirty)
}
