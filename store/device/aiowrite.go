//go:build linux

package device

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// iocb is the kernel's struct iocb on little-endian machines. On others key and flags are swapped:
// the kernel then ignores the flags.
type iocb struct {
	data    uint64 // comes back with the event
	_       uint32 // key
	rwFlags uint32
	opcode  uint16
	_       int16 // priority
	fd      uint32
	buf     uint64
	bytes   uint64
	offset  int64
	_       uint64
	flags   uint32
	eventfd uint32
}

// ioEvent is the kernel's struct io_event.
type ioEvent struct {
	data, obj uint64
	res, res2 int64
}

const (
	iocbPread   = 0 // IOCB_CMD_PREAD
	iocbPwrite  = 1 // IOCB_CMD_PWRITE
	iocbPwritev = 8 // IOCB_CMD_PWRITEV: buf is a list of pieces, bytes how many
	iocbEventfd = 1 // IOCB_FLAG_RESFD
)

// togetherMax is the most writes that are started together: a group, and its long writes in a few
// regions.
const togetherMax = 8

// aioWrite is a write, or a few that belong together, that the kernel executes in the background
// (Linux' native AIO). Others begin only when they have ended. The holder of the disk uses it.
type aioWrite struct {
	ctx    uintptr // the kernel's io_context, 0: not made yet
	never  bool    // not supported by this machine, file system or device
	single bool    // only the journal is written this way: see stale
	writes []Write // the kernel reads their memory until the outcome is taken; empty: there are none
	begun  int     // how many of them the kernel has accepted
	ended  int     // and how many events have been taken
	cbs    [togetherMax]iocb
	pieces [togetherMax][]unix.Iovec
	list   [togetherMax]*iocb
	events [togetherMax]ioEvent

	freezable bool // it is a file, so io_submit may block: see submitter
	submitter submitter
	fallbacks *fallbacks
}

// unsupported reports whether an error means that the device cannot do AIO as it was requested.
func unsupported(errno unix.Errno) bool { return errno == unix.EINVAL || errno == unix.EOPNOTSUPP }

// disable ends the use of AIO for the journal.
func (a *aioWrite) disable(err error) {
	a.never = true
	a.fallbacks.add(lacksAIO, "journal writes are synchronous, in a separate thread", err)
}

// refused takes the error of an io_submit that has started nothing.
func (a *aioWrite) refused(errno unix.Errno) {
	if errno != unix.EAGAIN && errno != unix.ENOMEM {
		a.disable(errno)
	}
}

// open makes the io_context on first use. If that fails, or a sandbox forbids it, it is not tried
// again.
func (a *aioWrite) open() bool {
	if a.ctx == 0 && !a.never {
		_, _, errno := unix.Syscall(unix.SYS_IO_SETUP, togetherMax, uintptr(unsafe.Pointer(&a.ctx)), 0)
		if errno != 0 {
			a.disable(errno)
		}
	}
	return !a.never
}

// submit starts writes. With RWF_NOWAIT the kernel gives up instead of sleeping on an inode's lock
// or a full queue, immediately or by way of the event. So on a block device the call never blocks,
// and the Go runtime need not be told of a system call. It returns false if no write has begun.
func (a *aioWrite) submit(fd uintptr, writes []Write, bell int) bool {
	// A file refuses RWF_NOWAIT for space that was never written, where long writes often go.
	// The submitter of a file may block instead.
	long, rwFlags := len(writes) > 1, uint32(unix.RWF_NOWAIT)
	if a.freezable && long {
		rwFlags = 0
	}
	for i, w := range writes {
		a.cbs[i] = iocb{
			data: uint64(i), rwFlags: rwFlags, opcode: iocbPwrite, fd: uint32(fd),
			buf: uint64(uintptr(unsafe.Pointer(unsafe.SliceData(w.Bytes)))), bytes: uint64(len(w.Bytes)), offset: w.Off,
			flags: iocbEventfd, eventfd: uint32(bell),
		}
		if len(w.Pieces) > 0 {
			a.gather(i, w.Pieces)
		}
		a.list[i] = &a.cbs[i]
	}
	a.writes = append(a.writes, writes...)
	a.begun, a.ended = len(writes), 0
	if a.freezable {
		a.submitter.start(submission{a.ctx, a.list[:len(writes)], bell})
		return true
	}
	n, _, errno := syscall.RawSyscall(unix.SYS_IO_SUBMIT, a.ctx, uintptr(len(writes)), uintptr(unsafe.Pointer(&a.list)))
	if errno != 0 {
		a.forget()
		a.refused(errno)
		return false
	}
	a.begun = int(n)
	return true
}

// gather makes write i take its data from several buffers.
func (a *aioWrite) gather(i int, pieces [][]byte) {
	for _, b := range pieces {
		a.pieces[i] = append(a.pieces[i], pieceOf(b))
	}
	a.cbs[i].opcode = iocbPwritev
	a.cbs[i].buf = uint64(uintptr(unsafe.Pointer(&a.pieces[i][0])))
	a.cbs[i].bytes = uint64(len(pieces))
}

// accepted learns how many writes the submitter has started, if it has not told yet.
func (a *aioWrite) accepted(wait bool) {
	if r, ok := a.submitter.result(wait); ok {
		a.begun = r.begun
		if r.errno != 0 {
			a.refused(r.errno)
		}
	}
}

// forget releases the memory of writes that the kernel no longer has.
func (a *aioWrite) forget() {
	for i := range a.writes {
		clear(a.pieces[i])
		a.pieces[i] = a.pieces[i][:0]
	}
	clear(a.writes)
	a.writes = a.writes[:0]
}

// take takes the events of the writes, and reports whether it has all of them. After an error of
// its own, their memory still belongs to the kernel.
func (a *aioWrite) take(wait bool) (bool, error) {
	a.accepted(wait)
	for a.ended < a.begun {
		var n uintptr
		var errno syscall.Errno
		left, to := uintptr(a.begun-a.ended), unsafe.Pointer(&a.events[a.ended])
		if wait {
			n, _, errno = syscall.Syscall6(unix.SYS_IO_GETEVENTS, a.ctx, left, left, uintptr(to), 0, 0)
		} else {
			var atOnce unix.Timespec
			n, _, errno = syscall.RawSyscall6(unix.SYS_IO_GETEVENTS, a.ctx, 0, left, uintptr(to),
				uintptr(unsafe.Pointer(&atOnce)), 0)
		}
		switch {
		case errno == unix.EINTR:
		case errno != 0:
			return false, errno
		default:
			a.ended += int(n)
			if !wait && a.ended < a.begun {
				return false, nil
			}
		}
	}
	a.accepted(true) // all writes have ended, so io_submit is no longer blocked
	return true, nil
}

// stale reports whether the page cache of a block device may have old versions of what was written
// beside the journal (see aioPlaces.dropKept).
func (a *aioWrite) stale(fd uintptr) bool {
	for _, w := range a.writes[:len(a.writes)-1] {
		var kept unix.Cachestat_t
		err := unix.Cachestat(uint(fd), &unix.CachestatRange{Off: uint64(w.Off), Len: uint64(len(w.Bytes))}, &kept, 0)
		a.single = err != nil
		if a.single {
			a.fallbacks.add(lacksCachestat, "large writes are synchronous, in separate threads", err)
		}
		if a.single || kept.Cache > 0 {
			return true
		}
	}
	return false
}

// close ends the io_context, which waits for writes in flight. Their memory may be freed
// afterwards.
func (a *aioWrite) close() error {
	a.submitter.stop()
	ctx := a.ctx
	a.ctx, a.never = 0, true
	if err := destroyContext(ctx); err != nil {
		return err // the memory still belongs to the kernel
	}
	a.forget()
	return nil
}

// destroyContext ends an io_context (0: none), which waits for everything in flight.
func destroyContext(ctx uintptr) error {
	if ctx == 0 {
		return nil
	}
	if _, _, errno := unix.Syscall(unix.SYS_IO_DESTROY, ctx, 0, 0); errno != 0 {
		return fmt.Errorf("io_destroy: %w", errno)
	}
	return nil
}

// StartThrough starts a background write of p, if the kernel can write it past the page cache and
// without blocking the caller. A write through the cache would be executed within the call.
func (d *fileDevice) StartThrough(p []byte, off int64, bell int) bool {
	return d.StartTogether([]Write{{Off: off, Bytes: p}}, bell)
}

// StartTogether is the same for a group of the journal, which is the last of the writes, and its
// long writes.
func (d *fileDevice) StartTogether(writes []Write, bell int) bool {
	for _, w := range writes {
		whole := Aligned(w.Bytes) && d.mayWriteDirectly(w.Off, len(w.Bytes))
		for _, piece := range w.Pieces {
			whole = whole && Aligned(piece)
		}
		if !whole || len(w.Bytes) == 0 || d.buffer.overlaps(w.Off, len(w.Bytes)) {
			return false
		}
	}
	if len(writes) > togetherMax || (len(writes) > 1 && d.aio.single) {
		return false
	}
	if len(d.aio.writes) > 0 || d.fault() != nil || !d.aio.open() {
		return false
	}
	return d.aio.submit(d.through.Fd(), writes, bell)
}

// EndThrough takes the outcome, and returns the length of the last write. WriteThrough has to
// repeat all of them if the kernel did one only in part, or not at all because it would have had to
// wait, or does not support it here. Every other error is final.
func (d *fileDevice) EndThrough(wait bool) (int, error) {
	a := &d.aio
	if len(a.writes) == 0 {
		return 0, os.ErrClosed // Close has waited for it, and its outcome is unknown
	}
	ended, err := a.take(wait)
	switch {
	case err != nil:
		err = fmt.Errorf("io_getevents: %w", err)
		d.fail(err)
		return 0, err
	case !ended:
		return 0, ErrUnderWay
	}
	defer a.forget()
	again := a.begun < len(a.writes)
	for _, e := range a.events[:a.begun] {
		switch errno := unix.Errno(-e.res); {
		case e.res == int64(len(a.writes[e.data].Bytes)):
		case e.res >= 0, errno == unix.EAGAIN, errno == unix.EINTR:
			again = true
		case unsupported(errno):
			again = true
			a.disable(errno)
		default:
			err := &os.PathError{Op: "write", Path: d.through.Name(), Err: errno}
			d.fail(err)
			return 0, err
		}
	}
	if again || (d.placed.block && a.stale(d.through.Fd())) {
		return 0, ErrAgain
	}
	return len(a.writes[len(a.writes)-1].Bytes), nil
}

// Uncache drops pages from the page cache, in whole folios. If that fails, some writes are
// repeated and some reads are slower (ReadPast).
func (d *fileDevice) Uncache(off, n int64) {
	from := off &^ (folioBytesMax - 1)
	_ = unix.Fadvise(int(d.f.Fd()), from, off+n+(-off-n)&(folioBytesMax-1)-from, unix.FADV_DONTNEED)
}

// ReadPast reads past the page cache, if possible.
func (d *fileDevice) ReadPast(p []byte, off int64) error {
	if err := d.flushOverlap(off, len(p)); err != nil {
		return err
	}
	n, err := d.placed.f.ReadAt(p, off)
	if n == len(p) {
		return nil
	}
	if errors.Is(err, unix.EIO) { // reading it into the cache would fail as well
		return fmt.Errorf("read %d bytes at %d: %w", len(p), off, err)
	}
	return ReadFull(d, p, off)
}

// InMemory reports whether the file system is in memory.
func (d *fileDevice) InMemory() bool { return d.memory }
