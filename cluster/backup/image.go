package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sort"
	"sync"
)

// Image reads one volume of a backup at any offset, and downloads only what that needs.
type Image struct {
	size    uint64
	waiting func(cause string)

	mu     sync.Mutex
	from   *listing
	layers []imageLayer // oldest first
	cache  partCache
}

// imageLayer is a layer whose index is loaded when a read first reaches it.
type imageLayer struct {
	Layer
	parts []imagePart
	fault error // neither the index nor the parts tell which blocks the layer has
}

type imagePart struct {
	part
	first, last uint64 // its lowest and highest block
}

// OpenImage returns a volume of a backup. Its reads wait out outages, and report them to waiting.
// Downloaded data is cached in unnamed files in dir.
func (r *Repository) OpenImage(ctx context.Context, b Backup, volume, dir string,
	waiting func(cause string)) (*Image, error) {
	l := &listing{Repository: r, id: b.Series}
	m, err := l.manifest(WaitOutOutages(ctx, waiting), b.Run)
	if err != nil {
		return nil, err
	}
	v := m.Volume(volume)
	if v == nil {
		return nil, fmt.Errorf("the backup has no volume %q", volume)
	}
	x := &Image{size: v.Size, waiting: waiting, from: l, cache: partCache{dir: dir, limit: cachedPartsMax}}
	for _, layer := range v.Layers {
		x.layers = append(x.layers, imageLayer{Layer: layer})
	}
	return x, nil
}

// Size returns the volume's size in bytes.
func (x *Image) Size() int64 { return int64(x.size) }

// Close frees the cache.
func (x *Image) Close() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.cache.shrink(0)
}

// ReadAt fills p. Damage fails the read: it never yields zeros, or the data of an older backup.
func (x *Image) ReadAt(ctx context.Context, p []byte, offset int64) error {
	if offset < 0 || offset > x.Size()-int64(len(p)) {
		return io.ErrUnexpectedEOF
	}
	ctx = WaitOutOutages(ctx, x.waiting)
	r := imageRead{first: uint64(offset) / BlockBytes, end: blocksIn(uint64(offset) + uint64(len(p)))}
	r.missing = r.end - r.first
	r.found = make([]bool, r.missing)
	r.data = make([]byte, r.missing*BlockBytes)
	x.mu.Lock()
	defer x.mu.Unlock()
	for i := len(x.layers) - 1; i >= 0 && r.missing > 0; i-- {
		if err := x.readLayer(ctx, &x.layers[i], &r); err != nil {
			return err
		}
	}
	copy(p, r.data[offset%BlockBytes:])
	return nil
}

// imageRead is a range of blocks that is being collected, from the newest layer down.
type imageRead struct {
	first, end, missing uint64
	found               []bool
	data                []byte
}

// claim marks the missing blocks that the extents have as found. It returns each block's data, by
// its position among the extents' blocks, and the highest of these positions.
func (r *imageRead) claim(e extents) (blocks map[uint64][]byte, highest uint64) {
	blocks = map[uint64][]byte{}
	var end, position uint64
	for i := 0; i < len(e) && end < r.end; i += 2 {
		first := end + e[i]
		end = first + e[i+1]
		for block := max(first, r.first); block < min(end, r.end); block++ {
			if at := block - r.first; !r.found[at] {
				r.found[at] = true
				r.missing--
				highest = position + block - first
				blocks[highest] = r.data[at*BlockBytes:][:BlockBytes]
			}
		}
		position += e[i+1]
	}
	return blocks, highest
}

func (x *Image) readLayer(ctx context.Context, layer *imageLayer, r *imageRead) error {
	if err := x.loadIndex(ctx, layer); err != nil {
		return err
	}
	parts := layer.parts
	start := sort.Search(len(parts), func(i int) bool { return parts[i].last >= r.first })
	for i := start; i < len(parts) && parts[i].first < r.end; i++ {
		r.claim(parts[i].Zeros)
		blocks, highest := r.claim(parts[i].Data)
		if len(blocks) == 0 {
			continue
		}
		file, err := x.cache.fetch(ctx, x.from, parts[i].part, highest+1)
		if err != nil {
			return err
		}
		for position, data := range blocks {
			if _, err := file.ReadAt(data, int64(position*BlockBytes)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (x *Image) loadIndex(ctx context.Context, layer *imageLayer) error {
	if layer.parts != nil || layer.fault != nil {
		return layer.fault
	}
	parts, err := x.from.parts(ctx, layer.Layer, x.size)
	if errors.Is(err, ErrDamaged) {
		parts, err = x.from.rebuildIndex(ctx, layer.Layer, x.size, false)
	}
	if errors.Is(err, ErrDamaged) {
		layer.fault = err
	}
	for _, p := range parts {
		blocks := p.blocks()
		layer.parts = append(layer.parts, imagePart{p, blocks.Minimum(), blocks.Maximum()})
	}
	return err
}
