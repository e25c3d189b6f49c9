package report

import (
	"testing"

	"clade/cluster/api"
	"clade/raid"
)

func TestClonesThatARestoreWouldNotFit(t *testing.T) {
	for backedUp, notices := range map[int]int{0: 0, 3: 0, 4: 1, 8: 1} {
		s := &Status{Capacity: &Capacity{UsableBytes: 100}}
		s.Volumes = []VolumeStatus{{ID: 1, SizeBytes: 500, WrittenBytes: 25, Clones: []string{"vm"}}}
		for i := range 8 {
			v := VolumeStatus{ID: raid.VolumeID(i + 2), SizeBytes: 500, WrittenBytes: 1,
				Origin: &OriginStatus{ParentID: 1, SizeBytes: 500, State: OriginLinked}}
			if i < backedUp {
				v.Backups = []api.BackupSeries{{}}
			}
			s.Volumes = append(s.Volumes, v)
		}
		if s.restoreSpaceNotice(); len(s.Notices) != notices {
			t.Errorf("with %d clones backed up: %v", backedUp, s.Notices)
		}
	}
}
