package daemon

import (
	"bytes"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"clade/cluster/core/report"
	"clade/cluster/daemon/disks"
	"clade/cluster/refusal"
	"clade/raid"
)

// In a drill, one disk of a mirror is recovered and written to on another machine, while the real
// cluster is off. The real cluster refuses the disk until it has served the volume without it, and
// then resyncs the disk from scratch.
func TestADrillDoesNotAffectTheRealCluster(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 2)
	l.create(1, raid.Layout{K: 1, M: 1, UnitBytes: 64 << 10}, 8<<20)
	ours, theirs := pattern(1<<20, 1), pattern(1<<20, 2)
	if err := l.open(1).WriteAt(l.within(20*time.Second), ours, 0); err != nil {
		t.Fatal(err)
	}
	l.awaitInSync(1)
	n := l.nodes[1]
	n.copied()
	l.stopAll()

	away := newLab(t, 0, 0)
	away.nodes = []*labNode{{lab: away, dir: t.TempDir(), addr: n.addr}}
	path := filepath.Join(away.nodes[0].dir, "disk")
	rename(t, filepath.Join(n.dir, "disk"), path)
	away.recoverAll(away.nodes[0])
	if err := away.open(1).WriteAt(l.within(30*time.Second), theirs, 0); err != nil {
		t.Fatal(err)
	}
	away.stopAll()

	n.start()
	l.nodes[2].start()
	attach := func() error {
		_, err := n.r.disks.Add(l.within(20*time.Second), disks.AddRequest{Path: path, Attach: 2})
		return err
	}
	n.until("two of three nodes make a cluster", func(s *report.LocalStatus) bool { return s.LeaseValid && s.Leader != 0 })
	var refused *refusal.Error
	if err := attach(); !errors.As(err, &refused) || !strings.Contains(refused.What, `"v1"`) || !strings.Contains(refused.Next, "clade disk replace 2") {
		t.Fatalf("the drill's writes would replace the real data: %v", err)
	}
	l.nodes[0].start()
	n.until("the volume is served without it", func(s *report.LocalStatus) bool {
		v := volumeIn(s, 1)
		return v != nil && v.Health == "degraded" && !v.InSync.Has(2)
	})
	if err := attach(); err != nil {
		t.Fatal(err)
	}
	n.until("the disk is resynced", func(s *report.LocalStatus) bool { return volumeIn(s, 1).Health == "healthy" })
	l.nodes[0].kill()
	got := make([]byte, len(ours))
	if err := l.open(1).ReadAt(l.within(30*time.Second), got, 0); err != nil || !bytes.Equal(got, ours) {
		t.Errorf("the disk does not hold the real cluster's data: %v", err)
	}
}
