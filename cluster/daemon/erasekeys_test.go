package daemon

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/daemon/disks"
	"clade/cluster/local/diskformat"
	"clade/integration/wait"
	"clade/membership"
	"clade/raid"
	"clade/store/device"
)

func (n *labNode) hasKeys() bool {
	_, _, err := diskformat.ReadState(filepath.Join(n.dir, "disk"))
	return err == nil
}

func TestDisksThatLeaveTakeNoKeyAlong(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 4, 4)
	l.awaitBackups()
	l.nodes[0].propose(&membership.DiskSetState{Disk: 2, Gen: 1, State: membership.DiskDetached})
	before, err := l.nodes[0].r.State(t.Context())
	l.must(err)
	for _, x := range []struct {
		disk   raid.DiskID
		change membership.Body
	}{{3, &membership.DiskRemove{Disk: 3}}, {4, &membership.NodeLeave{Node: 4}}} {
		l.nodes[0].propose(x.change)
		row := before.Disk(x.disk)
		l.must(disks.AwaitErasure(t.Context(), l.nodes[0].r.disks, before.Node(row.Node), row.UUID))
		if l.nodes[x.disk-1].hasKeys() {
			t.Errorf("disk %d still has its keys", x.disk)
		}
	}
	if !l.nodes[0].hasKeys() || !l.nodes[1].hasKeys() {
		t.Error("a disk that is in use, or only detached, has lost its metadata backup")
	}

	l.nodes[1].kill()
	l.nodes[0].propose(&membership.DiskRemove{Disk: 2})
	l.nodes[1].start()
	wait.Until(t, "a disk that was removed while its node was down has no keys", func() bool {
		return !l.nodes[1].hasKeys()
	})
}

func TestANodeThatMissesItsRemovalErasesItsKeys(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	leaving := l.nodes[2]
	wait.Until(t, "all nodes vote", func() bool { return leaving.voters() == 3 })
	l.nodes[1].kill() // the removal waits, because the rest would have no quorum
	l.nodes[0].until("node 2 is down", func(s *report.LocalStatus) bool { return s.Node(2).State == "down" })
	leaving.propose(&membership.NodeLeave{Node: 3})
	wait.Until(t, "the node has stored that it leaves", func() bool {
		_, b, err := diskformat.ReadState(filepath.Join(leaving.dir, "disk"))
		return err == nil && b.State.Node(3).Leaving
	})
	leaving.kill()
	l.nodes[1].start()
	for _, n := range l.nodes[:2] {
		n.until("the node is removed", func(s *report.LocalStatus) bool { return s.Node(3) == nil && s.Leader != 0 })
	}
	leaving.start()
	wait.Until(t, "its disk has no keys", func() bool { return !leaving.hasKeys() })
	_, err := diskformat.Wipe(diskformat.WipeOptions{Dir: leaving.dir, Path: filepath.Join(leaving.dir, "disk"),
		Quick: true, Agreed: func(string) error { return nil },
		Ask: func(q diskformat.UseRequest) (*diskformat.Use, error) {
			u, err := leaving.r.disks.UseOf(t.Context(), q)
			return &u, err
		}})
	l.must(err)
}

func TestAFailedErasureIsReportedUntilTheDiskIsGone(t *testing.T) {
	t.Parallel()
	var readOnly atomic.Bool
	l := readyLabWrapping(t, 2, func(_ int, _ string, dev device.Device) device.Device {
		faulty := device.NewFaultDevice(dev)
		if readOnly.Load() {
			faulty.Set(device.Faults{Write: syscall.EROFS})
		}
		return faulty
	})
	l.awaitBackups()
	before, err := l.nodes[0].r.State(t.Context())
	l.must(err)
	readOnly.Store(true)
	l.nodes[0].propose(&membership.DiskRemove{Disk: 2})
	if disks.AwaitErasure(t.Context(), l.nodes[0].r.disks, before.Node(2), before.Disk(2).UUID) == nil {
		t.Error("the erasure has succeeded on a read-only disk")
	}
	path := filepath.Join(l.nodes[1].dir, "disk")
	advisesWipe := func(s *report.LocalStatus) bool {
		return slices.ContainsFunc(s.Notices, func(p report.Problem) bool { return strings.Contains(p.Do, path) })
	}
	l.nodes[0].until("another node advises wiping the disk", advisesWipe)
	l.must(os.Remove(path))
	l.nodes[0].until("the advice has ended", func(s *report.LocalStatus) bool { return !advisesWipe(s) })
}

func TestOtherUsersCannotReadADiskFile(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 1, 1)
	n := l.nodes[0]
	path := filepath.Join(n.dir, "disk")
	n.kill()
	l.must(os.Chmod(path, 0o644))
	n.start()
	wait.Until(t, "the file is private", func() bool {
		info, err := os.Stat(path)
		return err == nil && info.Mode().Perm() == 0o640
	})
}
