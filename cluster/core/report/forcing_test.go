package report

import (
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// Disks that were missing during a recovery count as detached too. Only a stale copy may be left.
func TestStatusSaysHowToContinueWithoutDetachedDisks(t *testing.T) {
	for want, f := range map[string]membership.Forcing{
		"to continue with what is left: clade volume force e7.1": {Whole: raid.DiskSet{1},
			Gone: raid.DiskSet{2}},
		"to continue with what is left: clade volume force e7.1 --old-data": {Behind: raid.DiskSet{1},
			Gone: raid.DiskSet{2}, OldDataOnly: true},
		"so is its data: clade volume delete e7.1": {Gone: raid.DiskSet{2}, OldDataOnly: true},
	} {
		s := Status{FeatureLevel: membership.LevelOf(&membership.Force{}), Disks: []DiskStatus{{ID: 1, State: "ok"}, {ID: 2, State: "detached"}}}
		s.volumeProblem(&VolumeStatus{Address: "e7.1", Health: "down", InSync: raid.DiskSet{2}, Forcing: &f})
		if do := s.Problems[0].Do; !strings.HasSuffix(do, want) && !strings.Contains(do, want+",") {
			t.Errorf("%q, not %q", do, want)
		}
	}
}

// A failover needs a quorum and enough disks. Without them, status must not suggest waiting.
func TestFailoverAdviceNeedsAQuorumAndEnoughDisks(t *testing.T) {
	for name, c := range map[string]struct {
		leader   raid.NodeID
		forcing  membership.Forcing
		failover bool
	}{
		"enough disks":          {1, membership.Forcing{Needless: true}, true},
		"too few disks":         {1, membership.Forcing{}, false},
		"unknown in-sync disks": {1, membership.Forcing{Needless: true, Unsure: true}, false},
		"no quorum":             {0, membership.Forcing{Needless: true}, false},
	} {
		up := NodeStatus{State: "up", Paths: make([]wire.PathReport, 1)}
		s := Status{Leader: c.leader, Nodes: []NodeStatus{up, {State: "down"}}}
		s.volumeProblem(&VolumeStatus{Address: "e7.1", Health: "down", Forcing: &c.forcing})
		do := s.Problems[0].Do
		if strings.Contains(do, "failover") != c.failover || !strings.Contains(do, "start the nodes that are down") {
			t.Errorf("%s: %q", name, do)
		}
	}
}
