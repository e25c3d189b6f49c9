//go:build linux

package blockdev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"clade/cluster/host/machine"
	"clade/cluster/poll"
)

// InheritedLock is the descriptor under which a server of StartServer finds its lock.
const InheritedLock = 3

// Lock takes the lock by which ServerRuns recognizes a server. Closing the file releases it.
func (d *Device) Lock() (*os.File, error) {
	lock, err := os.Create(d.file(lockFile))
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// StartServer runs this program with arguments that make it call Serve, and waits for the device.
// The server outlives the caller, and finishes connecting even if the caller is killed.
func (d *Device) StartServer(ctx context.Context, args ...string) error {
	if err := d.Spawn(args...); err != nil {
		return fmt.Errorf("start the server of %s: %w", d.Address, err)
	}
	if poll.Until(ctx, 3*AnswerMax, func() bool { return d.Works() || !d.ServerRuns() }); !d.Works() {
		return fmt.Errorf("the server of %s has connected no device: %s", d.Address, d.LogTail(1000))
	}
	return nil
}

// Spawn runs this program in the background, with the directory's lock and log.
func (d *Device) Spawn(args ...string) error {
	lock, err := d.Lock()
	if err != nil {
		return err
	}
	log, err := os.Create(d.file(logFile))
	if err != nil {
		return errors.Join(err, lock.Close())
	}
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CLADE_TOKEN") })
	cmd := &exec.Cmd{Path: "/proc/self/exe", Args: append([]string{"clade"}, args...), Dir: d.Dir, Env: env,
		Stdout: log, Stderr: log, ExtraFiles: []*os.File{lock}, SysProcAttr: &syscall.SysProcAttr{Setsid: true}}
	if err = errors.Join(cmd.Start(), lock.Close(), log.Close()); err != nil {
		return err
	}
	go func() { _ = cmd.Wait() }() // its log says why it exited
	return nil
}

// ServerRuns needs no process id, which would mean nothing in another container.
func (d *Device) ServerRuns() bool {
	err := WithFile(d.file(lockFile), func(fd int) error { return unix.Flock(fd, unix.LOCK_SH|unix.LOCK_NB) })
	return err != nil && !errors.Is(err, os.ErrNotExist)
}

// StopWanted tells a server that StopServer is waiting.
func (d *Device) StopWanted() bool { return machine.Exists(d.file(stopFile)) }

// StopServer returns when the server has exited. Whatever still has the device open gets I/O
// errors.
func (d *Device) StopServer(ctx context.Context) error {
	if !d.ServerRuns() {
		return nil
	}
	if err := os.WriteFile(d.file(stopFile), nil, 0o600); err != nil {
		return err
	}
	if !poll.Until(ctx, AnswerMax, func() bool { return !d.ServerRuns() }) {
		return fmt.Errorf("the server of %s does not exit: see %s", d.Address, d.file(logFile))
	}
	return nil
}
