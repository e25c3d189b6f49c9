package daemon

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"clade/aoe/initiator"
	"clade/cluster/core/report"
	"clade/cluster/daemon/disks"
	"clade/cluster/local/config"
	"clade/cluster/local/diskformat"
	"clade/cluster/refusal"
	"clade/cluster/setup"
	"clade/membership"
	"clade/raid"
	"clade/store"
)

// onlyThirdKnows runs do, and then reverts disks 1 and 2, so that only disk 3 records the change.
// It recovers the cluster without disk 3, and returns that disk's path.
func (l *lab) onlyThirdKnows(do func()) string {
	l.t.Helper()
	l.awaitBackups()
	l.stopAll()
	first := l.saveFile(filepath.Join(l.nodes[0].dir, "disk"))
	second := l.saveFile(filepath.Join(l.nodes[1].dir, "disk"))
	l.startAll()
	l.withDisks(3)
	do()
	l.nodes[2].copied()
	l.stopAll()
	first()
	second()
	l.loseDirectories()
	left := filepath.Join(l.nodes[2].dir, "disk")
	l.nodes = l.nodes[:2]
	l.recoverAll(l.nodes[0])
	l.withDisks(2)
	return left
}

// A volume exists only on disk 3, which is missing in the recovery. The cluster then creates
// another volume. When disk 3 returns, it keeps the orphaned volume, and the metadata that clade
// recover needs to serve it from that disk alone.
func TestAReturningDiskKeepsOrphanedVolumes(t *testing.T) {
	waitsLong(t)
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.create(1, layout21, 8<<20)
	createOn := func(d raid.DiskID) raid.VolumeID {
		t.Helper()
		r, err := l.nodes[0].r.proposeCommand(l.within(patience), &membership.Create{Slot: 2, Name: "alone", SizeBytes: 8 << 20,
			Layout: raid.Layout{K: 1, UnitBytes: 64 << 10}, Disks: raid.DiskSet{d}})
		if err != nil {
			t.Fatal(err)
		}
		return r.Volume
	}
	var unknown raid.VolumeID
	var c *initiator.Client
	data := pattern(1<<20, 1)
	left := l.onlyThirdKnows(func() {
		unknown = createOn(3)
		c = l.open(2)
		l.write(c, data, 0)
	})
	if id := createOn(1); id == unknown {
		t.Errorf("another volume has the id %d", id)
	}

	l.editIdentity(left, func(id *store.Identity) { id.AttachGen += 10 }) // the previous cluster attached it often
	n := l.add(true)
	n.useDisk(disks.AddRequest{Path: left, Attach: 3})
	l.nodes[0].until("the known volume is healthy, and status speaks of the other one", func(s *report.LocalStatus) bool {
		return volumeIn(s, 1) != nil && volumeIn(s, 1).Health == "healthy" &&
			slices.ContainsFunc(s.Notices, func(p report.Problem) bool { return strings.Contains(p.What, "holds data of 1 volume") })
	})
	l.nodes[0].until("status says what the disk lacks, and how much it keeps", func(s *report.LocalStatus) bool {
		return s.Disks[2].KeepsMiB > 0 && slices.ContainsFunc(s.Notices, func(p report.Problem) bool {
			return strings.Contains(p.What, "takes no metadata backups") && strings.Contains(p.Do,
				"clade state export FILE")
		})
	})
	n.keepsUnlessNamed(left, 3)
	l.stopAll()
	rename(t, left, filepath.Join(n.dir, "disk"))
	n.loses()
	l.nodes = []*labNode{n}
	l.recoverAll(n)
	l.expectData(c, data, 0)
}

// use asks the node what its cluster uses a disk for, as clade disk wipe does.
func (n *labNode) use(q diskformat.UseRequest) (*diskformat.Use, error) {
	u, err := n.r.disks.UseOf(n.lab.within(patience), q)
	return &u, err
}

// keepsUnlessNamed detaches a disk with orphaned data, and checks that no command formats it,
// either before or after another disk has replaced it.
func (n *labNode) keepsUnlessNamed(path string, d raid.DiskID) {
	t, ctx := n.lab.t, n.lab.within(patience)
	t.Helper()
	var gen uint64
	n.inspect(func(r *Runtime) { gen = r.node.State().Disk(d).AttachGen })
	n.propose(&membership.DiskSetState{Disk: d, Gen: gen, State: membership.DiskDetached})
	n.until("the disk is released", func(s *report.LocalStatus) bool {
		return !slices.ContainsFunc(s.LocalDisks, func(x report.LocalDisk) bool { return x.Path == path && x.State == "open" })
	})
	var named []string
	refused := func(err error, next string) {
		t.Helper()
		var r *refusal.Error
		if !errors.As(err, &r) || !strings.Contains(r.What, "the only copy") || !strings.Contains(r.Next, next) || len(r.Destroy) == 0 {
			t.Fatalf("%v; want what to do: %q", err, next)
		}
		named = r.Destroy
	}
	wipe := func() error {
		_, err := diskformat.Wipe(diskformat.WipeOptions{Dir: n.dir, Path: path, Ask: n.use, Agreed: func(string) error { return nil }}) // as --yes does
		return err
	}
	_, err := n.r.disks.Add(ctx, disks.AddRequest{Path: path, Force: true, Replace: uint32(d)})
	refused(err, "clade disk forget 3")
	n.useDisk(disks.AddRequest{Path: filepath.Join(t.TempDir(), "new"), SizeBytes: 64 << 20, Replace: uint32(d)})
	_, err = n.r.disks.Add(ctx, disks.AddRequest{Path: path, Force: true})
	refused(err, "clade recover")
	if refused(wipe(), "clade recover"); !slices.Contains(named, "alone") {
		t.Errorf("the volume that would be destroyed is not named: %q", named)
	}
	restoreDisk := n.lab.saveFile(path)
	overwriteHead(t, path)
	if refused(wipe(), "clade disk repair"); len(named) != 1 {
		t.Errorf("%q is to be named", named)
	}
	restoreDisk()
	_, err = setup.Join(ctx, setup.JoinOptions{Dir: t.TempDir(), Addr: n.lab.invite(), Disks: []string{path}, Force: true,
		Config: config.Config{Node: "new", Listen: "127.0.0.1:1", Advertise: "127.0.0.1:1"}, MTUs: []int{9000}})
	refused(err, "clade recover")
}
