//go:build linux

package device

import (
	"encoding/binary"
	"unsafe"

	"golang.org/x/sys/unix"
)

// submitter calls io_submit in a goroutine of its own. On a frozen file system (fsfreeze, an LVM or
// VM snapshot) the call blocks despite RWF_NOWAIT, and no system call tells beforehand. The caller
// of StartThrough is the core of the node, which has to keep serving the other disks and its lease.
// Completions still signal the eventfd directly. The zero value is ready for use.
type submitter struct {
	work    chan submission
	results chan submitted // closed when the goroutine has ended
	pending bool           // a result has not been taken yet
}

// submission is one call of io_submit. The kernel may read list until the result has been taken.
type submission struct {
	ctx  uintptr
	list []*iocb
	bell int
}

// submitted is the result of io_submit.
type submitted struct {
	begun int
	errno unix.Errno
}

// start hands a submission over. The result of the previous one must have been taken.
func (s *submitter) start(w submission) {
	if s.work == nil {
		s.work, s.results = make(chan submission, 1), make(chan submitted, 1)
		go submitAll(s.work, s.results)
	}
	s.pending = true
	s.work <- w
}

func submitAll(work <-chan submission, results chan<- submitted) {
	defer close(results)
	for w := range work {
		n, _, errno := unix.Syscall(unix.SYS_IO_SUBMIT, w.ctx, uintptr(len(w.list)),
			uintptr(unsafe.Pointer(&w.list[0])))
		if errno != 0 {
			n = 0
		}
		results <- submitted{int(n), errno}
		if int(n) < len(w.list) { // the caller is waiting for completions that will not come
			_, _ = unix.Write(w.bell, binary.NativeEndian.AppendUint64(nil, 1))
		}
	}
}

// result takes the pending result. ok is false if there is none, or none yet and wait is false.
func (s *submitter) result(wait bool) (r submitted, ok bool) {
	if !s.pending || !wait && len(s.results) == 0 {
		return r, false
	}
	s.pending = false
	return <-s.results, true
}

// stop waits until the goroutine has ended.
func (s *submitter) stop() {
	if s.work != nil {
		close(s.work)
		for range s.results { // a result that nobody has taken
		}
		*s = submitter{}
	}
}
