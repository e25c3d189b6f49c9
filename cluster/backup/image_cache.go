package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
)

const (
	// cachedPartsMax limits an Image's cache to 8 GiB. A sequential read needs one part of each
	// incremental backup at a time, so a much smaller cache would download them again and again.
	cachedPartsMax = 256

	// A part is one compressed stream, so a block costs all that precedes it. A download stops
	// prefixAhead bytes after the block, and a repeated one is prefixGrowth times as long.
	prefixAhead  = 2 << 20
	prefixGrowth = 4
)

// partCache holds the data of recently read parts.
type partCache struct {
	dir    string
	limit  int
	parts  []*cachedPart // the most recently used is last
	buffer bytes.Buffer
}

type cachedPart struct {
	name        string
	file        *os.File // holds its first data blocks
	blocks      uint64
	prefixBytes int64 // of the last download
	fault       error // why no further blocks can be read
}

// fetch returns a file with at least the given number of a part's data blocks.
func (c *partCache) fetch(ctx context.Context, from *listing, p part, blocks uint64) (*os.File, error) {
	cached, err := c.use(p.Name)
	for err == nil && cached.blocks < blocks {
		if err = cached.fault; err == nil {
			err = c.extend(ctx, from, p, cached, blocks)
		}
	}
	if err != nil {
		return nil, err
	}
	return cached.file, nil
}

func (c *partCache) use(name string) (*cachedPart, error) {
	if i := slices.IndexFunc(c.parts, func(p *cachedPart) bool { return p.name == name }); i >= 0 {
		found := c.parts[i]
		c.parts = append(slices.Delete(c.parts, i, i+1), found)
		return found, nil
	}
	c.shrink(c.limit - 1)
	file, err := os.CreateTemp(c.dir, "clade-backup-")
	if err != nil {
		return nil, err
	}
	added := &cachedPart{name: name, file: file}
	c.parts = append(c.parts, added)
	return added, os.Remove(file.Name())
}

func (c *partCache) shrink(parts int) {
	for ; len(c.parts) > parts; c.parts = c.parts[1:] {
		_ = c.parts[0].file.Close() // its contents are discarded
	}
}

// extend downloads a longer prefix of a part. age authenticates each chunk before it is used, so a
// prefix is as trustworthy as the whole object.
func (c *partCache) extend(ctx context.Context, from *listing, p part, cached *cachedPart, blocks uint64) error {
	name := from.path(p.Name)
	limit := min(max(int64(blocks)*BlockBytes+prefixAhead, prefixGrowth*cached.prefixBytes), partBytesMax)
	c.buffer.Reset()
	fault := from.get(ctx, &c.buffer, name, limit)
	if fault != nil && !errors.Is(fault, ErrDamaged) {
		return fault
	}
	data := indexedPrefix(c.buffer.Bytes(), p)
	if err := c.store(cached, data); err != nil {
		return err
	}
	cached.prefixBytes = limit
	switch {
	case fault == nil: // the part has ended, so a read that needs more cannot succeed
		cached.fault = damaged(name, errors.New("it does not match its index"))
	case !errors.Is(fault, errTooLarge) || limit == partBytesMax:
		cached.fault = fault
		from.suspects.Store(name, true)
	}
	return nil
}

// store writes the most recently used part. If the file system is full, the other parts give way.
func (c *partCache) store(cached *cachedPart, data []byte) error {
	_, err := cached.file.WriteAt(data, 0)
	for err != nil && len(c.parts) > 1 {
		c.limit = len(c.parts) / 2
		c.shrink(c.limit)
		_, err = cached.file.WriteAt(data, 0)
	}
	if err != nil {
		return fmt.Errorf("cannot cache the backup's data; name another directory in TMPDIR: %w", err)
	}
	cached.blocks = max(cached.blocks, uint64(len(data)/BlockBytes))
	return nil
}

// indexedPrefix returns the data blocks of a truncated tar file, as far as they match the index.
func indexedPrefix(file []byte, indexed part) []byte {
	found, data, _ := parsePart(file) // only a read of the blocks after a fault must fail
	have, want := found.Data.set(), indexed.Data.set()
	different := roaring64.Xor(have, want)
	if different.IsEmpty() {
		return data
	}
	matching := roaring64.And(have, want).Rank(different.Minimum())
	return data[:matching*BlockBytes]
}
