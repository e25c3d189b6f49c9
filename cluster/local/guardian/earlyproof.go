package guardian

import (
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"clade/cluster/local/datadir"
)

// Linux frees a killed worker's memory within about 50 ms, but needs another 60 ms to close its
// packet sockets and report its exit. Hosts would wait through that. Linux closes the descriptors
// from the highest down, so two are placed above the sockets: the state file, whose lock is the
// proof of death, and a pipe, whose end tells the guardian to try that lock. On a kernel with
// another order, the proof merely comes later.
const (
	exitPipeFD = 200
	stateFDMin = exitPipeFD + 1

	earlyLockWait = 20 * time.Millisecond
)

// KeepExitPipe keeps a worker's children from inheriting the pipe by which its guardian notices
// its exit.
func KeepExitPipe() { unix.CloseOnExec(exitPipeFD) }

// withExitPipe returns the ExtraFiles that give a worker the write end of a pipe, or none if the
// limit of open files is too low for that.
func withExitPipe(pipe *os.File) []*os.File {
	const firstExtraFD, limitMin = 3, 256
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil || limit.Cur < limitMin {
		return nil
	}
	return append(make([]*os.File, exitPipeFD-firstExtraFD), pipe)
}

// raiseFD moves a file to a descriptor that is closed before the exit pipe, if there is one.
func raiseFD(f *os.File) *os.File {
	fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, stateFDMin)
	if err != nil {
		return f
	}
	_ = f.Close() // the new descriptor keeps the file open
	return os.NewFile(uintptr(fd), f.Name())
}

// tellDeathEarly is tellDeath for a worker that has closed its exit pipe. It returns nil if that
// worker had no term, or still holds its lock.
func tellDeathEarly(opt *Options, started time.Time) <-chan struct{} {
	info, err := os.Stat(filepath.Join(opt.Dir, datadir.StateFile))
	if err != nil || info.ModTime().Before(started) {
		return nil
	}
	d, err := proveDeath(opt.Dir, earlyLockWait)
	if err != nil {
		return nil
	}
	return announce(d, opt.Log)
}
