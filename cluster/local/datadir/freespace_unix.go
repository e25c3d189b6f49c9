//go:build linux || darwin

package datadir

import "golang.org/x/sys/unix"

// FreeMiB returns how much room the file system of a directory has for its owner, -1 if that is unknown.
func FreeMiB(dir string) int64 {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return -1
	}
	return int64(s.Bavail * uint64(s.Bsize) >> 20) //nolint:gosec // the types differ between systems
}
