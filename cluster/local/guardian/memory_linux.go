package guardian

import (
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

const oomScorePath = "/proc/self/oom_score_adj"

// lastKilled is the score by which the kernel spares a node when memory has run out: it ends other programs first.
const lastKilled = "-900"

// StandShortMemory prepares this process and its children for low memory. If the machine also uses
// volumes, the kernel frees memory by writing to them, which must not wait for a node that waits
// for memory. 'clade host setup' grants the rights; MissingSafeguards reports what was refused.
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
	now, err := os.ReadFile(oomScorePath)
	if err != nil || strings.TrimSpace(string(now)) != "0" {
		return err
	}
	return os.WriteFile(oomScorePath, []byte(lastKilled), 0)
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

// lockMemory keeps the pages that this process has touched in memory. It needs CAP_IPC_LOCK or an
// infinite limit: a finite one counts reserved addresses, and would make later allocations fail.
func lockMemory() error {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit); err != nil {
		return err
	}
	if limit.Cur != unix.RLIM_INFINITY { // with a limit of 0, only the capability permits the call
		if err := unix.Setrlimit(unix.RLIMIT_MEMLOCK, &unix.Rlimit{Max: limit.Max}); err != nil {
			return err
		}
		defer unix.Setrlimit(unix.RLIMIT_MEMLOCK, &limit) //nolint:errcheck // it is within the hard limit
	}
	if err := unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT); err != nil {
		return fmt.Errorf("mlockall: %w", err)
	}
	return nil
}

var hasLockedMemory = regexp.MustCompile(`(?m)^VmLck:\s*[1-9]`)

// MissingSafeguards returns the effects of StandShortMemory that the kernel does not confirm.
func MissingSafeguards() (missing []Safeguard) {
	if status, _ := os.ReadFile("/proc/self/status"); !hasLockedMemory.Match(status) {
		missing = append(missing, LockedMemory)
	}
	if flusher, _ := unix.PrctlRetInt(unix.PR_GET_IO_FLUSHER, 0, 0, 0, 0); flusher != 1 {
		missing = append(missing, IOFlusher)
	}
	if score, _ := os.ReadFile(oomScorePath); !strings.HasPrefix(string(score), "-") {
		missing = append(missing, OOMScore)
	}
	return missing
}
