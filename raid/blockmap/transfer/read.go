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
)

// ErrForeign is the error for something that is no stream.
var ErrForeign = errors.New("this is not a stream from clade snapshot send")

// Interrupted is the error for a stream that ends too early, or is damaged. All records before it are good.
type Interrupted struct {
	Next  uint64 // where the copy can resume, in bytes
	Cause error
}

func (e *Interrupted) Error() string {
	return fmt.Sprintf("the copy was interrupted at byte %d of the volume: %v", e.Next, e.Cause)
}

func (e *Interrupted) Unwrap() error { return e.Cause }

var (
	errCut     = errors.New("the stream is truncated")
	errDamaged = errors.New("the stream is damaged")
)

// Record is a part of the volume.
type Record struct {
	Offset uint64
	Bytes  uint64
	Data   []byte // valid until the next call; nil: zeros
}

// Reader reads a stream.
type Reader struct {
	Header     Header
	Properties Properties // valid once Next has returned io.EOF

	r    io.Reader
	hash *xxh3.Hasher
	next uint64
	sum  uint32 // of the last record
	head [recordBytes]byte
	data []byte
	err  error
}

// NewReader reads the header of a stream.
func NewReader(r io.Reader) (*Reader, error) {
	b := make([]byte, headerBytes)
	n, err := io.ReadFull(r, b)
	switch {
	case n < len(magic) || [8]byte(b) != magic:
		if n == 0 && err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		return nil, ErrForeign
	case err != nil:
		return nil, &Interrupted{Cause: cause(err)}
	case binary.LittleEndian.Uint32(b[headerBytes-4:]) != crc32.Checksum(b[:headerBytes-4], castagnoli):
		return nil, &Interrupted{Cause: errDamaged}
	}
	le := binary.LittleEndian
	if v, flags := le.Uint32(b[8:]), le.Uint32(b[12:]); v != version || flags != 0 {
		return nil, fmt.Errorf("a later release of Clade has written this stream (version %d, flags %#x); this one reads version %d", v, flags, version)
	}
	s := &Reader{r: r, hash: xxh3.New(), data: make([]byte, RecordBytesMax)}
	s.Header = Header{
		From: le.Uint64(b[16:]), Name: string(bytes.TrimRight(b[24:88], "\x00")), ID: [16]byte(b[88:]), Base: [16]byte(b[104:]),
		Size: le.Uint64(b[120:]), TimeMs: int64(le.Uint64(b[128:])),
	}
	if err := s.Header.Check(); err != nil {
		return nil, fmt.Errorf("the stream cannot be received: %w", err)
	}
	s.next, s.sum = s.Header.From, le.Uint32(b[headerBytes-4:])
	_, _ = s.hash.Write(b)
	return s, nil
}

func cause(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errCut
	}
	return err
}

// Next returns the next record. At the end it returns io.EOF if the whole stream has come as it was written; only then may the snapshot be taken.
func (s *Reader) Next() (r Record, err error) {
	if s.err == nil {
		r, s.err = s.record()
	}
	if s.err != nil && !errors.Is(s.err, io.EOF) {
		return Record{}, &Interrupted{Next: s.next, Cause: s.err}
	}
	return r, s.err
}

func (s *Reader) record() (r Record, err error) {
	b := s.head[:]
	if _, err := io.ReadFull(s.r, b); err != nil {
		return r, cause(err)
	}
	r.Offset = binary.LittleEndian.Uint64(b)
	length := binary.LittleEndian.Uint32(b[8:])
	data := s.data[:0]
	if length&zerosBit == 0 && length <= RecordBytesMax {
		data = s.data[:length]
	}
	if _, err := io.ReadFull(s.r, data); err != nil {
		return r, cause(err)
	}
	sum := sumOf(s.sum, b, data)
	if binary.LittleEndian.Uint32(b[12:]) != sum {
		return r, errDamaged
	}
	s.sum = sum
	_, _ = s.hash.Write(b)
	_, _ = s.hash.Write(data)
	if r.Offset == atEnd {
		s.Properties.Strict = length&strictEnd == strictEnd
		return r, s.end()
	}
	r.Bytes = uint64(length &^ zerosBit)
	if length&zerosBit == 0 {
		r.Data = data
	}
	if (length&zerosBit == 0 && length > RecordBytesMax) || r.Bytes > ZerosMax {
		return Record{}, errDamaged
	}
	if r.Offset < s.next || r.Offset > s.Header.Size || r.Bytes > s.Header.Size-r.Offset || r.Bytes == 0 || (r.Offset|r.Bytes)%raid.SectorBytes != 0 {
		return r, errDamaged
	}
	s.next = r.Offset + r.Bytes
	return r, nil
}

// end compares the sum of the whole stream.
func (s *Reader) end() error {
	want := s.hash.Sum128().Bytes()
	var got [sumBytes]byte
	if _, err := io.ReadFull(s.r, got[:]); err != nil {
		return cause(err)
	}
	if got != want {
		return errDamaged
	}
	return io.EOF
}
