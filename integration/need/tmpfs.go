package need

import (
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// Tmpfs returns a new directory in memory with freeMiB of space, which is removed when the test
// ends. Containers have only 64 MiB by default, for the tests of all packages.
func Tmpfs(t testing.TB, freeMiB int) string {
	t.Helper()
	var fs unix.Statfs_t
	err := unix.Statfs("/dev/shm", &fs)
	if err != nil || float64(fs.Bavail)*float64(fs.Bsize) < float64(freeMiB)*(1<<20) {
		Missing(t, fmt.Sprintf("%d MiB of free space in /dev/shm", freeMiB))
	}
	dir, err := os.MkdirTemp("/dev/shm", "clade-") //nolint:usetesting // t.TempDir is on a disk
	if err != nil {
		Missing(t, "a writable /dev/shm")
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// ShortDir is t.TempDir with a short path, as Unix sockets require. Its base name begins with
// prefix, and can name a lab or a network namespace.
func ShortDir(t testing.TB, prefix string) string {
	t.Helper()
	dir, err := os.MkdirTemp("", prefix) //nolint:usetesting // t.TempDir contains the test's name
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}
