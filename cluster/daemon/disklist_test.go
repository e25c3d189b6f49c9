package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/daemon/disks"
	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/membership"
	"clade/raid"
)

// addDisk makes a file in the node's directory a disk of it.
func (n *labNode) addDisk(name string, replace raid.DiskID) (path string, d raid.DiskID) {
	n.lab.t.Helper()
	path = filepath.Join(n.dir, name)
	reply, err := n.r.disks.Add(n.lab.within(patience), disks.AddRequest{Path: path, SizeBytes: 64 << 20, Replace: uint32(replace), Force: replace != 0})
	if err != nil {
		n.lab.t.Fatal(err)
	}
	return path, raid.DiskID(reply.Disk)
}

// listed returns the paths that a node will look for when it starts again.
func (n *labNode) listed() (paths []string) {
	n.lab.t.Helper()
	if err := datadir.ReadJSON(filepath.Join(n.dir, datadir.DisksFile), &paths); err != nil {
		n.lab.t.Fatal(err)
	}
	return paths
}

// usesJust waits until a node uses these paths, knows of no other, now or after a restart, and misses nothing.
func (n *labNode) usesJust(paths ...string) {
	n.lab.t.Helper()
	n.until("healthy with "+strings.Join(paths, ", "), func(s *report.LocalStatus) bool {
		for _, d := range s.LocalDisks {
			if d.State != "open" || !slices.Contains(paths, d.Path) {
				return false
			}
		}
		return len(s.LocalDisks) == len(paths) && s.Health == "healthy" && s.LeaseValid && slices.Equal(n.listed(), paths)
	})
}

// TestAPathIsForgottenWhenTheClusterHasLetGoOfItsDisk: removed or replaced, whether its node ran then or not, and its device is there or not.
func TestAPathIsForgottenWhenTheClusterHasLetGoOfItsDisk(t *testing.T) {
	waitsLong(t)
	t.Parallel()
	l := readyLab(t, 3, 3)
	n, other := l.nodes[2], l.nodes[0]
	first := filepath.Join(n.dir, "disk")

	_, d := n.addDisk("removed", 0)
	n.propose(&membership.DiskRemove{Disk: d})
	n.usesJust(first)

	for _, there := range []bool{true, false} {
		path, d := n.addDisk("removed-while-down", 0)
		n.kill()
		other.propose(&membership.DiskRemove{Disk: d})
		if !there {
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
		}
		n.start()
		n.usesJust(first)
		_ = os.Remove(path)
	}

	lost, d := n.addDisk("lost", 0)
	n.kill()
	if err := os.Remove(lost); err != nil {
		t.Fatal(err)
	}
	n.start()
	n.until("it is missed, and its number known", func(s *report.LocalStatus) bool {
		return s.LeaseValid && strings.Contains(localDisk(s, lost).Do, fmt.Sprintf("clade disk replace %d ", d))
	})
	second, same := n.addDisk("second", d)
	if same != d {
		t.Fatalf("disk %d took the place of disk %d", same, d)
	}
	n.usesJust(first, second)

	// What is replaced in its own place stays.
	n.kill()
	if err := os.WriteFile(second, make([]byte, 64<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	n.start()
	n.until("it is refused", func(s *report.LocalStatus) bool { return s.LeaseValid && localDisk(s, second).State == "absent" })
	n.addDisk("second", d)
	n.usesJust(first, second)
	n.kill()
	n.start()
	n.usesJust(first, second)
}

// TestNoPathIsForgottenWhileADiskIsMissing: it may turn up under that one.
func TestNoPathIsForgottenWhileADiskIsMissing(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	n := l.nodes[2]
	first := filepath.Join(n.dir, "disk")
	second, d := n.addDisk("second", 0)
	n.kill()
	l.nodes[0].propose(&membership.DiskRemove{Disk: d})
	rename(t, first, first+".away")
	n.start()
	s := n.until("the disk is missed", func(s *report.LocalStatus) bool {
		return s.LeaseValid && localDisk(s, first).State == "absent" && len(s.Disks) == 3
	})
	if x := localDisk(s, second); x.Path == "" || x.Err != "" || !slices.Contains(n.listed(), second) {
		t.Fatalf("the removed disk's path: %+v, listed %v", x, n.listed())
	}
	if err := os.Remove(second); err != nil {
		t.Fatal(err)
	}
	rename(t, first+".away", second)
	n.kill()
	n.start()
	n.until("the disk is found under the other name", func(s *report.LocalStatus) bool { return localDisk(s, second).State == "open" })
}

// TestAConfiguredPathWhoseDiskIsRemovedIsToBeTakenOutByHand, and it is said where.
func TestAConfiguredPathWhoseDiskIsRemovedIsToBeTakenOutByHand(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 1, 1)
	n := l.nodes[0]
	path, d := n.addDisk("second", 0)
	n.kill()
	n.editConfig(func(c *config.Config) { c.Disks = []string{path} })
	n.start()
	l.withDisks(2)
	n.propose(&membership.DiskRemove{Disk: d})
	n.until("it is said where to take the path out", func(s *report.LocalStatus) bool {
		return strings.Contains(localDisk(s, path).Do, filepath.Join(n.dir, datadir.ConfigFile))
	})
	n.kill()
	n.editConfig(func(c *config.Config) { c.Disks = nil })
	n.start()
	n.usesJust(filepath.Join(n.dir, "disk"))
}

// TestADiskIsMovedToAnotherNode with what it holds, whether its former node runs then or not; that one does not look for it any more.
func TestADiskIsMovedToAnotherNode(t *testing.T) {
	waitsLong(t)
	t.Parallel()
	l := readyLab(t, 3, 3)
	from, to := l.nodes[2], l.nodes[1]
	for _, down := range []bool{false, true} {
		old, d := from.addDisk("moves", 0)
		gen := from.status().AttachGens[d]
		path := filepath.Join(to.dir, fmt.Sprintf("moved-%t", down))
		attach := func() error {
			_, err := to.r.disks.Add(l.within(patience), disks.AddRequest{Path: path, Attach: uint32(d)})
			return err
		}
		if down {
			from.kill()
		} else {
			copyFile(t, path, filepath.Join(from.dir, "disk"))
			if err := attach(); err == nil || !strings.Contains(err.Error(), "disk 3 of this cluster") {
				t.Fatalf("another disk was attached: %v", err)
			}
			from.propose(&membership.DiskSetState{Disk: d, Gen: gen, State: membership.DiskDetached})
			from.until("it is let go of", func(s *report.LocalStatus) bool { return localDisk(s, old).State == "refused" })
		}
		rename(t, old, path)
		to.until("it may be attached", func(*report.LocalStatus) bool { return attach() == nil })
		if down {
			from.start()
		}
		from.usesJust(filepath.Join(from.dir, "disk"))
		if x := localDisk(to.status(), path); x.State != "open" || x.Disk != d {
			t.Fatalf("on its new node: %+v", x)
		}
		to.until("it is called by its new path", func(s *report.LocalStatus) bool { return s.Disks[d-1].Label == membership.DiskLabel(path) })
	}
	to.kill()
	to.start()
	to.until("it is known after a restart", func(s *report.LocalStatus) bool { return len(s.LocalDisks) == 3 && s.Health == "healthy" })
}

// TestStatusSaysHowTheConfigurationWasRead: who wrote it may never see the log.
func TestStatusSaysHowTheConfigurationWasRead(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, 0)
	n := l.nodes[0]
	n.kill()
	l.editFile(filepath.Join(n.dir, datadir.ConfigFile), func(raw []byte) []byte {
		return regexp.MustCompile(`(?m)^scrub = .*`).ReplaceAll(raw, []byte("scrub = 30"))
	})
	n.start()
	s := n.until("it leads", func(s *report.LocalStatus) bool { return s.Leader != 0 })
	if !slices.ContainsFunc(s.Notices, func(p report.Problem) bool { return strings.Contains(p.What, "scrub = 30 has no unit") }) {
		t.Errorf("notices: %+v", s.Notices)
	}
}
