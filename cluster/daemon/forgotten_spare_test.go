package daemon

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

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

func hasLocalDisk(state string) func(*report.LocalStatus) bool {
	return func(s *report.LocalStatus) bool {
		return slices.ContainsFunc(s.LocalDisks, func(x report.LocalDisk) bool { return x.State == state })
	}
}

// Disk 3 says that it has replaced disk 1, so it may hold the only current shards of that disk.
func TestAForgottenSpareIsErasedOnlyByName(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.stopAll()
	n := l.nodes[2]
	path := filepath.Join(n.dir, "disk")
	l.editIdentity(path, func(id *store.Identity) { id.Disk = 1 })
	l.startAll()
	n.until("the disk is refused", hasLocalDisk("refused"))

	expectAdvice := func(command string, err error) *refusal.Error {
		t.Helper()
		var refused *refusal.Error
		if !errors.As(err, &refused) || !strings.Contains(refused.Next, "clade recover with this disk alone") {
			t.Fatalf("%s: %v", command, err)
		}
		return refused
	}
	ctx := l.within(patience)
	_, err := diskformat.Wipe(diskformat.WipeOptions{Dir: n.dir, Path: path, Ask: n.use,
		Agreed: func(string) error { return nil }})
	expectAdvice("disk wipe", err)
	_, err = setup.Join(ctx, setup.JoinOptions{Dir: t.TempDir(), Addr: l.invite(), Disks: []string{path}, Force: true,
		Config: config.Config{Node: "new", Listen: "127.0.0.1:1", Advertise: "127.0.0.1:1"}, MTUs: []int{9000}})
	expectAdvice("join", err)
	_, err = n.r.disks.Add(ctx, disks.AddRequest{Path: path, Force: true})
	expectAdvice("disk add", err)

	replace := disks.AddRequest{Path: path, Force: true, Replace: 3}
	_, err = n.r.disks.Add(ctx, replace)
	replace.Destroy = expectAdvice("disk replace", err).Destroy
	n.useDisk(replace)
	n.until("the disk is used", hasLocalDisk("open"))
}

// forgetSpare lets disk 3 replace disk 1 of a mirror, and writes data. It then recovers the cluster
// from disk 1 alone, whose metadata backup predates the spare, and connects disk 3 to a new node.
// It leaves the nodes stopped.
func (l *lab) forgetSpare(data []byte) (*labNode, *initiator.Client) {
	l.t.Helper()
	lost, spare := l.nodes[0], l.nodes[2]
	spare.propose(&membership.Create{Slot: 1, Name: "v1", SizeBytes: 8 << 20,
		Layout: raid.Layout{K: 1, M: 1, UnitBytes: 64 << 10}, Disks: raid.NewDiskSet(1, 2)})
	c := l.open(1)
	l.write(c, pattern(len(data), 99), 0)
	l.awaitInSync(1)
	l.awaitBackups()
	lost.kill()
	replaced := func(s *report.LocalStatus) bool {
		v := volumeIn(s, 1)
		return v != nil && len(v.InSync) == 2 && len(s.Disks) == 2
	}
	spare.until("the spare is in sync", replaced)
	l.write(c, data, 0)
	spare.until("the spare has the data", replaced)
	spare.copied()
	l.stopAll()

	l.loseDirectories()
	l.nodes = []*labNode{lost}
	l.recoverAll(lost)
	n := l.add(true)
	path := filepath.Join(spare.dir, "disk")
	_, err := n.r.disks.Add(l.within(patience), disks.AddRequest{Path: path, Attach: 3})
	if err == nil || !strings.Contains(err.Error(), "has replaced disk 1 as a spare") {
		l.t.Fatalf("attaching the spare: %v", err)
	}
	l.stopAll()
	rename(l.t, path, filepath.Join(n.dir, "disk")) // where the lab's recoveries look
	return n, c
}

// The data of a forgotten spare survives another recovery of the cluster, and can be read as the
// advice says.
func TestAForgottenSpareCanBeRecoveredAlone(t *testing.T) {
	waitsLong(t)
	t.Parallel()
	l := newLabWith(t, 3, 3, func(c *config.Config) { c.Spare = config.Duration(time.Second) })
	l.withDisks(3)
	data := pattern(1<<20, 1)
	n, c := l.forgetSpare(data)

	l.loseDirectories()
	l.recoverAll(l.nodes[0])
	s := n.until("the disk is refused or used", func(s *report.LocalStatus) bool {
		return hasLocalDisk("refused")(s) || hasLocalDisk("open")(s)
	})
	if !hasLocalDisk("refused")(s) {
		t.Fatalf("the recovery has renumbered the spare: %+v", s.LocalDisks)
	}

	l.stopAll()
	n.loses()
	l.nodes = []*labNode{n}
	l.recoverAll(n)
	n.until("the volume is served", func(s *report.LocalStatus) bool { return volumeIn(s, 1).Health == "degraded" })
	l.expectData(c, data, 0)
}
