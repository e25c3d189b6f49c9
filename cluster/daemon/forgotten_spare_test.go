package daemon

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/daemon/disks"
	"clade/cluster/refusal"
	"clade/store"
)

// Disk 3 says that it has replaced disk 1, so it may hold the only current shards of that disk.
func TestAForgottenSpareIsErasedOnlyByName(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.stopAll()
	n := l.nodes[2]
	path := filepath.Join(n.dir, "disk")
	l.editIdentity(path, func(id *store.Identity) { id.Disk = 1 })
	l.startAll()
	diskIs := func(state string) func(*report.LocalStatus) bool {
		return func(s *report.LocalStatus) bool {
			return slices.ContainsFunc(s.LocalDisks, func(x report.LocalDisk) bool { return x.State == state })
		}
	}
	n.until("the disk is refused", diskIs("refused"))

	replace := disks.AddRequest{Path: path, Force: true, Replace: 3}
	var refused *refusal.Error
	for _, request := range []disks.AddRequest{{Path: path, Force: true}, replace} {
		_, err := n.r.disks.Add(l.within(patience), request)
		if !errors.As(err, &refused) || !strings.Contains(refused.Next, "clade recover") {
			t.Fatalf("%+v: %v", request, err)
		}
	}
	replace.Destroy = refused.Destroy
	n.useDisk(replace)
	n.until("the disk is used", diskIs("open"))
}
