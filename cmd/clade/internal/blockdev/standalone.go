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

	"clade/cmd/clade/internal/machine"
)

// retryEvery is the pause between attempts to open a volume. It also outlasts the frames that a
// killed server may have left on the network.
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
		machine.Await(ctx, retryEvery, func() bool { return machine.Exists(stopFile) })
		return ctx.Err() == nil && !machine.Exists(stopFile)
	}
	if d.Resumable() && machine.Exists(deviceFile) {
		if !pause("taking over " + d.Path()) {
			return errStopped
		}
		return nil
	}
	for machine.Exists(deviceFile) && Claimed(d.Path()) {
		if d.Failure() == "" {
			d.fail(errors.New("its server was killed"), log)
		}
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

// fail records that the device must not be resumed, and fails the I/O that the kernel would hold
// for the next server.
func (d *Device) fail(why error, log *slog.Logger) {
	err := os.WriteFile(d.file(failedFile), []byte(why.Error()), 0o600)
	if path := d.Path(); path != "" && d.Transport == NBD {
		err = errors.Join(err, disconnectNBD(path))
	}
	if err != nil {
		log.Warn("the device was not marked as failed", "err", err)
	}
}

// leave handles a signal to a standalone server. An NBD device that is in use waits for the next
// server, except at shutdown, when none will come.
func (d *Device) leave(log *slog.Logger) {
	path := d.Path()
	if path == "" || d.Transport == AoE {
		return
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
		d.fail(errors.New("the host is shutting down"), log)
	}
}
