package upgrade

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"clade/integration/need"
)

// A node may have run as root, and such a unit keeps working. With the packaged unit, systemd
// hands the directory to the user clade, and status explains what to do about a disk file outside
// it.
func TestRootsDirectoryGetsAUser(t *testing.T) {
	before, now := programs(t, Newest)
	need.Root(t, "to run a node as another user")
	const nobody = 65534
	n := newNode(t, "n1")
	disk := filepath.Join(t.TempDir(), "disk")
	n.must(before, "init", "--node", "n1", "--advertise", n.addr, "--disk", disk, "--disk-size", "64MiB")
	n.start(before)
	n.await(before, "up", allUp(1))
	n.stop()
	n.start(now)
	n.await(now, "up with the new release, as root", allUp(1))
	n.stop()

	program, err := os.ReadFile(now) // the checkout may be closed to other users
	if err != nil {
		t.Fatal(err)
	}
	now = filepath.Join(filepath.Dir(disk), "clade")
	if err := os.WriteFile(now, program, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{filepath.Dir(n.dir), filepath.Dir(filepath.Dir(n.dir)), filepath.Dir(disk)} {
		if err := os.Chmod(dir, 0o755); err != nil { // the program and the disk are in directories of this test's user
			t.Fatal(err)
		}
	}
	err = filepath.WalkDir(n.dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Lchown(path, nobody, nobody)
	})
	if err != nil {
		t.Fatal(err)
	}
	n.user = &syscall.Credential{Uid: nobody, Gid: nobody}
	n.start(now)
	want := "chown nobody " + disk
	n.await(now, "told what to do about its disk", func(s *status) bool {
		for _, p := range s.Problems {
			if strings.HasPrefix(p.Do, want) {
				return true
			}
		}
		return false
	})
	if err := os.Chown(disk, nobody, nobody); err != nil {
		t.Fatal(err)
	}
	n.await(now, "up as another user", allUp(1))
	n.stop()

	n.user = nil
	n.start(before)
	n.await(before, "up with the previous release, as root", allUp(1))
}
