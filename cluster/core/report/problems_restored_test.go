package report

import (
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// clade upgrade finish is refused while a node is down.
func TestAcceptingAnImageDuringAnUpgradeNeedsAllNodes(t *testing.T) {
	for state, want := range map[string]string{
		"up":   "older data: clade upgrade finish, then clade volume force e7.1 --old-data",
		"down": "older data: start or replace the nodes that are down, then clade upgrade finish, then",
	} {
		s := Status{FeatureLevel: int(membership.CapCommitFloors) - 1, Nodes: []NodeStatus{{State: state}}}
		back := &WentBack{Disks: raid.DiskSet{2}, Awaited: raid.DiskSet{1}}
		if p := s.wentBackProblem(&VolumeStatus{Address: "e7.1", WentBack: back}); !strings.Contains(p.Do, want) {
			t.Errorf("%s: %q", state, p.Do)
		}
	}
}

// Images that predate a migration lack the volume, so its owner cannot tell that they are old.
func TestAVolumeThatItsOwnerCannotServeMayBeOnRestoredDisks(t *testing.T) {
	for why, advised := range map[string]bool{"": false, "too few disks have answered": true} {
		s := Status{Leader: 1, Nodes: []NodeStatus{{State: "up", Paths: make([]wire.PathReport, 1)}}}
		s.volumeProblem(&VolumeStatus{Address: "e7.1", Health: "down", Suspended: why})
		if do := s.Problems[0].Do; strings.Contains(do, undoRestore) != advised {
			t.Errorf("%q: %q", why, do)
		}
	}
}

func TestAResyncOntoAnOvercommittedDiskNeedsSpace(t *testing.T) {
	for usedMiB, want := range map[uint64]string{100: "resyncs automatically", 107: "disk 2 lacks 7 MiB"} {
		s := Status{Disks: []DiskStatus{
			{ID: 1, State: "ok", CapacityMiB: 100, UsedMiB: 200},
			{ID: 2, State: "ok", CapacityMiB: 100, UsedMiB: usedMiB},
		}}
		s.volumeProblem(&VolumeStatus{Address: "e7.1", Health: "degraded", Stale: raid.DiskSet{2}})
		if do := s.Problems[0].Do; !strings.Contains(do, want) {
			t.Errorf("%d MiB: %q", usedMiB, do)
		}
	}
}
