package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
)

// A restore is a pipeline of three stages, which all see the parts in the same order: walk starts
// their downloads, write starts their writes, and retire frees their memory and records
// checkpoints.
const (
	indexesAhead   = 8
	partsAhead     = 16
	bytesAhead     = 4 * partBytesMax // the memory of all parts in the pipeline
	writesInFlight = 4
)

// Target receives a volume. It must read as zeros to begin with.
type Target struct {
	// Write stores data in rising spans. It is called concurrently, and at most once per block.
	Write    func(ctx context.Context, spans []Span, data []byte) error
	Salvage  bool // skip damaged parts
	Progress func(Progress)

	// Checkpoint is optional. It records that the first doneBytes of the backup's data have been
	// written, in an order that depends only on the manifest. Checkpoints outlive the program, so
	// that order must never change. No checkpoint passes a gap, which a resumed restore would miss.
	Checkpoint func(ctx context.Context, doneBytes uint64) error
	// ResumeAt is the last checkpoint of an interrupted restore of the same backup.
	ResumeAt uint64
}

// restorer walks the layers of a volume, newest first.
type restorer struct {
	from    *listing
	to      Target
	size    uint64
	meter   *meter
	tasks   *errgroup.Group // all goroutines; the first error cancels the others
	memory  *semaphore.Weighted
	buffers chan *bytes.Buffer // for as many large parts as memory admits

	covered  *blockSet // by the layers that walk has passed
	position uint64    // the live data of the parts that walk has passed
	complete bool      // walk knows the blocks of all parts so far
	lost     *blockSet // belongs to retire
}

// partCopy is a part in the pipeline.
type partCopy struct {
	part
	live       *blockSet // its blocks that no newer layer has
	checkpoint uint64    // 0: it has none

	downloaded chan struct{}
	buffer     *bytes.Buffer
	data       []byte // nil: the part is damaged
	written    chan struct{}
	batches    int // how many values written will get
}

// Restore writes a volume of a backup. With Salvage, it returns the ranges that it had to skip. It
// waits out outages, also in any Retry that the target calls with the given context.
func (r *Repository) Restore(ctx context.Context, b Backup, volume string, to Target) (gaps []Span, err error) {
	ctx, r, meter := r.metered(ctx, to.Progress)
	l := &listing{Repository: r, id: b.Series}
	m, err := l.manifest(ctx, b.Run)
	if err != nil {
		return nil, err
	}
	v := m.Volume(volume)
	if v == nil {
		return nil, fmt.Errorf("the backup has no volume %q", volume)
	}
	meter.add(0, v.DataBytes)
	tasks, ctx := errgroup.WithContext(ctx)
	x := &restorer{from: l, to: to, size: v.Size, meter: meter, tasks: tasks, complete: true,
		memory: semaphore.NewWeighted(bytesAhead), covered: roaring64.New(), lost: roaring64.New()}
	x.buffers = make(chan *bytes.Buffer, bytesAhead/partBytesMax)
	for range cap(x.buffers) {
		x.buffers <- &bytes.Buffer{}
	}
	// The memory limit admits at most partsAhead parts, so sending to these never blocks.
	downloading := make(chan *partCopy, partsAhead)
	writing := make(chan *partCopy, partsAhead)
	tasks.Go(func() error { return x.walk(ctx, v.Layers, downloading) })
	tasks.Go(func() error { return x.write(ctx, downloading, writing) })
	tasks.Go(func() error { return x.retire(ctx, writing) })
	if err := tasks.Wait(); err != nil {
		return nil, err
	}
	return x.gaps(), nil
}

// await receives the result of a task. A task that fails sends none, and cancels the context.
func await[T any](ctx context.Context, result <-chan T) (value T, _ error) {
	select {
	case value = <-result:
		return value, nil
	case <-ctx.Done():
		return value, context.Cause(ctx)
	}
}

// tolerate drops an error that a salvage ignores.
func (x *restorer) tolerate(err error) error {
	if errors.Is(err, ErrDamaged) && x.to.Salvage {
		return nil
	}
	return err
}

// walk starts a download for each part with live data. It stops after a layer whose blocks are not
// all known, because any older block might be outdated.
func (x *restorer) walk(ctx context.Context, layers []Layer, downloading chan<- *partCopy) error {
	defer close(downloading)
	var indexes []<-chan []part
	for i, layer := range slices.Backward(layers) {
		for len(indexes) < min(indexesAhead, i+1) {
			indexes = append(indexes, x.fetchIndex(ctx, layers[i-len(indexes)]))
		}
		parts, err := await(ctx, indexes[0])
		indexes = indexes[1:]
		if err == nil && parts == nil {
			parts, err = x.from.rebuildIndex(ctx, layer, x.size, x.to.Salvage)
		}
		if err != nil {
			return err
		}
		x.complete = len(parts) == len(layer.Parts)
		for _, p := range parts {
			if err := x.start(ctx, p, downloading); err != nil {
				return err
			}
		}
		all, _ := blocksOf(parts)
		x.covered.Or(all)
		if !x.complete {
			break
		}
	}
	return nil
}

// fetchIndex delivers a layer's parts, or nil if its index is damaged.
func (x *restorer) fetchIndex(ctx context.Context, layer Layer) <-chan []part {
	result := make(chan []part, 1)
	x.tasks.Go(func() error {
		parts, err := x.from.parts(ctx, layer, x.size)
		if err != nil && !errors.Is(err, ErrDamaged) {
			return err
		}
		result <- parts
		return nil
	})
	return result
}

// start begins the download of a part, unless none of its data is needed.
func (x *restorer) start(ctx context.Context, p part, downloading chan<- *partCopy) error {
	c := &partCopy{part: p, live: roaring64.AndNot(p.Data.set(), x.covered)}
	liveBytes := min(c.live.GetCardinality()*BlockBytes, x.size-x.position)
	x.position += liveBytes
	if x.complete { // otherwise the position lacks the missing parts
		c.checkpoint = x.position
	}
	if c.live.IsEmpty() || (x.complete && x.position <= x.to.ResumeAt) {
		x.meter.add(liveBytes, 0)
		return nil
	}
	if err := x.memory.Acquire(ctx, c.memoryBytes()); err != nil {
		return context.Cause(ctx)
	}
	c.downloaded = make(chan struct{})
	x.tasks.Go(func() error { return x.download(ctx, c) })
	downloading <- c
	return nil
}

// memoryBytes returns the part's share of bytesAhead. Large parts reuse buffers of one size.
func (c *partCopy) memoryBytes() int64 {
	if c.fileBytes() > bytesAhead/partsAhead {
		return partBytesMax
	}
	return bytesAhead / partsAhead
}

func (x *restorer) download(ctx context.Context, c *partCopy) error {
	if c.memoryBytes() == partBytesMax {
		c.buffer = <-x.buffers
		c.buffer.Reset()
		c.buffer.Grow(partBytesMax)
	} else {
		c.buffer = bytes.NewBuffer(make([]byte, 0, c.fileBytes()+bytes.MinRead))
	}
	got, data, err := x.from.readPart(ctx, c.buffer, c.Object)
	if err == nil && (!slices.Equal(got.Data, c.Data) || !slices.Equal(got.Zeros, c.Zeros)) {
		err = damaged(x.from.path(c.Name), errors.New("it does not match its index"))
	}
	if err == nil {
		c.data = data
	} else if x.tolerate(err) != nil {
		return err
	}
	close(c.downloaded)
	return nil
}

// write keeps writesInFlight batches in flight, also from one part to the next.
func (x *restorer) write(ctx context.Context, downloading <-chan *partCopy, writing chan<- *partCopy) error {
	defer close(writing)
	inFlight := semaphore.NewWeighted(writesInFlight)
	for c := range downloading {
		if _, err := await(ctx, c.downloaded); err != nil {
			return err
		}
		c.written = make(chan struct{}, partBlocksMax/batchBlocks)
		for _, b := range c.liveBatches(x.size) {
			if err := inFlight.Acquire(ctx, 1); err != nil {
				return context.Cause(ctx)
			}
			c.batches++
			x.tasks.Go(func() error {
				if err := x.to.Write(ctx, b.spans, b.data); err != nil {
					return err
				}
				x.meter.add(uint64(len(b.data)), 0)
				inFlight.Release(1)
				c.written <- struct{}{}
				return nil
			})
		}
		writing <- c
	}
	return nil
}

// writeBatch has the arguments of one Target.Write.
type writeBatch struct {
	spans []Span
	data  []byte
}

// liveBatches compacts the part's data in place.
func (c *partCopy) liveBatches(volumeBytes uint64) (batches []writeBatch) {
	rest := c.data
	if rest == nil {
		return nil
	}
	for blocks := range slices.Chunk(c.Data.set().ToArray(), batchBlocks) {
		var spans []Span
		kept := 0
		for i, block := range blocks {
			if !c.live.Contains(block) {
				continue
			}
			if kept != i {
				copy(rest[kept*BlockBytes:], rest[i*BlockBytes:][:BlockBytes])
			}
			spans, kept = appendBlock(spans, block, volumeBytes), kept+1
		}
		if len(spans) > 0 {
			batches = append(batches, writeBatch{spans, rest[:spanBytes(spans)]})
		}
		rest = rest[len(blocks)*BlockBytes:]
	}
	return batches
}

// retire records a checkpoint only when all earlier parts have been written completely (BR3).
func (x *restorer) retire(ctx context.Context, writing <-chan *partCopy) error {
	unrecorded := 0
	for c := range writing {
		for range c.batches {
			if _, err := await(ctx, c.written); err != nil {
				return err
			}
		}
		if c.data == nil {
			x.lost.Or(c.live)
		}
		if c.memoryBytes() == partBytesMax {
			x.buffers <- c.buffer
		}
		x.memory.Release(c.memoryBytes())
		unrecorded += len(c.data)
		due := uint64(unrecorded) >= x.from.partBlocks*BlockBytes/2
		intact := c.checkpoint != 0 && x.lost.IsEmpty()
		if x.to.Checkpoint != nil && due && intact {
			if err := x.to.Checkpoint(ctx, c.checkpoint); err != nil {
				return err
			}
			unrecorded = 0
		}
	}
	return nil
}

func (x *restorer) gaps() (gaps []Span) {
	add := func(first, end uint64) {
		if first < end {
			gaps = append(gaps, Span{first * BlockBytes, min(end*BlockBytes, x.size) - first*BlockBytes})
		}
	}
	if x.complete {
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
