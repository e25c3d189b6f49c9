package lab

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"clade/store/device"
)

// A drive that ignores flushes loses any subset of its last writes in a power cut. The lab imitates
// that from outside, so the nodes do their I/O as in production. It copies a disk while the node
// keeps writing, which yields a recent version of each page. After the power cut, it puts some of
// those pages back.

// IgnoreFlushes replaces the images of nodes. Unlike TakeImages, it pauses a node only while its
// data directory is copied, so the image of a data disk is not from one moment.
func (l *Lab) IgnoreFlushes(names ...string) error {
	nodes, err := l.allNamed(names)
	for k := 0; err == nil && k < len(nodes); k++ {
		err = l.takeLiveImage(nodes[k])
	}
	return err
}

func (l *Lab) takeLiveImage(i int) error {
	if err := l.clearImage(i); err != nil {
		return err
	}
	dir := l.imageDir(i)
	err := l.whilePaused([]int{i}, func() error { return copyInto(dir, []string{l.nodeDir(l.Nodes[i].Name)}) })
	for _, file := range l.diskFiles(i) {
		if err == nil {
			err = copyLive(filepath.Join(dir, filepath.Base(file)), file)
		}
	}
	if err != nil {
		return errors.Join(fmt.Errorf("lab: image of %s: %w", l.Nodes[i].Name, err), os.RemoveAll(dir))
	}
	return nil
}

// LoseCaches cuts the power of nodes. Each page of their data disks then returns to its version in
// the image with the given probability. It returns how many pages went back. The nodes stay off.
func (l *Lab) LoseCaches(share float64, rnd *rand.Rand, names ...string) (pages int, _ error) {
	nodes, err := l.switchOffImaged(names)
	if err != nil {
		return 0, err
	}
	for _, i := range nodes {
		for _, file := range l.diskFiles(i) {
			image := filepath.Join(l.imageDir(i), filepath.Base(file))
			n, err := revertPages(file, image, func() bool { return rnd.Float64() < share })
			if pages += n; err != nil {
				return pages, fmt.Errorf("lab: cache of %s: %w", file, err)
			}
		}
	}
	return pages, nil
}

// copyLive copies a sparse file that is being written. It bypasses the page cache, where a read
// that races with a direct write could leave an outdated page for the node to find.
func copyLive(to, from string) error {
	source, err := os.OpenFile(from, os.O_RDONLY|unix.O_DIRECT, 0)
	if errors.Is(err, unix.EINVAL) { // the file system has no direct I/O
		source, err = os.Open(from)
	}
	if err != nil {
		return err
	}
	defer source.Close() //nolint:errcheck // only read
	target, err := os.Create(to)
	if err != nil {
		return err
	}
	size, err := source.Seek(0, io.SeekEnd)
	if err == nil {
		err = errors.Join(target.Truncate(size), eachChunk(source, func(chunk []byte, offset int64) error {
			_, err := target.WriteAt(chunk, offset)
			return err
		}))
	}
	return errors.Join(err, target.Close())
}

// revertPages asks lost about each page of a file that differs from its image, and puts the lost
// ones back.
func revertPages(file, image string, lost func() bool) (pages int, _ error) {
	old, err := os.Open(image)
	if err != nil {
		return 0, err
	}
	defer old.Close() //nolint:errcheck // only read
	disk, err := os.OpenFile(file, os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	before := make([]byte, mib)
	err = eachChunk(disk, func(chunk []byte, offset int64) error {
		_, err := old.ReadAt(before[:len(chunk)], offset)
		for at := 0; err == nil && at < len(chunk); at += device.PageBytes {
			end := min(at+device.PageBytes, len(chunk))
			if !bytes.Equal(chunk[at:end], before[at:end]) && lost() {
				pages++
				_, err = disk.WriteAt(before[at:end], offset+int64(at))
			}
		}
		return err
	})
	return pages, errors.Join(err, disk.Sync(), disk.Close())
}

// eachChunk reads a file in pieces of 1 MiB, and skips those that are holes.
func eachChunk(f *os.File, do func(chunk []byte, offset int64) error) error {
	buffer := device.AlignedBytes(mib)[:mib]
	for offset := int64(0); ; offset += mib {
		data, err := f.Seek(offset, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return nil
		} else if err != nil {
			return err
		}
		offset = data / mib * mib
		n, err := unix.Pread(int(f.Fd()), buffer, offset)
		if err == nil {
			err = do(buffer[:n], offset)
		}
		if err != nil {
			return err
		}
	}
}
