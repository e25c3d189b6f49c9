package ownuse

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// deviceOf returns the number of a block device, or of the one that a file lies on, as /sys/dev/block has it. Empty: there is no such path.
func deviceOf(path string) string {
	var s unix.Stat_t
	if unix.Stat(path, &s) != nil {
		return ""
	}
	dev := s.Dev
	if s.Mode&unix.S_IFMT == unix.S_IFBLK {
		dev = s.Rdev
	}
	return fmt.Sprintf("%d:%d", unix.Major(dev), unix.Minor(dev))
}
