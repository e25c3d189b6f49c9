package report

import (
	"strings"
	"testing"

	"clade/membership"
)

func TestTheAdviceOnAFailedDiskNamesItsKeys(t *testing.T) {
	w := movingCluster()
	w.State.Disks[0].State = membership.DiskFailed
	advice := func() string {
		for _, p := range Judge(w).Problems {
			if p.Key == DiskKey(w.State.Disks[0].ID) {
				return p.Do
			}
		}
		t.Fatal("the disk is not reported")
		return ""
	}
	if strings.Contains(advice(), "key") {
		t.Errorf("a cluster without keys: %s", advice())
	}
	w.State.Backups().Repositories = []membership.Repository{{Name: "offsite"}}
	w.State.Replication.Peers = []membership.Peer{{Name: "dr"}}
	if do := advice(); !strings.Contains(do, "repository offsite") || !strings.Contains(do, "peer dr") {
		t.Error(do)
	}
}
