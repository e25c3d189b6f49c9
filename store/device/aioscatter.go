//go:build linux

package device

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"

	"clade/raid"
)

// aioPlaces writes to many places at once by Linux' native AIO, past the page cache. Blocks that are written in place are seldom read again soon, and
// the kernel would write them back in bursts that delay the journal.
type aioPlaces struct {
	f     *os.File // with O_DIRECT
	block bool     // it is a block device: see dropKept

	mu     sync.Mutex
	never  bool    // this machine, file system or device has no use for it
	ctx    uintptr // the kernel's io_context, 0: not made yet
	buf    []byte  // from AlignedBytes, of length 0: copies of blocks in flight whose own memory is not aligned
	pieces [PlacesMax * PlacesBlocksMax]unix.Iovec
	bytes  [PlacesMax]int // of each write
	cbs    [PlacesMax]iocb
	list   [PlacesMax]*iocb
	events [PlacesMax]ioEvent

	bell   *os.File // an eventfd that the last write of a call rings; nil: there is none
	bellFD uint32

	fallbacks *fallbacks
}

// disable ends the use of AIO for write-back.
func (a *aioPlaces) disable(lacks string, err error) {
	a.never = true
	a.fallbacks.add(lacks, "write-back is synchronous, in separate threads", err)
}

// write writes spans and waits for them. It returns false if all of them have to be repeated.
func (a *aioPlaces) write(spans []Span) (bool, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	defer runtime.KeepAlive(spans) // the kernel reads the blocks from their own memory
	if a.never {
		return false, nil
	}
	if a.ctx == 0 {
		if _, _, errno := unix.Syscall(unix.SYS_IO_SETUP, PlacesMax, uintptr(unsafe.Pointer(&a.ctx)), 0); errno != 0 {
			a.disable(lacksAIO, errno)
			return false, nil
		}
		if fd, err := unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC); err == nil {
			a.bell, a.bellFD = os.NewFile(uintptr(fd), "eventfd"), uint32(fd)
		}
	}
	a.fill(spans)
	n, done, err := a.submit(len(spans))
	if n == len(spans) {
		a.sleep()
	}
	for left := n; left > 0; {
		k, werr := a.wait(left)
		if werr != nil {
			a.disable(lacksAIO, werr) // the kernel still has the remaining writes and their memory
			return false, werr
		}
		for i := range a.events[:k] {
			ok, oerr := a.outcome(&a.events[i])
			done = done && ok
			if err == nil {
				err = oerr
			}
		}
		left -= k
	}
	if a.block && done && err == nil {
		return a.dropKept(spans)
	}
	return done, err
}

// dropKept makes sure that the page cache holds no old versions of blocks that were written past it: no checksum tells an old block from a new one
// (B: C33). Linux drops cached pages after such a write, but not for asynchronous writes to a block device. So if anything is cached, which is
// seldom, the blocks are written once more, synchronously. Before Linux 6.5 it cannot be found out what is cached: there everything is written
// synchronously.
func (a *aioPlaces) dropKept(spans []Span) (bool, error) {
	for i := range spans {
		p, kept := &spans[i], unix.Cachestat_t{}
		where := unix.CachestatRange{Off: uint64(p.Off), Len: uint64(p.bytes())}
		if err := unix.Cachestat(uint(a.f.Fd()), &where, &kept, 0); err != nil {
			a.disable(lacksCachestat, err)
			return false, nil
		}
		if kept.Cache == 0 {
			continue
		}
		if _, err := a.f.WriteAt(p.appendTo(AlignedBytes(p.bytes())), p.Off); err != nil {
			return false, err
		}
	}
	return true, nil
}

// fill prepares the requests for the kernel. Blocks that do not begin at a page boundary are copied.
func (a *aioPlaces) fill(spans []Span) {
	copied := 0
	for i := range spans {
		if !spans[i].aligned() {
			copied += spans[i].bytes()
		}
	}
	if cap(a.buf) < copied {
		a.buf = AlignedBytes(max(copied, PlacesMax*PageBytes))
	}
	room, pieces := a.buf[:0], a.pieces[:0]
	for i := range spans {
		first := len(pieces)
		if spans[i].aligned() {
			pieces = spans[i].appendPieces(pieces)
		} else {
			at := len(room)
			room = spans[i].appendTo(room)
			pieces = append(pieces, pieceOf(room[at:]))
		}
		a.bytes[i] = spans[i].bytes()
		a.cbs[i] = iocb{
			data: uint64(i), opcode: iocbPwritev, fd: uint32(a.f.Fd()),
			buf: uint64(uintptr(unsafe.Pointer(&pieces[first]))), bytes: uint64(len(pieces) - first),
			offset: spans[i].Off,
		}
		a.list[i] = &a.cbs[i]
	}
	if a.bell != nil {
		last := a.list[len(spans)-1]
		last.flags, last.eventfd = iocbEventfd, a.bellFD
	}
}

// aligned reports whether the device can read the blocks from their own memory.
func (p *Span) aligned() bool {
	for _, b := range p.Blocks {
		if !Aligned(b) {
			return false
		}
	}
	return true
}

// appendPieces appends the blocks' places in memory, merging neighbours.
func (p *Span) appendPieces(pieces []unix.Iovec) []unix.Iovec {
	run := p.Blocks[0]
	for _, b := range p.Blocks[1:] {
		var joined bool
		if run, joined = raid.Join(run, b); !joined {
			pieces = append(pieces, pieceOf(run))
			run = b
		}
	}
	return append(pieces, pieceOf(run))
}

func pieceOf(b []byte) unix.Iovec { return unix.Iovec{Base: unsafe.SliceData(b), Len: uint64(len(b))} }

// sleep waits for the last write, when the others are about done. It waits in the runtime's poller. In a system call, sysmon would take the processor
// away from this thread, and then poll every 20 us for more than a millisecond.
func (a *aioPlaces) sleep() {
	if a.bell != nil {
		var count [8]byte
		_, _ = a.bell.Read(count[:]) // wait gets the outcome
	}
}

// submit starts the first n writes and returns how many have started. If not all have, done is false or there is an error.
func (a *aioPlaces) submit(n int) (begun int, done bool, err error) {
	for begun < n {
		k, _, errno := unix.Syscall(unix.SYS_IO_SUBMIT, a.ctx, uintptr(n-begun), uintptr(unsafe.Pointer(&a.list[begun])))
		switch {
		case errno == 0 && k > 0:
			begun += int(k)
		case errno == unix.EINTR:
		case unsupported(errno):
			a.disable(lacksAIO, errno)
			return begun, false, nil
		case errno == 0, errno == unix.EAGAIN, errno == unix.ENOMEM:
			return begun, false, nil
		default:
			return begun, false, &os.PathError{Op: "write", Path: a.f.Name(), Err: errno}
		}
	}
	return begun, true, nil
}

// wait waits for at least one of so many writes under way to end.
func (a *aioPlaces) wait(under int) (int, error) {
	for {
		n, _, errno := unix.Syscall6(unix.SYS_IO_GETEVENTS, a.ctx, uintptr(under), uintptr(under), uintptr(unsafe.Pointer(&a.events)), 0, 0)
		switch {
		case errno == 0 && n > 0:
			return int(n), nil
		case errno != 0 && errno != unix.EINTR:
			return 0, fmt.Errorf("io_getevents: %w", errno)
		}
	}
}

// outcome returns the result of a write; false if it has to be repeated.
func (a *aioPlaces) outcome(e *ioEvent) (bool, error) {
	if e.res == int64(a.bytes[e.data]) {
		return true, nil
	}
	if e.res >= 0 {
		return false, nil
	}
	switch errno := unix.Errno(-e.res); {
	case unsupported(errno):
		a.disable(lacksAIO, errno)
		return false, nil
	case errno == unix.EAGAIN, errno == unix.EINTR:
		return false, nil
	default:
		return false, &os.PathError{Op: "write", Path: a.f.Name(), Err: errno}
	}
}

// close waits for what is being written.
func (a *aioPlaces) close() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	ctx := a.ctx
	a.ctx, a.never = 0, true
	err := destroyContext(ctx)
	if a.bell != nil {
		err = errors.Join(err, a.bell.Close())
		a.bell = nil
	}
	return errors.Join(err, a.f.Close())
}

// WritePlaces writes past the page cache, if possible, and waits for all of it.
func (d *fileDevice) writePlaces(spans []Span) (bool, error) {
	for i := range spans {
		if spans[i].Off < 0 || spans[i].Off%PageBytes != 0 || spans[i].Off+int64(spans[i].bytes()) > d.size {
			return false, nil // WriteAt reports the error
		}
	}
	if d.memory {
		return d.mapped.write(spans), nil
	}
	for i := range spans {
		if !d.mayWriteDirectly(spans[i].Off, spans[i].bytes()) {
			return false, nil
		}
		if err := d.flushOverlap(spans[i].Off, spans[i].bytes()); err != nil {
			return false, err
		}
	}
	return true, d.writeDirectly(spans)
}
