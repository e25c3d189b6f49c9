//go:build linux

package blockdev

import (
	"context"
	"errors"
	"net"
	"os"
	"runtime"
	"sync"
	"time"

	"clade/aoe/initiator/nbd"
	"clade/cluster/poll"
	"clade/cluster/refusal"
)

// ChooseImageTransport is ChooseTransport for ServeImage, which cannot use the AoE driver.
func ChooseImageTransport(wanted string) (Transport, error) {
	switch {
	case wanted != "auto" && wanted != string(NBD) && wanted != string(FUSE):
		return "", refusal.UsageError("--transport %q: choose nbd, nbdfuse or auto", wanted)
	case os.Geteuid() != 0:
		return "", refusal.Fail(refusal.Failed, "Run this with sudo.", "only root can create a block device")
	}
	t, err := firstWorking([]Transport{NBD, FUSE}, wanted, nil)
	if err != nil {
		return "", refusal.Fail(refusal.Failed, "Load the kernel module nbd, or install nbdfuse (Debian: libnbd-bin).",
			"cannot create a block device on this machine:\n%w", err)
	}
	return t, nil
}

// ServeImage makes the image of a server's only export a block device, and calls ready with its
// path. When ctx has ended and the device is not mounted, it removes the device and returns.
func ServeImage(ctx context.Context, t Transport, server *nbd.Server, ready func(path string) error) (err error) {
	runtime.LockOSThread() // nbdfuse is killed when the thread that started it exits
	defer runtime.UnlockOSThread()
	d := &Device{Transport: t, image: true}
	if d.Dir, err = os.MkdirTemp("/run", "clade-image-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.Remove()) }()
	l, err := net.Listen("unix", d.socket())
	if err != nil {
		return err
	}
	var serve sync.WaitGroup
	defer serve.Wait()
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	listener := &countingListener{Listener: l, closed: func(open int32) {
		if open == 0 {
			stop()
		}
	}}
	serve.Go(func() { _ = server.Serve(serving, listener) }) // it fails only if l is closed
	defer func() {
		err = errors.Join(err, d.detachAll())
		poll.Sleep(serving, time.Second) // the kernel closes its connection
	}()
	c, err := d.attach(serving, server.Exports[0].Image.Size())
	if err == nil {
		err = WriteJSON(d.file(deviceFile), c)
	}
	if err == nil {
		err = ready(c.Device)
	}
	if err != nil {
		return err
	}
	select {
	case <-serving.Done():
		return errDisconnected
	case <-ctx.Done():
	}
	if Claimed(c.Device) {
		server.Log("%s is in use; waiting until it is unmounted", c.Device)
	}
	for serving.Err() == nil && Claimed(c.Device) {
		time.Sleep(pollEvery)
	}
	return nil
}

// socket returns the path of the server's socket. The server of a volume runs in d.Dir, whose path
// may be too long for a socket.
func (d *Device) socket() string {
	if d.image {
		return d.file(socketFile)
	}
	return socketFile
}
