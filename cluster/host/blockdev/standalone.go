//go:build linux

package blockdev

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"time"

	"clade/cluster/host/machine"
	"clade/cluster/poll"
)

// retryEvery is the pause between attempts to open a volume.
const retryEvery = 1500 * time.Millisecond

// Resumable reports whether a new server would take over the existing block device.
func (d *Device) Resumable() bool { return d.Transport != FUSE && d.Path() != "" && d.Failure() == "" }

// Reset forgets the block device of a previous server. Nothing may use that device any more.
func (d *Device) Reset() error {
	err := errors.Join(d.detachAll(), d.dropFuse())
	for _, name := range []string{deviceFile, memoryFile, failedFile} {
		if e := os.Remove(d.file(name)); !errors.Is(e, fs.ErrNotExist) {
			err = errors.Join(err, e)
		}
	}
	return err
}

// awaitVolume prepares a standalone server. It takes over the previous server's device, or waits
// until that device is unused and the volume admits this host.
func (d *Device) awaitVolume(ctx context.Context, log *slog.Logger) error {
	said := ""
	pause := func(why string) bool {
		if why != said {
			said = why
			log.Warn("waiting", "why", why)
		}
		poll.Until(ctx, retryEvery, func() bool { return machine.Exists(stopFile) })
		return ctx.Err() == nil && !machine.Exists(stopFile)
	}
	if d.Resumable() && machine.Exists(deviceFile) {
		log.Info("taking over", "device", d.Path())
		return nil
	}
	if machine.Exists(deviceFile) {
		// First, because closing the device in Claimed may wait for I/O that nobody answers.
		if err := errors.Join(d.markFailed(errors.New("its server was killed")), d.FailIO()); err != nil {
			return err
		}
	}
	for machine.Exists(deviceFile) && Claimed(d.Path()) {
		if !pause(d.Path() + " has failed and is still mounted") {
			return errStopped
		}
	}
	if err := d.Reset(); err != nil {
		return err
	}
	for {
		_, err := d.Ask(ctx, 5*time.Second, Open)
		if err == nil {
			return nil
		}
		if !pause(err.Error()) {
			return errStopped
		}
	}
}

// markFailed records that no server may resume the device. An earlier reason is kept.
func (d *Device) markFailed(why error) error {
	if d.Failure() != "" {
		return nil
	}
	return os.WriteFile(d.file(failedFile), []byte(why.Error()), 0o600)
}

// leave handles a signal to a standalone server. An NBD device that is in use waits for the next
// server, except at shutdown, when none will come: leave then returns errShutdown.
func (d *Device) leave(log *slog.Logger) error {
	path := d.Path()
	if path == "" || d.Transport == AoE {
		return nil
	}
	// In another process: one that waits in the kernel for its own server could never exit.
	if flush := exec.Command("blockdev", "--flushbufs", path); flush.Start() == nil {
		flushed := make(chan error, 1)
		go func() { flushed <- flush.Wait() }()
		select {
		case err := <-flushed:
			if err != nil {
				log.Warn("cached writes could not be flushed", "err", err)
			}
		case <-time.After(AnswerMax):
			log.Warn("cached writes have not reached the volume")
		}
	}
	if state, _ := machine.Run("systemctl", "is-system-running"); state == "stopping" {
		return errShutdown
	}
	return nil
}
