package daemon

import (
	"testing"
	"time"

	"clade/cluster/core/report"
	"clade/cluster/daemon/disks"
)

// A disk returns just after its node has reported it as lost. The node must correct that
// immediately, or status would keep recommending a replacement.
func TestAReturningDiskIsReportedImmediately(t *testing.T) {
	t.Parallel()
	n, path := restartedWithoutDisk(t)
	n.until("the disk is missed", func(s *report.LocalStatus) bool { return len(s.Disks) == 1 && s.Disks[0].State == "missing" })
	n.forward(time.Minute)
	n.until("the cluster calls it lost", func(s *report.LocalStatus) bool { return s.Disks[0].State == "failed" })
	rename(t, path+".away", path)
	// Make the report of the loss appear recent.
	n.forward(-time.Hour)
	// This is refused if the node has already found the disk.
	_, _ = n.r.disks.Add(n.lab.within(patience), disks.AddRequest{Path: path, Attach: 1})
	n.until("it works again", func(s *report.LocalStatus) bool { return s.Disks[0].State == "ok" })
}
