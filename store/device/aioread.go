//go:build linux

package device

import (
	"io"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// aioReads lets the kernel read at many places at once (Linux' native AIO). The holder of the disk uses it.
type aioReads struct {
	f      *os.File // with O_DIRECT; another's
	never  bool     // this machine, file system or device has no use for it
	ctx    uintptr  // the kernel's io_context, 0: not made yet
	free   []uint64 // control blocks without a read
	under  [AsyncReadsMax]*Read
	cbs    [AsyncReadsMax]iocb
	list   [AsyncReadsMax]*iocb
	events [AsyncReadsMax]ioEvent

	fallbacks *fallbacks
}

// disable ends the use of AIO for reads.
func (a *aioReads) disable(err error) {
	a.never = true
	a.fallbacks.add(lacksAIO, "reads are synchronous, and go through the page cache", err)
}

// open makes the io_context, the first time.
func (a *aioReads) open() bool {
	if a.ctx == 0 && !a.never {
		_, _, errno := unix.Syscall(unix.SYS_IO_SETUP, AsyncReadsMax, uintptr(unsafe.Pointer(&a.ctx)), 0)
		if errno != 0 {
			a.disable(errno)
		}
		for i := range uint64(AsyncReadsMax) {
			a.free = append(a.free, i)
		}
	}
	return !a.never
}

// start starts as many of reads as possible in one call, and returns their number. As with writes, the kernel gives up instead of blocking.
func (a *aioReads) start(reads []*Read, bell int) int {
	if !a.open() {
		return 0
	}
	reads = reads[:min(len(reads), len(a.free))]
	for i, r := range reads {
		cb := a.free[len(a.free)-1-i]
		a.under[cb] = r
		a.cbs[cb] = iocb{
			data: cb, rwFlags: unix.RWF_NOWAIT, opcode: iocbPread, fd: uint32(a.f.Fd()),
			buf: uint64(uintptr(unsafe.Pointer(unsafe.SliceData(r.P)))), bytes: uint64(len(r.P)), offset: r.Off,
			flags: iocbEventfd, eventfd: uint32(bell),
		}
		a.list[i] = &a.cbs[cb]
	}
	begun := 0
	for begun < len(reads) {
		n, _, errno := syscall.RawSyscall(unix.SYS_IO_SUBMIT, a.ctx, uintptr(len(reads)-begun), uintptr(unsafe.Pointer(&a.list[begun])))
		if errno != 0 || n == 0 {
			if unsupported(errno) {
				a.disable(errno)
			}
			break
		}
		begun += int(n)
	}
	for _, cb := range a.list[begun:len(reads)] {
		a.under[cb.data] = nil
	}
	a.free = a.free[:len(a.free)-begun]
	return begun
}

// ended appends the reads that have ended.
func (a *aioReads) ended(out []*Read) []*Read {
	if a.ctx == 0 {
		return out
	}
	var atOnce unix.Timespec
	n, _, errno := syscall.RawSyscall6(unix.SYS_IO_GETEVENTS, a.ctx, 0, AsyncReadsMax,
		uintptr(unsafe.Pointer(&a.events)), uintptr(unsafe.Pointer(&atOnce)), 0)
	if errno != 0 {
		return out // interrupted by a signal; the next ring of the bell repeats it
	}
	for i := range a.events[:n] {
		e := &a.events[i]
		r := a.under[e.data]
		a.under[e.data] = nil
		a.free = append(a.free, e.data)
		switch {
		case e.res < 0:
			r.Err = unix.Errno(-e.res)
			if unsupported(unix.Errno(-e.res)) {
				a.disable(r.Err)
			}
		case e.res < int64(len(r.P)):
			r.Err = io.ErrUnexpectedEOF
		}
		out = append(out, r)
	}
	return out
}

// close ends the io_context, which waits for the reads under way: their memory may go then.
func (a *aioReads) close() error {
	ctx := a.ctx
	a.ctx, a.never = 0, true
	if err := destroyContext(ctx); err != nil {
		return err // reads in flight still belong to the kernel
	}
	clear(a.under[:])
	return nil
}

// StartReads begins reads past the page cache, if that can be.
func (d *fileDevice) StartReads(list []*Read, bell int) int {
	for _, r := range list {
		if d.buffer.overlaps(r.Off, len(r.P)) {
			r.Err = unix.EAGAIN // the device has outdated data, so ReadAt must repeat the read
		}
	}
	return d.reads.start(list, bell)
}

// EndedReads returns what has been read.
func (d *fileDevice) EndedReads(list []*Read) []*Read { return d.reads.ended(list) }
