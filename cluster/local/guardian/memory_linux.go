package guardian

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// lastKilled is the score by which the kernel spares a node when memory has run out: it ends other programs first.
const lastKilled = "-900"

// StandShortMemory prepares this process, and those that it starts, for a host that is short of memory. If the host also uses volumes of the
// cluster, the kernel frees memory by writing to them, and that must not have to wait for a node that waits for memory. The system permits
// little of it to a node that runs without these rights: see 'clade host setup'. What it refuses is only logged for those who look for it.
//
// A process that is started inherits all but the locked memory.
func StandShortMemory(log *slog.Logger) {
	for what, do := range map[string]func() error{"lower the OOM score": beKilledLast,
		"register as an I/O flusher": beFlusher, "lock memory": lockMemory} {
		if err := do(); err != nil {
			log.Debug("cannot protect this process against memory pressure", "what", what, "err", err)
		}
	}
}

// beKilledLast lowers the score, unless it was chosen.
func beKilledLast() error {
	const path = "/proc/self/oom_score_adj"
	now, err := os.ReadFile(path)
	if err != nil || strings.TrimSpace(string(now)) != "0" {
		return err
	}
	return os.WriteFile(path, []byte(lastKilled), 0)
}

// beFlusher tells the kernel that other memory is freed through this process: it gets memory without writing to disks first, and is not held
// up for what others have written (Linux 5.6). That is a property of each thread, and new ones inherit it.
func beFlusher() error {
	_, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_IO_FLUSHER, 1, 0)
	if errno != 0 {
		return fmt.Errorf("PR_SET_IO_FLUSHER: %w", errno)
	}
	return nil
}

// lockMemory keeps what this process has touched, its program above all, from being written out or dropped. It does so where the limit of
// locked memory was lifted, since the limit counts what is reserved.
func lockMemory() error {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit); err != nil || limit.Cur != unix.RLIM_INFINITY {
		return errors.Join(err, errors.New("the limit of locked memory is finite"))
	}
	if err := unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT); err != nil {
		return fmt.Errorf("mlockall: %w", err)
	}
	return nil
}
