package daemon

import (
	"os"
	"path/filepath"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/daemon/disks"
	"clade/membership"
)

// TestADiskIsShownWhereItIsNow, on every node: whoever is about to pull one goes by that.
func TestADiskIsShownWhereItIsNow(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2, 2)
	l.withDisks(2)
	n := l.nodes[1]
	path, now := filepath.Join(n.dir, "disk"), filepath.Join(n.dir, "moved")
	n.kill()
	if err := os.Rename(path, now); err != nil {
		t.Fatal(err)
	}
	n.start()
	n.until("it misses the disk", func(s *report.LocalStatus) bool { return s.LeaseValid && localDisk(s, path).State == "absent" })
	d := localDisk(n.status(), path).Disk
	for _, x := range n.status().Disks {
		if x.Label == membership.DiskLabel(path) {
			d = x.ID
		}
	}
	if _, err := n.r.disks.Add(l.within(patience), disks.AddRequest{Path: now, Attach: uint32(d)}); err != nil {
		t.Fatal(err)
	}
	for _, o := range l.nodes {
		o.until("it shows the path", func(s *report.LocalStatus) bool { return s.Disks[d-1].Label == membership.DiskLabel(now) })
	}
}
