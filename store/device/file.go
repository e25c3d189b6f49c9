//go:build linux

package device

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// fileDevice is a regular file or a block device that only this process has open.
type fileDevice struct {
	f         *os.File
	through   *os.File    // the same, with O_DSYNC and, where that is possible, O_DIRECT
	direct    atomic.Bool // through has O_DIRECT
	size      int64
	memory    bool        // the file system is in memory: no read waits
	waits     atomic.Bool // it cannot tell whether a read would have to wait
	aio       aioWrite
	placed    aioPlaces
	reads     aioReads
	mapped    mapping
	fallbacks fallbacks
	cached    byteRange // see CacheWrites
	buffer    writeBuffer

	syncing sync.Mutex // held during Sync
	mu      sync.Mutex
	failed  error // of a Sync or a WriteThrough
}

// OpenFile opens a regular file or a block device as a Device, and locks it against other processes. A block device is also opened exclusively,
// which the kernel refuses while it is mounted or part of another device. Either conflict is ErrLocked. The caller closes it.
func OpenFile(path string) (Device, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("store: %w", err)
	}
	flags := os.O_RDWR
	block := info.Mode()&os.ModeDevice != 0 && info.Mode()&os.ModeCharDevice == 0
	switch {
	case block:
		flags |= unix.O_EXCL
		number := info.Sys().(*syscall.Stat_t).Rdev
		if err := checkZones(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(number), unix.Minor(number))); err != nil {
			return nil, fmt.Errorf("store: %s is %w", path, err)
		}
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("store: %s is neither a file nor a block device", path)
	}
	f, err := os.OpenFile(path, flags, 0)
	if errors.Is(err, unix.EBUSY) {
		return nil, fmt.Errorf("store: %s: %w", path, ErrLocked)
	}
	if err != nil {
		return nil, fmt.Errorf("store: %w", err)
	}
	d, err := lockFile(f)
	if err == nil {
		if block { // the kernel may have cached older data that was read while the device was written
			_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
		}
		d.aio.fallbacks, d.placed.fallbacks, d.reads.fallbacks = &d.fallbacks, &d.fallbacks, &d.fallbacks
		d.aio.freezable = !block
		var direct bool
		if d.through, direct, err = openAgain(path, f, unix.O_DSYNC); err == nil {
			d.direct.Store(direct)
			if d.placed.f, direct, err = openAgain(path, f, 0); err == nil {
				d.placed.never, d.placed.block = !direct || d.memory, block
				d.reads.f, d.reads.never = d.placed.f, d.placed.never
				d.finishOpening()
				return d, nil
			}
			_ = d.through.Close()
		}
	}
	_ = f.Close()
	return nil, fmt.Errorf("store: %s: %w", path, err)
}

// finishOpening maps a file that is in memory, and reports what a newly opened device lacks.
func (d *fileDevice) finishOpening() {
	if d.memory {
		if err := d.mapped.open(d.f, d.size); err != nil {
			d.fallbacks.add("mmap", "each write is a system call", err)
		}
	} else if !d.direct.Load() {
		d.fallbacks.add(lacksDirectIO, "all I/O goes through the page cache", nil)
	}
}

// What a device may lack, for Fallback.Lacks.
const (
	lacksDirectIO  = "direct I/O"
	lacksAIO       = "native AIO"
	lacksCachestat = "cachestat (needs Linux 6.5, and must pass the service's system call filter)"
)

func (d *fileDevice) fallbackLog() *fallbacks { return &d.fallbacks }

// openAgain opens the file f a second time, for writes past the page cache if the file system supports that (direct); writes through it cost a
// copy. Block devices cannot be opened exclusively twice.
func openAgain(path string, f *os.File, flags int) (t *os.File, direct bool, err error) {
	t, err = os.OpenFile(path, os.O_RDWR|flags, 0)
	if err != nil {
		return nil, false, err
	}
	mine, err := f.Stat()
	if err == nil {
		var other os.FileInfo
		if other, err = t.Stat(); err == nil && !os.SameFile(mine, other) {
			err = errors.New("was replaced while it was being opened")
		}
	}
	if err == nil {
		derr := setDirect(t, true)
		if direct = derr == nil; !direct && !errors.Is(derr, unix.EINVAL) {
			err = derr
		}
	}
	if err != nil {
		_ = t.Close()
		return nil, false, err
	}
	return t, direct, nil
}

// setDirect switches O_DIRECT; EINVAL: the file system has none.
func setDirect(f *os.File, on bool) error {
	flags, err := unix.FcntlInt(f.Fd(), unix.F_GETFL, 0)
	if err != nil {
		return fmt.Errorf("F_GETFL: %w", err)
	}
	if flags &^= unix.O_DIRECT; on {
		flags |= unix.O_DIRECT
	}
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETFL, flags); err != nil {
		return fmt.Errorf("O_DIRECT: %w", err)
	}
	return nil
}

// lookEnds is how long to wait for others that only look at a device: udev does whenever one appears, or was written, and holds a shared lock
// meanwhile.
const lookEnds = 4 * time.Second

// lock takes the exclusive lock. A process that uses the file has one, too: that is ErrLocked at once.
func lock(f *os.File) error {
	fd := int(f.Fd())
	enough := time.NewTimer(lookEnds)
	defer enough.Stop()
	again := time.NewTicker(5 * time.Millisecond)
	defer again.Stop()
	for {
		err := unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			return nil
		}
		if errors.Is(err, unix.EWOULDBLOCK) {
			if err = unix.Flock(fd, unix.LOCK_SH|unix.LOCK_NB); err == nil { // so the others' locks are shared ones
				err = unix.Flock(fd, unix.LOCK_UN)
			}
		}
		if errors.Is(err, unix.EWOULDBLOCK) {
			return ErrLocked
		}
		if err != nil {
			return fmt.Errorf("lock: %w", err)
		}
		select {
		case <-enough.C:
			return ErrLocked
		case <-again.C:
		}
	}
}

func lockFile(f *os.File) (*fileDevice, error) {
	if err := lock(f); err != nil {
		return nil, err
	}
	size, err := f.Seek(0, io.SeekEnd) // for block devices Stat returns 0
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	var fs unix.Statfs_t // for a block device this is the file system of /dev, which lies in memory
	memory := info.Mode().IsRegular() && unix.Fstatfs(int(f.Fd()), &fs) == nil && fs.Type == unix.TMPFS_MAGIC
	return &fileDevice{f: f, size: size, memory: memory}, nil
}

// Space returns how much space a disk file still needs on its file system to be fully allocated,
// and how much is free there: the file may be sparse. on is the same for all files on one file
// system. A block device needs no space.
func (d *fileDevice) Space() (lacks, free int64, on uint64, err error) {
	if d.placed.block {
		return 0, 0, 0, nil
	}
	return spaceOf(d.f, d.size)
}

func spaceOf(f *os.File, sizeBytes int64) (lacks, free int64, on uint64, err error) {
	var st unix.Stat_t
	var fs unix.Statfs_t
	if err := errors.Join(unix.Fstat(int(f.Fd()), &st), unix.Fstatfs(int(f.Fd()), &fs)); err != nil {
		return 0, 0, 0, err
	}
	if fs.Blocks == 0 { // it has no limit, or does not say
		return 0, 0, st.Dev, nil
	}
	return max(0, sizeBytes-st.Blocks*512), int64(fs.Bfree) * fs.Bsize, st.Dev, nil
}

// reserve gives a new file a size, with its room.
func reserve(f *os.File, sizeBytes int64) error {
	lacks, free, _, err := spaceOf(f, sizeBytes)
	if err != nil {
		return err
	}
	if lacks <= free || lacks == 0 {
		err = unix.Fallocate(int(f.Fd()), 0, 0, sizeBytes)
		if errors.Is(err, unix.EOPNOTSUPP) {
			err = f.Truncate(sizeBytes)
		}
	}
	if lacks > free || errors.Is(err, unix.ENOSPC) {
		return &NoSpaceError{lacks, free}
	}
	return err
}

// CreateFile makes a file of sizeBytes for use as a disk. It fails if the path exists. If the file system can, it reserves the space, so that later
// writes cannot fail for lack of it.
func CreateFile(path string, sizeBytes int64) error {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("store: %w", err)
	}
	err = reserve(f, sizeBytes)
	if err == nil {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err == nil {
		err = SyncDir(filepath.Dir(path))
	}
	if err != nil {
		_ = os.Remove(path)
		return fmt.Errorf("store: %s: %d bytes: %w", path, sizeBytes, err)
	}
	return nil
}

// SyncDir makes the names in a directory durable. Otherwise a power cut may remove the name of a new file, and with it the file.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	err = d.Sync()
	if cerr := d.Close(); err == nil {
		err = cerr
	}
	return err
}

func (d *fileDevice) ReadAt(p []byte, off int64) (int, error) {
	if err := d.flushOverlap(off, len(p)); err != nil {
		return 0, err
	}
	return d.f.ReadAt(p, off)
}

// ReadCached reads what is in the page cache.
func (d *fileDevice) ReadCached(p []byte, off int64) bool {
	if d.memory {
		n, _ := d.f.ReadAt(p, off) // the caller then reads again, and gets the error
		return n == len(p)
	}
	if d.waits.Load() || d.buffer.overlaps(off, len(p)) {
		return false
	}
	n, err := unix.Preadv2(int(d.f.Fd()), [][]byte{p}, off, unix.RWF_NOWAIT)
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSYS) {
		d.waits.Store(true)
		d.fallbacks.add("RWF_NOWAIT", "cached data is read by a separate thread", err)
	}
	return err == nil && n == len(p)
}

// Prefetch makes the kernel read into the page cache. If that fails, later reads take longer.
func (d *fileDevice) Prefetch(off, n int64) {
	if !d.memory {
		_ = unix.Fadvise(int(d.f.Fd()), off, n, unix.FADV_WILLNEED)
	}
}

// checkBounds keeps writes from extending a file: only the size at opening belongs to this disk.
func (d *fileDevice) checkBounds(off int64, n int) error {
	if off < 0 || off+int64(n) > d.size {
		return fmt.Errorf("write beyond the device's %d bytes: %w", d.size, io.ErrShortWrite)
	}
	return nil
}

// WriteAt writes to the page cache or to the write buffer.
func (d *fileDevice) WriteAt(p []byte, off int64) (written int, err error) {
	err = d.checkBounds(off, len(p))
	for written < len(p) && err == nil {
		var n int
		n, err = d.writePrefix(p[written:], off+int64(written))
		written += n
	}
	return written, err
}

// smallBytesMax is the most that is written to the page cache at once. The kernel keeps it in pieces of that size, and goes through all blocks of a
// piece for each that is written later. With 1 MiB, writing a block at a random place takes four times as long.
const smallBytesMax = 32 << 10

// writeSmall writes p in pieces.
func writeSmall(f *os.File, p []byte, off int64) (int, error) {
	for n := 0; ; {
		k, err := f.WriteAt(p[n:min(n+smallBytesMax, len(p))], off+int64(n))
		if n += k; err != nil || n >= len(p) {
			return n, err
		}
	}
}

// WriteThrough is one write with O_DSYNC. After an error nothing is tried again, since the state of the pages is unknown. The exception is EINVAL,
// which comes before anything is written: this file system or device does not support O_DIRECT, or our alignment. Then the page cache is used from
// now on.
func (d *fileDevice) WriteThrough(p []byte, off int64) (int, error) {
	if err := cmp.Or(d.checkBounds(off, len(p)), d.fault()); err != nil {
		return 0, err
	}
	if d.bypassesCache() && !d.mayWriteDirectly(off, len(p)) {
		n, err := d.WriteAt(p, off)
		return n, cmp.Or(err, d.Sync())
	}
	if err := d.flushOverlap(off, len(p)); err != nil {
		return 0, err
	}
	if d.bypassesCache() && !Aligned(p) {
		p = append(AlignedBytes(len(p)), p...)
	}
	n, err := d.through.WriteAt(p, off)
	if n == 0 && errors.Is(err, unix.EINVAL) && d.stopDirectWrites(err) == nil {
		n, err = d.through.WriteAt(p, off)
	}
	if err != nil {
		d.fail(err)
	}
	return n, err
}

// writeGathered copies the blocks to the mapped file, if it is mapped.
func (d *fileDevice) writeGathered(p *Span) (int, error) {
	n := p.bytes()
	if d.checkBounds(p.Off, n) == nil && d.fault() == nil && d.mapped.write([]Span{*p}) {
		return n, nil
	}
	return d.WriteThrough(p.appendTo(AlignedBytes(n)), p.Off)
}

// Prewrite writes zeros to a range of a regular file. Block devices do not need it.
func (d *fileDevice) Prewrite(off, n int64) error {
	if info, err := d.f.Stat(); err != nil || !info.Mode().IsRegular() {
		return err
	}
	const chunk = 4 << 20
	zeros, release := Scratch(chunk)
	defer release()
	for ; n > 0; off, n = off+chunk, n-chunk {
		if _, err := d.WriteThrough(zeros[:min(chunk, n)], off); err != nil {
			return err
		}
	}
	return nil
}

// discard punches a hole. Unlike BLKDISCARD, that succeeds on a block device only if the device
// guarantees to return zeros afterwards.
func (d *fileDevice) discard(off, n int64) error {
	return unix.Fallocate(int(d.f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, off, n)
}

// Sync is fdatasync: size and contents, but not the times. The kernel reports a failed write-back only once, to one of the waiting calls, and the
// next call succeeds. So calls run one after the other, and after one failure all fail.
func (d *fileDevice) Sync() error {
	d.syncing.Lock()
	defer d.syncing.Unlock()
	if err := d.flush(); err != nil {
		return err
	}
	for d.fault() == nil {
		err := unix.Fdatasync(int(d.f.Fd()))
		if err == nil {
			return nil
		}
		if err != unix.EINTR {
			d.fail(err)
		}
	}
	return d.fault()
}

func (d *fileDevice) fail(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.failed == nil {
		d.failed = err
	}
}

func (d *fileDevice) fault() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.failed
}

func (d *fileDevice) Size() int64 { return d.size }

// Close waits for a write that was started, then closes both descriptors, the one with the lock last.
func (d *fileDevice) Close() error {
	var err error
	if d.fault() == nil {
		err = d.flush()
	}
	d.fail(os.ErrClosed)
	return errors.Join(err, d.aio.close(), d.reads.close(), d.placed.close(), d.mapped.close(),
		d.through.Close(), d.f.Close())
}

// ForgetPartitions is refused by devices that have no partitions, or one that is in use, which
// O_EXCL has ruled out.
func (d *fileDevice) forgetPartitions() {
	if d.placed.block {
		_ = unix.IoctlSetInt(int(d.f.Fd()), unix.BLKRRPART, 0)
	}
}
