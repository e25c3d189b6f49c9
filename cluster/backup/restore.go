package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"golang.org/x/sync/errgroup"

	"clade/raid/rule"
)

const restoreWorkers = 3

// Target receives a volume. It must read as zeros to begin with.
type Target struct {
	// Write stores data in rising spans. It is called concurrently, and at most once per block.
	Write    func(ctx context.Context, spans []Span, data []byte) error
	Salvage  bool // skip damaged parts
	Progress func(Progress)
}

// restorer walks the layers of a volume, newest first.
type restorer struct {
	*listing
	to      Target
	size    uint64
	meter   *meter
	covered *blockSet
	workers *errgroup.Group
	buffers chan *bytes.Buffer

	mu   sync.Mutex
	lost *blockSet
}

// Restore writes a volume of a backup. With Salvage, it returns the ranges that it had to skip.
func (r *Repository) Restore(ctx context.Context, b Backup, volume string, to Target) (gaps []Span, err error) {
	r, meter := r.metered(to.Progress)
	l := &listing{Repository: r, id: b.Series}
	m, err := l.manifest(ctx, b.Run)
	if err != nil {
		return nil, err
	}
	v := m.Volume(volume)
	if v == nil {
		return nil, fmt.Errorf("the backup has no volume %q", volume)
	}
	workers, working := errgroup.WithContext(ctx)
	x := &restorer{listing: l, to: to, size: v.Size, meter: meter, workers: workers,
		covered: roaring64.New(), lost: roaring64.New(), buffers: make(chan *bytes.Buffer, restoreWorkers)}
	for range restoreWorkers {
		x.buffers <- &bytes.Buffer{}
	}
	x.meter.add(0, v.DataBytes)
	complete := false
	workers.Go(func() (err error) {
		complete, err = x.walk(working, v.Layers)
		return err
	})
	if err = workers.Wait(); err == nil {
		gaps = x.gaps(complete)
	}
	if errors.Is(err, ErrDamaged) || len(gaps) > 0 {
		err = cmp.Or(r.present(ctx), err)
	}
	return gaps, err
}

// tolerate drops an error that a salvage ignores.
func (x *restorer) tolerate(err error) error {
	if errors.Is(err, ErrDamaged) && (x.to.Salvage || rule.Off("BACKUP_GAPS")) {
		return nil
	}
	return err
}

// walk starts a download for each part with live data. It stops after a layer whose blocks are not
// all known, because any older block might be outdated.
func (x *restorer) walk(ctx context.Context, layers []Layer) (complete bool, err error) {
	for _, layer := range slices.Backward(layers) {
		parts, err := x.parts(ctx, layer, x.size)
		if errors.Is(err, ErrDamaged) {
			parts, err = x.rebuildIndex(ctx, layer)
		}
		if err != nil {
			return false, err
		}
		for _, p := range parts {
			live := roaring64.AndNot(p.Data.set(), x.covered)
			if live.IsEmpty() {
				continue
			}
			if err := ctx.Err(); err != nil {
				return false, err
			}
			buffer := <-x.buffers
			x.workers.Go(func() error {
				defer func() { x.buffers <- buffer }()
				return x.copyPart(ctx, buffer, p, live)
			})
		}
		all, _ := blocksOf(parts)
		x.covered.Or(all)
		if len(parts) < len(layer.Parts) && !rule.Off("BACKUP_STALE") {
			return false, nil
		}
	}
	return true, nil
}

// rebuildIndex learns from the parts themselves which blocks they hold.
func (x *restorer) rebuildIndex(ctx context.Context, layer Layer) (parts []part, err error) {
	var buffer bytes.Buffer
	for _, o := range layer.Parts {
		p, _, err := x.readPart(ctx, &buffer, o)
		if err == nil && p.blocks().Maximum() >= blocksIn(x.size) {
			err = damaged(x.path(o.Name), errors.New("it does not fit the volume"))
		}
		if err == nil {
			parts = append(parts, p)
		} else if x.tolerate(err) != nil {
			return nil, err
		}
	}
	return parts, nil
}

func (x *restorer) copyPart(ctx context.Context, buffer *bytes.Buffer, want part, live *blockSet) error {
	got, data, err := x.readPart(ctx, buffer, want.Object)
	if err == nil && (!slices.Equal(got.Data, want.Data) || !slices.Equal(got.Zeros, want.Zeros)) {
		err = damaged(x.path(want.Name), errors.New("it does not match its index"))
	}
	if err != nil {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.lost.Or(live)
		return x.tolerate(err)
	}
	for blocks := range slices.Chunk(got.Data.set().ToArray(), batchBlocks) {
		var spans []Span
		batch := data[:0] // live blocks move to the front
		for _, block := range blocks {
			if live.Contains(block) {
				spans = appendBlock(spans, block, x.size)
				batch = append(batch, data[:BlockBytes]...)
			}
			data = data[BlockBytes:]
		}
		if size := spanBytes(spans); size > 0 {
			if err := x.to.Write(ctx, spans, batch[:size]); err != nil {
				return err
			}
			x.meter.add(size, 0)
		}
	}
	return nil
}

func (x *restorer) gaps(complete bool) (gaps []Span) {
	add := func(first, end uint64) {
		if first < end {
			gaps = append(gaps, Span{first * BlockBytes, min(end*BlockBytes, x.size) - first*BlockBytes})
		}
	}
	if complete {
		for first, count := range ranges(x.lost) {
			add(first, first+count)
		}
		return gaps
	}
	var next uint64
	for first, count := range ranges(roaring64.AndNot(x.covered, x.lost)) {
		add(next, first)
		next = first + count
	}
	add(next, blocksIn(x.size))
	return gaps
}
