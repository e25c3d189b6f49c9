package backup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"golang.org/x/sync/errgroup"
)

const (
	batchBlocks  = 1024 // of one read from a snapshot, and of one write of a restore
	indexEvery   = 10 * time.Minute
	indexExtents = 1 << 17
)

// uploader turns the planned blocks of one volume into parts and indexes.
type uploader struct {
	run    *run
	member Member
	plan   *plan
	blocks roaring64.IntPeekable64 // still to be read
	batch  []byte

	sending   errgroup.Group // at most one part; it owns pending and result.UploadedBytes meanwhile
	pending   []part         // durable, and in no index yet
	indexedAt time.Time
	layers    []Layer
}

func (x *run) upload(ctx context.Context, m Member, p *plan) ([]Layer, error) {
	total := p.read.GetCardinality()
	u := &uploader{run: x, member: m, plan: p, blocks: p.read.Iterator(), indexedAt: time.Now(),
		batch: make([]byte, min(total, batchBlocks)*BlockBytes)}
	var buffers [2]pagedBuffer // one is filled while the other is uploaded
	var err error
	for turn := 0; err == nil && u.blocks.HasNext(); turn++ {
		err = u.sendPart(ctx, &buffers[turn%2])
	}
	// Write the index after a failure too, so that the next run can adopt the parts.
	err = cmp.Or(err, u.sending.Wait(), u.writeIndex(ctx))
	return u.layers, err
}

func (x *run) newName(kind string) string {
	x.objects++
	return fmt.Sprintf("%s/%s-%06d", x.result.Run, kind, x.objects)
}

// sendPart builds the next part, and starts its upload when the previous one has ended.
func (u *uploader) sendPart(ctx context.Context, buffer *pagedBuffer) error {
	buffer.size = 0
	name := u.run.newName("part")
	var w *partWriter
	err := u.run.seal(buffer, u.run.path(name), func(out io.Writer) error {
		w = newPartWriter(out, u.plan.stored)
		for w.count+min(batchBlocks, u.run.partBlocks) <= u.run.partBlocks && u.blocks.HasNext() {
			if err := u.copyBatch(ctx, w); err != nil {
				return err
			}
		}
		return w.tar.Close()
	})
	if err := cmp.Or(err, u.sending.Wait()); err != nil || w.count == 0 {
		return err
	}
	if u.indexDue() {
		if err := u.writeIndex(ctx); err != nil {
			return err
		}
	}
	u.plan.dataBlocks += w.data.GetCardinality()
	u.sending.Go(func() error {
		err := u.run.put(ctx, u.run.path(name), buffer, u.run.lockUntil)
		if err != nil {
			return err
		}
		u.run.result.UploadedBytes += uint64(buffer.size)
		u.pending = append(u.pending, part{Object{name, buffer.size}, extentsOf(w.data), extentsOf(w.zeros)})
		return nil
	})
	return nil
}

// copyBatch reads the next blocks from the snapshot, and adds them to the part.
func (u *uploader) copyBatch(ctx context.Context, w *partWriter) error {
	var blocks []uint64
	var spans []Span
	for uint64(len(blocks)) < min(batchBlocks, u.run.partBlocks) && u.blocks.HasNext() {
		block := u.blocks.Next()
		blocks = append(blocks, block)
		spans = appendBlock(spans, block, u.member.Size)
	}
	size := spanBytes(spans)
	if err := u.member.Source.Read(ctx, spans, u.batch[:size]); err != nil {
		return err
	}
	data := u.batch[:len(blocks)*BlockBytes]
	clear(data[size:])
	u.run.result.ReadBytes += size
	u.run.meter.add(uint64(len(data)), 0)
	return w.add(blocks, data)
}

func (u *uploader) indexDue() bool {
	count := 0
	for _, p := range u.pending {
		count += (len(p.Data) + len(p.Zeros)) / 2
	}
	return len(u.pending) == indexPartsMax || count >= indexExtents || time.Since(u.indexedAt) >= indexEvery
}

func (u *uploader) writeIndex(ctx context.Context) error {
	if len(u.pending) == 0 {
		return nil
	}
	name := u.run.newName("index")
	contents := index{u.member.Serial, u.member.Snapshot, u.pending}
	size, err := u.run.putJSON(ctx, u.run.path(name), contents, u.run.lockUntil)
	if err != nil {
		return err
	}
	layer := Layer{Index: Object{name, size}}
	for _, p := range u.pending {
		layer.Parts = append(layer.Parts, p.Object)
	}
	u.layers = append(u.layers, layer)
	u.run.result.UploadedBytes += uint64(size)
	u.pending = nil
	u.indexedAt = time.Now()
	return nil
}
