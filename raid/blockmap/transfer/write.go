package transfer

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/zeebo/xxh3"

	"clade/raid"
	"clade/raid/blockmap"
)

// The format.
const (
	headerBytes = 140
	recordBytes = 16
	sumBytes    = 16
	version     = 1
	zerosBit    = 1 << 31
	atEnd       = 1<<64 - 1
	strictEnd   = zerosBit | 1 // the length of the last record, if the volume is strict

	// RecordBytesMax is the most data that one record has.
	RecordBytesMax = 1 << 20
	// ZerosMax is the most zeros that one record stands for.
	ZerosMax = 1 << 30
)

var magic = [8]byte([]byte("CLADESND"))

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Header says what a stream has.
type Header struct {
	ID     [16]byte
	Base   [16]byte // the older snapshot that the receiver has to have; 0: none
	Name   string
	TimeMs int64
	Size   uint64 // bytes
	From   uint64 // what lies before it is left out
}

func (h *Header) encode() []byte {
	b := make([]byte, headerBytes)
	le := binary.LittleEndian
	copy(b, magic[:])
	le.PutUint32(b[8:], version)
	le.PutUint64(b[16:], h.From)
	copy(b[24:], h.Name)
	copy(b[88:], h.ID[:])
	copy(b[104:], h.Base[:])
	le.PutUint64(b[120:], h.Size)
	le.PutUint64(b[128:], uint64(h.TimeMs))
	le.PutUint32(b[headerBytes-4:], crc32.Checksum(b[:headerBytes-4], castagnoli))
	return b
}

// Properties are the settings of a volume that travel with its snapshots. They are at the end of a
// stream, where earlier releases ignore them; those reject any flag in the header.
type Properties struct {
	Strict bool
}

// Writer writes a stream.
type Writer struct {
	Properties Properties // Close writes them

	w     io.Writer
	hash  *xxh3.Hasher
	next  uint64 // the first offset that a record may have
	size  uint64
	zeros uint64 // bytes of zeros before next that no record has yet
	sum   uint32 // of the last record
	head  [recordBytes]byte
}

// Check returns what is wrong with a header.
func (h *Header) Check() error {
	switch {
	case h.ID == [16]byte{}:
		return errors.New("the snapshot has no id")
	case h.Size%raid.SectorBytes != 0 || h.From%raid.SectorBytes != 0:
		return errors.New("the volume size and the resume offset must be multiples of 512 bytes")
	case h.ID == h.Base:
		return errors.New("the snapshot would be its own base")
	case h.From > h.Size:
		return fmt.Errorf("the resume offset is %d, but the snapshot has only %d bytes", h.From, h.Size)
	}
	return blockmap.CheckName(h.Name)
}

// NewWriter begins a stream.
func NewWriter(w io.Writer, h Header) (*Writer, error) {
	if err := h.Check(); err != nil {
		return nil, err
	}
	s, b := &Writer{w: w, hash: xxh3.New(), next: h.From, size: h.Size}, h.encode()
	s.sum = binary.LittleEndian.Uint32(b[headerBytes-4:])
	return s, s.write(b)
}

func (s *Writer) write(b []byte) error {
	_, _ = s.hash.Write(b) // never fails
	_, err := s.w.Write(b)
	return err
}

// seek goes to where some bytes are to be added.
func (s *Writer) seek(offset, n uint64) error {
	if offset < s.next || offset > s.size || n > s.size-offset {
		return fmt.Errorf("%d bytes at %d are out of order, or beyond the end at %d", n, offset, s.size)
	}
	if offset != s.next {
		if err := s.flush(); err != nil {
			return err
		}
		s.next = offset
	}
	return nil
}

// Zeros is Data for n bytes of zeros.
func (s *Writer) Zeros(offset, n uint64) error {
	if err := s.seek(offset, n); err != nil {
		return err
	}
	if s.zeros, s.next = s.zeros+n, s.next+n; s.zeros >= ZerosMax { // a receiver hears of a long run while it lasts
		return s.flush()
	}
	return nil
}

// Data adds bytes of the volume. Offsets rise. Blocks of zeros use no space.
func (s *Writer) Data(offset uint64, data []byte) error {
	if err := s.seek(offset, uint64(len(data))); err != nil {
		return err
	}
	for len(data) > 0 {
		n := zerosIn(data)
		if n > 0 {
			s.zeros += uint64(n)
			s.next += uint64(n)
			data = data[n:]
			continue
		}
		for n < len(data) && n < RecordBytesMax && zerosIn(data[n:]) == 0 {
			n = min(n+raid.BlockBytes, len(data), RecordBytesMax)
		}
		if err := s.flush(); err != nil {
			return err
		}
		if err := s.record(s.next, uint32(n), data[:n]); err != nil {
			return err
		}
		s.next += uint64(n)
		data = data[n:]
	}
	return nil
}

var zeroBlock [raid.BlockBytes]byte

// zerosIn returns how many bytes of zeros data begin with, in whole blocks or to the end.
func zerosIn(data []byte) (n int) {
	for n < len(data) {
		b := data[n:min(n+raid.BlockBytes, len(data))]
		if !bytes.Equal(b, zeroBlock[:len(b)]) {
			return n
		}
		n += len(b)
	}
	return n
}

// flush writes the zeros before next.
func (s *Writer) flush() error {
	for s.zeros > 0 {
		n := min(s.zeros, ZerosMax)
		if err := s.record(s.next-s.zeros, uint32(n)|zerosBit, nil); err != nil {
			return err
		}
		s.zeros -= n
	}
	return nil
}

// sumOf returns the sum of a record that comes after the one with the sum last.
func sumOf(last uint32, head, data []byte) uint32 {
	return crc32.Update(crc32.Update(last, castagnoli, head[:12]), castagnoli, data)
}

func (s *Writer) record(offset uint64, length uint32, data []byte) error {
	b := s.head[:]
	binary.LittleEndian.PutUint64(b, offset)
	binary.LittleEndian.PutUint32(b[8:], length)
	s.sum = sumOf(s.sum, b, data)
	binary.LittleEndian.PutUint32(b[12:], s.sum)
	if err := s.write(b); err != nil || len(data) == 0 {
		return err
	}
	return s.write(data)
}

// Close ends the stream: without it, a receiver takes the copy for interrupted.
func (s *Writer) Close() error {
	if err := s.flush(); err != nil {
		return err
	}
	var properties uint32
	if s.Properties.Strict {
		properties = strictEnd
	}
	if err := s.record(atEnd, properties, nil); err != nil {
		return err
	}
	sum := s.hash.Sum128().Bytes()
	_, err := s.w.Write(sum[:])
	return err
}
