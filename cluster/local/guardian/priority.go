package guardian

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"clade/cluster/local/config"
)

// highNice is the nice value of a node with PriorityHigh. It gets nine tenths of a contested processor and is woken at once. A real-time policy would
// be wrong: a node that is busy with its disks for long would starve the kernel threads that it waits for.
const highNice = -10

// goFirst raises the priority of this process and its future children, and logs what the system does not permit. On an overloaded host, a process
// that waits for half a second loses its lease. Threads with a higher priority keep it.
func goFirst(log *slog.Logger, unprivileged bool) {
	err := RaisePriority()
	if err == nil {
		return
	}
	level := slog.LevelWarn
	if unprivileged {
		level = slog.LevelInfo
	}
	log.Log(context.Background(), level,
		"this node cannot raise its priority, so it may lose its lease when the host is busy", "err", err,
		"hint", "grant CAP_SYS_NICE or LimitNICE=-10, or set priority to "+config.PriorityAsStarted+" in config.toml")
}

// RaisePriority gives this process and its session the priority of a node.
func RaisePriority() error { return errors.Join(goFirstAmongAll(), goFirstAmongSessions()) }

// goFirstAmongAll sets the nice value of every thread. In Linux each thread has its own, and new threads inherit it.
func goFirstAmongAll() error {
	err := ChangeThreads(func(tid int) error {
		inverse, err := unix.Getpriority(unix.PRIO_PROCESS, tid) // the system call's 20 - nice
		if err == nil && 20-inverse <= highNice {
			return nil
		}
		return unix.Setpriority(unix.PRIO_PROCESS, tid, highNice)
	})
	if err != nil {
		return fmt.Errorf("nice value %d: %w", highNice, err)
	}
	return nil
}

// ChangeThreads calls change with the id of every thread of this process, twice: the second pass finds threads that others started during the first.
// If change returns ESRCH the thread has ended; any other error ends the calls and is returned. Any goroutine may call it.
func ChangeThreads(change func(tid int) error) error {
	for range 2 {
		tasks, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return fmt.Errorf("the threads of this process: %w", err)
		}
		for _, t := range tasks {
			tid, err := strconv.Atoi(t.Name())
			if err != nil {
				return fmt.Errorf("the threads of this process: %w", err)
			}
			if err := change(tid); err != nil && !errors.Is(err, unix.ESRCH) {
				return err
			}
		}
	}
	return nil
}

// goFirstAmongSessions does the same for the session. Where the kernel groups processes by session (sched_autogroup), a nice value counts only within
// the group. A session that this process shares with others, such as a shell's, is left alone.
func goFirstAmongSessions() error {
	if sid, err := unix.Getsid(0); err != nil || sid != os.Getpid() {
		return nil
	}
	set := func() error { return os.WriteFile("/proc/self/autogroup", []byte(strconv.Itoa(highNice)), 0) }
	err := set()
	// Without CAP_SYS_ADMIN, the kernel accepts one such change in 100 ms for the whole machine.
	for tries := 0; errors.Is(err, unix.EAGAIN) && tries < 40; tries++ {
		time.Sleep(50 * time.Millisecond)
		err = set()
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) { // a kernel without autogroups
		return nil
	}
	return fmt.Errorf("nice value %d of the session: %w", highNice, err)
}
