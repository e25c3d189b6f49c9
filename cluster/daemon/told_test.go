package daemon

import (
	"testing"
	"time"

	"clade/cluster/core/report"
	"clade/cluster/daemon/disks"
)

// A disk is back just after the cluster was told that it is lost: the cluster hears of that at once, and does not go on advising to replace it.
func TestADiskThatIsBackIsNotCalledLost(t *testing.T) {
	t.Parallel()
	n, path := restartedWithoutDisk(t)
	n.until("the disk is missed", func(s *report.LocalStatus) bool { return len(s.Disks) == 1 && s.Disks[0].State == "missing" })
	n.forward(time.Minute)
	n.until("the cluster calls it lost", func(s *report.LocalStatus) bool { return s.Disks[0].State == "failed" })
	rename(t, path+".away", path)
	// The cluster was told just now.
	n.forward(-time.Hour)
	_, _ = n.r.disks.Add(n.lab.within(patience), disks.AddRequest{Path: path, Attach: 1}) // refused if the node has just found it by itself
	n.until("it works again", func(s *report.LocalStatus) bool { return s.Disks[0].State == "ok" })
}
