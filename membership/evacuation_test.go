package membership

import "testing"

// A recovery leaves a missing disk without a node. Released binaries then record the node as "0",
// and all replicas must record the same.
func TestRemovedDiskWithoutNodeIsRecordedAsReleased(t *testing.T) {
	s := &State{FeatureLevel: int(capMigration), NextDisk: 2,
		Disks: []Disk{{ID: 1, State: DiskDetached, Evacuating: true, Removes: true}}}
	after, r := s.DryRun(&MovesDone{Disk: 1})
	if gone := after.Moving.Gone; r.Err != nil || len(gone) != 1 || gone[0].Node != "0" {
		t.Errorf("%v: %+v", r.Err, gone)
	}
}
