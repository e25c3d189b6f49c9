package disks

import "golang.org/x/sys/unix"

// newBell returns a descriptor that becomes readable when something is written to it.
func newBell() (fd int, err error) { return unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC) }
