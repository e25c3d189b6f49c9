//go:build linux

package blockdev

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"clade/cluster/poll"
)

// Resize gives the block device the size that the volume has grown to.
func (d *Device) Resize(ctx context.Context, size int64) error {
	path := d.Path()
	if Bytes(path) < size {
		var err error
		if d.Transport == AoE {
			err = revalidate(d.Address)
		} else {
			err = WriteJSON(d.file(sizeFile), size) // only the server can resize safely
		}
		if err != nil {
			return fmt.Errorf("resize %s: %w", path, err)
		}
		if !poll.Until(ctx, AnswerMax, func() bool { return Bytes(path) >= size }) {
			return unavailable("%s still has %d bytes, and the volume %d", path, Bytes(path), size)
		}
	}
	if view := ReadOnlyView(path); view != "" {
		return WithFile(view, func(fd int) error { return unix.IoctlSetInt(fd, unix.LOOP_SET_CAPACITY, 0) })
	}
	return nil
}

// drainFunc waits until the requests that the device has now are answered. It returns errBusy if
// that takes longer than drainMax, or if the kernel has no connection.
type drainFunc func(context.Context) error

// drainMax is so short that two drains end before a request's first timer, at resendEvery.
const drainMax = 10 * time.Second

var errBusy = errors.New("the device has slow requests")

// grow tells the kernel the new size, unless the device is large enough. It runs in the server.
func (d *Device) grow(ctx context.Context, size int64, drain drainFunc) error {
	switch path := d.Path(); {
	case path == "" || Bytes(path) >= size:
		return nil
	case d.Transport == AoE:
		return revalidate(d.Address)
	case d.Transport == NBD:
		reconfigure := func(size int64, t nbdTimeouts) error { return reconfigureNBD(path, size, t) }
		return growNBD(ctx, size, d.timeouts(), drain, reconfigure)
	default:
		if err := drain(ctx); err != nil { // the loop driver waits for all requests, too
			return err
		}
		return growLoop(path, size)
	}
}

// busy reports whether the kernel has requests in flight.
func (d *Device) busy() bool { return hasRequests(d.Path()) }

func hasRequests(device string) bool {
	return strings.ContainsAny(attribute(device, "inflight"), "123456789")
}

// resizeTimeouts are in force during a resize. If the server is killed or the cluster fails at
// that very moment, they fail the device, where the whole host would otherwise hang.
var resizeTimeouts = nbdTimeouts{request: 2 * time.Minute, reconnect: 30 * time.Second}

// growNBD resizes an NBD device. Linux 6.12 waits for all requests of the device meanwhile, and
// holds the lock of generic netlink, which a reconnect or disconnect would need. So growNBD begins
// only when requests are being answered, and limits that wait.
func growNBD(ctx context.Context, size int64, usual nbdTimeouts, drain drainFunc,
	reconfigure func(size int64, t nbdTimeouts) error) error {
	if err := drain(ctx); err != nil {
		return err
	}
	// In a message of its own, because the kernel resizes before it reads the timeouts.
	if err := reconfigure(0, resizeTimeouts); err != nil {
		return err
	}
	err := drain(ctx) // a request keeps the timer that it started with
	if err == nil {
		err = reconfigure(size, usual)
	}
	if err != nil {
		return errors.Join(err, reconfigure(0, usual))
	}
	return nil
}
