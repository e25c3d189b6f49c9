package daemon

import (
	"errors"
	"path/filepath"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/local/datadir"
	"clade/cluster/refusal"
	"clade/raid"
)

// Two of three data directories are restored from a backup, and the third node is down. Without the
// metadata backups on their disks, the two nodes would form a quorum that has forgotten a volume.
func TestDirectoriesFromABackupCatchUpFromTheirDisks(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.stopAll()
	first, second := l.saveFile(datadir.LogPath(l.nodes[0].dir)), l.saveFile(datadir.LogPath(l.nodes[1].dir))
	l.startAll()
	l.withDisks(3)
	l.create(1, layout21, 8<<20)
	l.awaitBackups()
	l.stopAll()
	first()
	second()
	l.nodes[0].start()
	l.nodes[1].start()
	l.nodes[0].until("the volume is served", func(s *report.LocalStatus) bool {
		return volumeIn(s, 1) != nil && volumeIn(s, 1).Owner != 0 && s.LeaseValid
	})
}

func TestADirectoryFromBeforeARecoveryIsRefused(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 1, 1)
	n := l.nodes[0]
	n.copied()
	l.stopAll()
	old := t.TempDir()
	for _, name := range []string{datadir.IdentityFile, datadir.RaftFile, datadir.DisksFile, datadir.ConfigFile} {
		copyFile(t, filepath.Join(old, name), filepath.Join(n.dir, name))
	}
	n.loses()
	l.recoverAll(n)
	l.withDisks(1)
	n.copied()
	l.stopAll()
	var refused *refusal.Error
	err := l.tryStart(old)
	if !errors.As(err, &refused) {
		t.Errorf("%v", err)
	}
}

// A single node with a damaged Raft log refuses to start, and recommends clade recover.
func TestANodeWithADamagedLogIsRecoveredFromItsDisks(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 1, 1)
	l.create(1, raid.Layout{K: 1, UnitBytes: 64 << 10}, 4<<20)
	n := l.nodes[0]
	n.copied()
	l.stopAll()
	l.editFile(datadir.LogPath(n.dir), func(raw []byte) []byte {
		return append(raw[:8192:8192], make([]byte, len(raw)-8192)...) // all but the meta pages
	})
	var refused *refusal.Error
	err := l.tryStart(n.dir)
	if !errors.As(err, &refused) || refused.Next != "its disks have a metadata backup: clade recover" {
		t.Errorf("%v", err)
	}
	l.recoverAll(n)
	n.until("the volume is served", func(s *report.LocalStatus) bool {
		return volumeIn(s, 1) != nil && volumeIn(s, 1).Owner != 0 && s.LeaseValid
	})
}

func TestMetadataBackupsOfAnotherClusterAreIgnored(t *testing.T) {
	t.Parallel()
	own, other := newLab(t, 1, 1), newLab(t, 1, 1)
	var paths []string
	for _, l := range []*lab{other, own} {
		l.withDisks(1)
		l.nodes[0].copied()
		paths = append(paths, filepath.Join(l.nodes[0].dir, "disk"))
	}
	id := own.nodes[0].r.Identity().Cluster
	own.stopAll()
	other.stopAll()
	if c := newestCopy(t.TempDir(), paths[:1], id); c != nil {
		t.Errorf("another cluster's backup is used: %x", c.State.ID())
	}
	if c := newestCopy(t.TempDir(), paths, id); c == nil || c.State.ID() != id {
		t.Errorf("the node's own backup is not found")
	}
}
