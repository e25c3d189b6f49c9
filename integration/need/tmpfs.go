package need

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// tmpfsBytes is enough for the tests of several packages at a time. Containers have 64 MiB by
// default.
const tmpfsBytes = 1 << 30

// Tmpfs returns a new directory in memory, which is removed when the test ends.
func Tmpfs(t testing.TB) string {
	t.Helper()
	var fs unix.Statfs_t
	err := unix.Statfs("/dev/shm", &fs)
	if err != nil || float64(fs.Bavail)*float64(fs.Bsize) < tmpfsBytes {
		Missing(t, "1 GiB of free space in /dev/shm")
	}
	dir, err := os.MkdirTemp("/dev/shm", "clade-") //nolint:usetesting // t.TempDir is on a disk
	if err != nil {
		Missing(t, "a writable /dev/shm")
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}
