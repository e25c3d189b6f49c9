package owner

import (
	"testing"

	"clade/raid"
)

func TestARebuildIsNotThrottledForOtherClasses(t *testing.T) {
	classes := map[raid.DiskID]string{1: "ssd", 2: "ssd", 3: "hdd", 4: "hdd"}
	inFlight := func(u urgency, disks ...raid.DiskID) (regions int) {
		p := Scheduler{Classes: ClassActivity{Of: func(d raid.DiskID) string { return classes[d] }}}
		hosts := hostActivity{disks: raid.DiskSet{1}}
		for range hostStreak {
			hosts.admitted(second, &p)
		}
		for ; p.may(second, u, jobResync, 100, disks); regions++ {
			p.begin(u, raid.BlocksPerRegion)
		}
		return regions
	}
	if n := inFlight(urgencyRebuild, 3, 4); n != regionsInFlightMax {
		t.Errorf("a rebuild on hard disks gets %d regions beside hosts on SSDs", n)
	}
	for what, n := range map[string]int{
		"a rebuild on SSDs": inFlight(urgencyRebuild, 2), "one on both": inFlight(urgencyRebuild, 2, 3),
		"a migration on hard disks": inFlight(urgencyRoutine, 3, 4),
	} {
		if n != goalsOf("").windowFirst {
			t.Errorf("%s gets %d regions", what, n)
		}
	}
}
