package fabrics

import (
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// watchUevents passes on the kernel's events about NVMe controllers, until ctx ends.
func watchUevents(ctx context.Context, handle func(event map[string]string)) error {
	const kind = unix.SOCK_DGRAM | unix.SOCK_CLOEXEC | unix.SOCK_NONBLOCK
	fd, err := unix.Socket(unix.AF_NETLINK, kind, unix.NETLINK_KOBJECT_UEVENT)
	if err != nil {
		return fmt.Errorf("listen for uevents: %w", err)
	}
	socket := os.NewFile(uintptr(fd), "uevents")
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: 1}); err != nil {
		return errors.Join(fmt.Errorf("listen for uevents: %w", err), socket.Close())
	}
	context.AfterFunc(ctx, func() { _ = socket.Close() })
	message := make([]byte, 8192)
	for {
		n, err := socket.Read(message)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil && !errors.Is(err, unix.ENOBUFS) { // timeouts make up for lost events
			return err
		}
		if event := parseFields(string(message[:n]), "\x00"); event["SUBSYSTEM"] == "nvme" {
			handle(event)
		}
	}
}
