package report

import (
	"slices"
	"testing"

	"clade/raid"
)

// TestAStaleDiskOfAnotherLayoutDegradesNothing: the volume does not depend on it.
func TestAStaleDiskOfAnotherLayoutDegradesNothing(t *testing.T) {
	w := movingCluster()
	d := w.State.Volumes[0].Data
	w.LeaseValid, d.Recoding.Layout = true, raid.Layout{K: 1}
	d.Dests = []raid.DestShard{{Placement: raid.Placement{Disk: 4, Gen: 2}, Regions: 2048}}
	d.Members = append(d.Members, raid.Member{Disk: 4})
	if v := w.volume(0); v.Health != "healthy" {
		t.Errorf("it is %s without %v", v.Health, v.Stale)
	}
	d.Members[2].InSync = false
	if v := w.volume(0); v.Health != "degraded" || !slices.Equal(v.Stale, []raid.DiskID{3}) {
		t.Errorf("it is %s without %v", v.Health, v.Stale)
	}
}
