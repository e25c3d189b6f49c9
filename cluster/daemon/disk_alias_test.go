package daemon

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/daemon/disks"
	"clade/cluster/local/datadir"
	"clade/cluster/local/diskformat"
	"clade/cluster/refusal"
	"clade/integration/need"
	"clade/membership"
	"clade/raid"
)

// refusedAs checks that an error is a refusal which names the other path.
func refusedAs(t *testing.T, what string, err error, other string) {
	t.Helper()
	var refused *refusal.Error
	if !errors.As(err, &refused) || !strings.Contains(refused.What, other) || !strings.Contains(refused.What, "same disk") {
		t.Errorf("%s: %v; want a refusal that names %s", what, err, other)
	}
}

// Not even --force adds a second path to a disk, because the two would overwrite each other.
func TestASecondPathToADiskIsRefused(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 1, 1)
	l.create(1, raid.Layout{K: 1, UnitBytes: 64 << 10}, 4<<20)
	n := l.nodes[0]
	path := filepath.Join(n.dir, "disk")
	link, hard := filepath.Join(t.TempDir(), "link"), filepath.Join(n.dir, "hard")
	if err := errors.Join(os.Symlink(path, link), os.Link(path, hard)); err != nil {
		t.Fatal(err)
	}
	refuses := func(other, used string) {
		t.Helper()
		for _, q := range []disks.AddRequest{{}, {Force: true, Destroy: []string{"v1"}}, {Force: true, Replace: 1}, {Attach: 1}} {
			q.Path = other
			_, err := n.r.disks.Add(l.within(patience), q)
			refusedAs(t, other, err, used)
		}
	}
	refuses(link, path)
	refuses(hard, path)
	refuses(need.LoopDevice(t, path), path)

	n.kill() // add the second path to the list by hand
	if err := datadir.WriteJSON(filepath.Join(n.dir, datadir.DisksFile), []string{path, link}); err != nil {
		t.Fatal(err)
	}
	n.start()
	n.until("one of the paths is used, and the other one is explained", func(s *report.LocalStatus) bool {
		a, b := localDisk(s, path), localDisk(s, link)
		if b.State == "open" {
			a, b = b, a
		}
		return a.State == "open" && strings.Contains(b.Err, "the same disk as "+a.Path) && strings.Contains(b.Do, "remove one")
	})
	n.kill()
	if err := datadir.WriteJSON(filepath.Join(n.dir, datadir.DisksFile), []string{path}); err != nil {
		t.Fatal(err)
	}
	n.start()
	l.withDisks(1)

	// The kernel does not reveal that two loop devices share a deleted file. That imitates a LUN
	// with two cables.
	file := filepath.Join(t.TempDir(), "lun")
	if err := diskformat.MakeFile(file, 64<<20); err != nil {
		t.Fatal(err)
	}
	luns := []string{need.LoopDevice(t, file), need.LoopDevice(t, file)}
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	n.useDisk(disks.AddRequest{Path: luns[0]})
	refuses(luns[1], luns[0])
	if s := n.status(); len(s.LocalDisks) != 2 || s.Health != "healthy" {
		t.Errorf("after all that: %+v, %s", s.LocalDisks, s.Health)
	}
}

func TestSetupRefusesTwoPathsToOneDisk(t *testing.T) {
	dir := t.TempDir()
	file, link := filepath.Join(dir, "disk"), filepath.Join(dir, "link")
	if err := errors.Join(diskformat.MakeFile(file, 64<<20), os.Symlink(file, link)); err != nil {
		t.Fatal(err)
	}
	probe := func(paths ...string) error {
		out, err := diskformat.ProbeAll(paths, 0, membership.UUID{1}, membership.UUID{2}, diskformat.Consent{Force: true}, nil)
		if err == nil {
			diskformat.CloseAll(out)
		}
		return err
	}
	refusedAs(t, "a link", probe(file, link), file)
	luns := []string{need.LoopDevice(t, file), need.LoopDevice(t, file)}
	refusedAs(t, "a file and a loop device", probe(file, luns[0]), file)
	refusedAs(t, "two loop devices", probe(luns...), luns[0])
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	refusedAs(t, "two cables", probe(luns...), luns[0])
	other := filepath.Join(dir, "other")
	if err := diskformat.MakeFile(other, 64<<20); err != nil {
		t.Fatal(err)
	}
	if err := probe(luns[0], other); err != nil {
		t.Errorf("two disks: %v", err)
	}
}
