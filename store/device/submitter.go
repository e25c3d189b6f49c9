//go:build linux

package device

import (
	"encoding/binary"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// submitter keeps io_submit out of StartThrough. On a frozen file system (fsfreeze, an LVM or VM
// snapshot) the call blocks despite RWF_NOWAIT, and no system call tells beforehand. The caller of
// StartThrough is the core of the node, which has to keep serving the other disks and its lease.
// Completions still signal the eventfd directly. The zero value is ready for use.
type submitter struct {
	run     func(submit func()) // see SubmitWith
	call    func()              // submit, allocated once
	work    chan submission
	results chan submitted
	active  sync.WaitGroup // submissions that may still signal the eventfd
	pending bool           // a result has not been taken yet
}

func (d *fileDevice) submitWith(run func(func())) { d.aio.submitter.run = run }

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
		s.call = s.submit
	}
	s.pending = true
	s.active.Add(1)
	s.work <- w
	if s.run != nil {
		s.run(s.call)
		return
	}
	go s.call()
}

// submit executes the waiting submission, unless another goroutine has taken it.
func (s *submitter) submit() {
	select {
	case w := <-s.work:
		defer s.active.Done()
		n, _, errno := unix.Syscall(unix.SYS_IO_SUBMIT, w.ctx, uintptr(len(w.list)),
			uintptr(unsafe.Pointer(&w.list[0])))
		if errno != 0 {
			n = 0
		}
		s.results <- submitted{int(n), errno}
		if int(n) < len(w.list) { // the caller is waiting for completions that will not come
			_, _ = unix.Write(w.bell, binary.NativeEndian.AppendUint64(nil, 1))
		}
	default:
	}
}

// result takes the pending result. ok is false if there is none, or none yet and wait is false.
func (s *submitter) result(wait bool) (r submitted, ok bool) {
	if !s.pending || (!wait && len(s.results) == 0) {
		return r, false
	}
	s.submit() // the goroutine that run has chosen may be this one, or may be waiting for it
	s.pending = false
	return <-s.results, true
}

// stop waits until no submission is in progress.
func (s *submitter) stop() {
	s.result(true)
	s.active.Wait()
}
