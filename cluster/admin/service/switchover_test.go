package service

import (
	"strings"
	"testing"
	"testing/synctest"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/membership"
)

// The fake replicator panics if a command reaches it.
func TestAGroupCommandNamesTheMemberThatIsNotServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, s := newPromotedGroup(t)
		cluster, link := &g.status.Cluster, &api.Replication{Group: "vm", Role: api.RolePrimary, IntervalSeconds: 60}
		cluster.FeatureLevel, cluster.Groups[0].Replication = membership.MaxFeatureLevel, link
		for i := range cluster.Volumes {
			v := &cluster.Volumes[i]
			v.Replication, v.Active, v.Space = link, true, &report.VolumeSpace{Known: true}
		}
		cluster.Volumes[1].Health = "down" // the status keeps the last report of a dead owner

		ctx := t.Context()
		vm := Ref{Name: "vm", Group: true}
		_, sync := s.Replication.Sync(ctx, vm)
		_, demote := s.Replication.Demote(ctx, vm, api.DemoteOptions{DryRun: true})
		_, promote := s.Replication.Promote(ctx, vm, api.PromoteOptions{Force: true})
		_, resync := s.Replication.Resync(ctx, vm, api.DemoteOptions{})
		_, set := s.Replication.Update(ctx, vm, api.ReplicationUpdate{Daily: new(uint16(1))})
		_, verify := s.Replication.Verify(ctx, "log")
		for i, err := range []error{sync, demote, promote, resync, set, verify} {
			if err == nil || !strings.Contains(err.Error(), "(log) is not served") ||
				!strings.Contains(err.Error(), "clade replication stop --group vm, then clade group remove") {
				t.Errorf("command %d: %v", i, err)
			}
		}
	})
}
