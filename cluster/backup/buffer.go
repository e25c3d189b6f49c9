package backup

import "io"

const pageBytes = 64 << 10

// pagedBuffer holds an object that is to be uploaded. It takes only as much memory as the object
// needs after compression, and grows without copying.
type pagedBuffer struct {
	pages []*[pageBytes]byte
	size  int64
}

func (b *pagedBuffer) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		if b.size == int64(len(b.pages))*pageBytes {
			b.pages = append(b.pages, new([pageBytes]byte))
		}
		n := copy(b.pages[b.size/pageBytes][b.size%pageBytes:], rest)
		b.size += int64(n)
		rest = rest[n:]
	}
	return len(p), nil
}

// ReadAt serves only reader, which stays within the size.
func (b *pagedBuffer) ReadAt(p []byte, offset int64) (int, error) {
	for rest := p; len(rest) > 0; {
		n := copy(rest, b.pages[offset/pageBytes][offset%pageBytes:])
		offset += int64(n)
		rest = rest[n:]
	}
	return len(p), nil
}

func (b *pagedBuffer) reader() io.ReadSeeker { return io.NewSectionReader(b, 0, b.size) }
