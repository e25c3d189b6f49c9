package nbd

import (
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"os"
	"sync"
)

// Scratch keeps what clients write in a temporary file, and leaves the volume as it is. So a file system on a snapshot can replay its journal.
type Scratch struct {
	file *os.File
	id   string // tells it from that of a server that was started anew
	name string // of the file, if the system did not let it be removed while it is open

	mu     sync.Mutex
	chunks map[int64]chunk // by the number of the chunk in the volume
}

// A chunk is the unit in which the file grows. It has as many sectors as a word has bits.
const (
	chunkSectors = 64
	chunkBytes   = chunkSectors * sector
)

type chunk struct {
	at      int64  // in the file
	written uint64 // a bit for each sector
}

// NewScratch makes a file without a name in dir; "" is the system's directory for temporary files.
func NewScratch(dir string) (*Scratch, error) {
	f, err := os.CreateTemp(dir, "clade-scratch-")
	if err != nil {
		return nil, fmt.Errorf("no scratch file: %w", err)
	}
	s := &Scratch{file: f, id: rand.Text(), chunks: map[int64]chunk{}}
	if os.Remove(f.Name()) != nil { // Windows
		s.name = f.Name()
	}
	return s, nil
}

// Close gives up all that was written.
func (s *Scratch) Close() error {
	err := s.file.Close()
	if s.name != "" {
		err = errors.Join(err, os.Remove(s.name))
	}
	return err
}

// byChunk cuts whole sectors at a byte offset where chunks end, and yields each part with its offset.
func byChunk(p []byte, at int64) iter.Seq2[int64, []byte] {
	return func(yield func(int64, []byte) bool) {
		for len(p) > 0 {
			n := min(int64(len(p)), chunkBytes-at%chunkBytes)
			if !yield(at, p[:n]) {
				return
			}
			p, at = p[n:], at+n
		}
	}
}

// write keeps whole sectors.
func (s *Scratch) write(p []byte, at int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for at, part := range byChunk(p, at) {
		c, ok := s.chunks[at/chunkBytes]
		if !ok {
			c.at = int64(len(s.chunks)) * chunkBytes
		}
		if _, err := s.file.WriteAt(part, c.at+at%chunkBytes); err != nil {
			return fmt.Errorf("scratch file: %w", err)
		}
		c.written |= (1<<(len(part)/sector) - 1) << (at % chunkBytes / sector)
		s.chunks[at/chunkBytes] = c
	}
	return nil
}

// cover puts what was written over whole sectors that were read from the volume.
func (s *Scratch) cover(p []byte, at int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for at, part := range byChunk(p, at) {
		c := s.chunks[at/chunkBytes]
		written := c.written >> (at % chunkBytes / sector)
		for from := 0; from < len(part) && written != 0; {
			to := from
			for ; to < len(part) && written&1 != 0; to += sector {
				written >>= 1
			}
			if _, err := s.file.ReadAt(part[from:to], c.at+at%chunkBytes+int64(from)); err != nil {
				return fmt.Errorf("scratch file: %w", err)
			}
			from, written = to+sector, written>>1
		}
	}
	return nil
}
