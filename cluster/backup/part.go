package backup

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
)

var zeroBlock [BlockBytes]byte

// partWriter writes the tar file of a part.
type partWriter struct {
	tar         *tar.Writer
	stored      *blockSet // see plan
	data, zeros *blockSet
	count       uint64 // of both sets
}

func newPartWriter(out io.Writer, stored *blockSet) *partWriter {
	return &partWriter{tar: tar.NewWriter(out), stored: stored, data: roaring64.New(), zeros: roaring64.New()}
}

// add writes rising blocks, with one entry for each extent.
func (w *partWriter) add(blocks []uint64, data []byte) error {
	// setFor returns nil for zeros that hide no older data.
	setFor := func(i int) *blockSet {
		switch {
		case !bytes.Equal(data[i*BlockBytes:][:BlockBytes], zeroBlock[:]):
			return w.data
		case w.stored.Contains(blocks[i]):
			return w.zeros
		}
		return nil
	}
	for start, end := 0, 0; start < len(blocks); start = end {
		set := setFor(start)
		for end++; end < len(blocks) && blocks[end] == blocks[end-1]+1 && setFor(end) == set; {
			end++
		}
		if set == nil {
			continue
		}
		set.AddMany(blocks[start:end])
		w.count += uint64(end - start)
		var body []byte
		if set == w.data {
			body = data[start*BlockBytes : end*BlockBytes]
		}
		header := &tar.Header{Name: fmt.Sprintf("%d+%d", blocks[start], end-start), Size: int64(len(body)), Mode: 0o600}
		if err := w.tar.WriteHeader(header); err != nil {
			return err
		}
		if _, err := w.tar.Write(body); err != nil {
			return err
		}
	}
	return nil
}

// fileBytes estimates the size of the part's tar file.
func (p part) fileBytes() int {
	const headerBytes, spareHeaders = 512, 64 // for the trailer, and for extents that were split
	size := ((len(p.Data)+len(p.Zeros))/2 + spareHeaders) * headerBytes
	for i := 1; i < len(p.Data); i += 2 {
		size += int(p.Data[i]) * BlockBytes
	}
	return size
}

// readPart downloads a part. It returns the part's description, and its data blocks in rising
// order, which are valid until the buffer is used again.
func (l *listing) readPart(ctx context.Context, buffer *bytes.Buffer, o Object) (part, []byte, error) {
	if o.Bytes > 1<<20 && int64(buffer.Cap()) < o.Bytes/2 {
		buffer.Reset()
		buffer.Grow(partBytesMax) // growing by doubling would waste memory
	}
	if err := l.get(ctx, buffer, l.path(o.Name), partBytesMax); err != nil {
		if errors.Is(err, ErrDamaged) {
			l.suspects.Store(l.path(o.Name), true)
		}
		return part{}, nil, err
	}
	p, data, err := parsePart(buffer.Bytes())
	if err != nil {
		return part{}, nil, damaged(l.path(o.Name), err)
	}
	p.Object = o
	return p, data, nil
}

// rebuildIndex learns from the parts themselves which blocks they hold. A salvage omits the
// damaged parts.
func (l *listing) rebuildIndex(ctx context.Context, layer Layer, size uint64, salvage bool) ([]part, error) {
	var parts []part
	var buffer bytes.Buffer
	for _, o := range layer.Parts {
		p, _, err := l.readPart(ctx, &buffer, o)
		if err == nil && p.blocks().Maximum() >= blocksIn(size) {
			err = damaged(l.path(o.Name), errors.New("it does not fit the volume"))
		}
		if err == nil {
			parts = append(parts, p)
		} else if !salvage || !errors.Is(err, ErrDamaged) {
			return nil, err
		}
	}
	return parts, nil
}

// parsePart checks a tar file, and moves its data blocks to the front. With an error, it also
// returns the whole blocks before the fault, so that the beginning of a part can be used.
func parsePart(file []byte) (part, []byte, error) {
	rest := bytes.NewReader(file)
	entries := tar.NewReader(rest)
	data, zeros := roaring64.New(), roaring64.New()
	packed := file[:0]
	parsed := func() part { return part{Data: extentsOf(data), Zeros: extentsOf(zeros)} }
	var next, total uint64
	for {
		header, err := entries.Next() // also reports that the previous entry was truncated
		if errors.Is(err, io.EOF) && total > 0 {
			return parsed(), packed, nil
		} else if err != nil {
			return parsed(), packed, err
		}
		first, count := parseEntryName(header.Name)
		total += count
		sized := header.Size == 0 || uint64(header.Size) == count*BlockBytes
		plain := header.Typeflag == tar.TypeReg && header.PAXRecords == nil
		if count == 0 || first < next || total > partBlocksMax || !sized || !plain {
			return parsed(), packed, fmt.Errorf("invalid entry %.50q", header.Name)
		}
		next = first + count
		if header.Size == 0 {
			addRange(zeros, first, next)
			continue
		}
		present := min(count, uint64(rest.Len()/BlockBytes))
		addRange(data, first, first+present)
		packed = append(packed, file[len(file)-rest.Len():][:present*BlockBytes]...)
	}
}

// parseEntryName returns a count of 0 if the name is invalid.
func parseEntryName(name string) (first, count uint64) {
	left, right, _ := strings.Cut(name, "+")
	first, err := strconv.ParseUint(left, 10, 64)
	if err == nil {
		count, err = strconv.ParseUint(right, 10, 32)
	}
	if err != nil || first >= volumeBytesMax/BlockBytes {
		return 0, 0
	}
	return first, count
}
