// Package diskimage reads the contents of raw and qcow2 disk images from files, block devices and
// pipes. It recognizes other formats, so that they are not mistaken for raw images (format.go,
// raw.go), and refuses sources that are in use (lock_linux.go).
package diskimage

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"uuid"

	"clade/cluster/refusal"
	"clade/cmd/clade/internal/diskimage/qcow2"
	"clade/raid"
)

// chunkBytes is the unit of reading.
const chunkBytes = qcow2.ClusterBytesMax

var (
	errEmpty     = refusal.Fail(refusal.Refused, "Check the command that produced it.", "it is empty")
	errTruncated = errors.New("the image is truncated")
	errChanged   = refusal.Refuse(refusal.InUse, "Stop the program that writes to it, or wait for it to finish.",
		"it changed during the import")
)

// Options say how to read an image.
type Options struct {
	Path   string // its extension must fit the contents, and errors suggest commands with it
	Format string // Raw or Qcow2; empty: detect it
	// NeedSize copies a raw image from a pipe to a temporary file first, to learn its size.
	NeedSize bool
}

// Image is the contents of a disk.
type Image struct {
	Size int64 // of a raw image in a pipe: 0 until Walk has returned
	// ID is the same for files with the same size, modification time and first chunk. For a pipe,
	// it is random.
	ID [16]byte

	opt      Options
	head     []byte    // the first headBytes of the input, or of the disk in a qcow2 image
	pipe     io.Reader // nil: use read
	read     func(chunk []byte, offset int64) error
	nextData func(offset int64) (int64, error) // skips holes
	changed  func() bool                       // since the file was opened
	unlock   func()
	spooled  *os.File
}

// Open checks the format of an image. The caller closes the input after the image.
func Open(input io.Reader, opt Options) (_ *Image, err error) {
	m := &Image{ID: uuid.New(), opt: opt, unlock: func() {}}
	if file, ok := input.(*os.File); ok && seekable(file) {
		err = m.openFile(file)
	} else {
		err = m.openPipe(bufio.NewReaderSize(input, headBytes))
	}
	if err == nil {
		err = m.checkSectors()
	}
	if err != nil {
		m.Close()
		return nil, adviseOnQcow2(opt.Path, err)
	}
	return m, nil
}

// seekable reports whether a file is a regular file or a block device that has not been read yet.
func seekable(file *os.File) bool {
	info, err := file.Stat()
	if err != nil || info.Mode().Type()&^os.ModeDevice != 0 {
		return false
	}
	offset, err := file.Seek(0, io.SeekCurrent)
	return err == nil && offset == 0
}

// choose returns the format of a qcow2 image, or nil for a raw copy.
func (m *Image) choose(file io.ReaderAt, size int64) (format *Format, _ error) {
	opt := m.opt
	if opt.Format != Raw {
		format = Detect(file, size)
	}
	switch {
	case size == 0:
		return nil, errEmpty
	case format == nil && opt.Format == Qcow2:
		return nil, refusal.Fail(refusal.Refused, "Omit --format.", "it is not a qcow2 image")
	case format != nil && format.Name != Qcow2:
		return nil, format.refuse(opt.Path, "it is a "+format.Name+" file, not a raw or qcow2 image")
	case format == nil && opt.Format != Raw:
		return nil, checkRaw(opt.Path, m.head)
	}
	return format, nil
}

func (m *Image) openFile(file *os.File) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	unlock, err := lock(file, info, m.opt.Path)
	if err != nil {
		return err
	}
	m.unlock = unlock
	m.changed = func() bool {
		now, err := file.Stat()
		return err == nil && now.Mode().IsRegular() && (now.Size() != info.Size() || now.ModTime() != info.ModTime())
	}
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	if m.head, err = io.ReadAll(io.NewSectionReader(file, 0, headBytes)); err != nil {
		return err
	}
	format, err := m.choose(file, size)
	if err != nil {
		return err
	}
	meantRaw := info.Mode()&os.ModeDevice != 0 || strings.HasSuffix(m.opt.Path, ".raw")
	if format != nil && m.opt.Format == "" && meantRaw { // a guest can write any header to its disk
		return refuseAsRaw("To convert it, add --format qcow2.",
			"it should be a raw disk, but begins like a qcow2 image")
	}
	sum := sha256.New()
	fmt.Fprintln(sum, size, info.ModTime().UnixNano(), format == nil)
	if _, err := io.Copy(sum, io.NewSectionReader(file, 0, chunkBytes)); err != nil {
		return err
	}
	if m.spooled == nil {
		m.ID = [16]byte(sum.Sum(nil))
	}
	if format != nil {
		return m.openQcow2(file, size)
	}
	m.Size = size
	m.read = func(chunk []byte, offset int64) error {
		n, err := file.ReadAt(chunk, offset)
		if errors.Is(err, io.EOF) {
			err = errTruncated
		}
		if err != nil {
			return fmt.Errorf("at byte %d: %w", offset+int64(n), err)
		}
		return nil
	}
	m.nextData = func(offset int64) (int64, error) { return seekData(file, offset), nil }
	return m.checkComplete()
}

func (m *Image) openPipe(pipe *bufio.Reader) error {
	head, err := pipe.Peek(headBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	m.head = bytes.Clone(head)
	format, err := m.choose(bytes.NewReader(head), int64(min(len(head), probeBytes))) // a footer is out of reach
	if err != nil {
		return err
	}
	if format == nil && !m.opt.NeedSize {
		m.pipe = pipe
		return nil
	}
	if err := m.spool(pipe); err != nil {
		return refusal.Fail(refusal.Failed, "Set TMPDIR to a directory with enough space. "+
			"With --size, a raw image needs no temporary file.", "copying it to a temporary file: %w", err)
	}
	return m.openFile(m.spooled)
}

// spool copies a pipe to a sparse file that has no name, so that a crash leaves nothing behind.
func (m *Image) spool(pipe io.Reader) (err error) {
	dir := cmp.Or(os.Getenv("TMPDIR"), "/var/tmp") // /tmp is often in memory
	if m.spooled, err = os.CreateTemp(dir, "clade-import-"); err != nil {
		return err
	}
	if err := os.Remove(m.spooled.Name()); err != nil {
		return err
	}
	size, err := walkPipe(pipe, func(offset int64, data []byte) (err error) {
		if bytes.Count(data, []byte{0}) < len(data) {
			_, err = m.spooled.WriteAt(data, offset)
		}
		return err
	})
	if err != nil {
		return err
	}
	return m.spooled.Truncate(size)
}

// Close releases the image's locks, and its temporary file if it has one.
func (m *Image) Close() {
	m.unlock()
	if m.spooled != nil {
		_ = m.spooled.Close() // its contents are no longer needed
	}
}

// Walk visits the chunks that may hold data, in ascending order. All others are zeros. The last
// chunk is padded to whole blocks. After an error, the visited data must be discarded.
func (m *Image) Walk(visit func(offset int64, data []byte) error) (err error) {
	if m.pipe != nil {
		m.Size, err = walkPipe(m.pipe, visit)
		return cmp.Or(err, m.checkComplete())
	}
	err = m.walkFile(visit)
	if m.changed() {
		return errChanged
	}
	return adviseOnQcow2(m.opt.Path, err)
}

func (m *Image) walkFile(visit func(offset int64, data []byte) error) (err error) {
	buffer := make([]byte, chunkBytes)
	for offset := int64(0); offset < m.Size; offset += chunkBytes {
		if offset, err = m.nextData(offset); err != nil || offset >= m.Size {
			return err
		}
		offset -= offset % chunkBytes
		data := buffer[:min(chunkBytes, m.Size-offset)]
		if err := m.read(data, offset); err != nil {
			return err
		}
		if err := visit(offset, padded(data)); err != nil {
			return err
		}
	}
	return nil
}

func walkPipe(pipe io.Reader, visit func(offset int64, data []byte) error) (size int64, _ error) {
	var buffer bytes.Buffer
	for {
		buffer.Reset()
		n, err := buffer.ReadFrom(io.LimitReader(pipe, chunkBytes))
		if err == nil && n > 0 {
			err = visit(size, padded(buffer.Bytes()))
		}
		size += n
		if err != nil || n < chunkBytes {
			return size, err
		}
	}
}

func padded(data []byte) []byte {
	missing := (raid.BlockBytes - len(data)%raid.BlockBytes) % raid.BlockBytes
	return append(data, make([]byte, missing)...)
}
