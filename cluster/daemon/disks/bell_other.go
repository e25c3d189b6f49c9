//go:build !linux

package disks

import "errors"

// No node runs here, but the commands that talk to nodes share their packages.
func newBell() (fd int, err error) { return -1, errors.ErrUnsupported }
