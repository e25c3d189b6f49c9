package service

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/replication"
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

// promotedAndRestarting makes primaries appear as replicas until their owners report, after 5 s.
func promotedAndRestarting(f *fakeSite) {
	reported, estimated := f.status.Cluster, f.status.Cluster
	estimated.Volumes, estimated.Groups = slices.Clone(reported.Volumes), slices.Clone(reported.Groups)
	estimate := func(x api.Replication) *api.Replication {
		x.Role, x.RoleUnconfirmed = api.RoleReplica, true
		return &x
	}
	for i, v := range reported.Volumes {
		estimated.Volumes[i].Space, estimated.Volumes[i].Replication = nil, estimate(*v.Replication)
	}
	for i, g := range reported.Groups {
		estimated.Groups[i].Replication = estimate(*g.Replication)
	}
	f.early, f.earlyUntil = estimated, time.Now().Add(5*time.Second)
}

func TestCommandsWaitForTheRoleOfAPromotedVolume(t *testing.T) {
	forVolumeAndGroup(t, "set", func(t *testing.T, f *fakeSite, add adder) {
		ref := add("db", primary(idle))
		promotedAndRestarting(f)
		// A replica would keep this point. A promoted volume keeps it only for a limited time.
		f.history = []replication.Listed{{Name: "a", Received: true, ArrivedS: uint32(time.Now().Unix())}}
		change := api.ReplicationUpdate{Hourly: new(uint16(2)), Daily: new(uint16(0)), Weekly: new(uint16(0))}
		x, err := f.service.Replication.Update(WithConfirmation(t.Context(), false), ref, change)
		f.expect(t, "", "^conflict.*from before its promotion", x, err)
	})
	forVolumeAndGroup(t, "sync", func(t *testing.T, f *fakeSite, add adder) {
		ref := add("db", primary(idle))
		promotedAndRestarting(f)
		result, err := f.service.Replication.Sync(t.Context(), ref)
		f.expect(t, "sync db", "has arrived", result, err)
	})
	forVolumeAndGroup(t, "repeated start", func(t *testing.T, f *fakeSite, add adder) {
		ref := add("db", primary(idle))
		promotedAndRestarting(f)
		spec := api.ReplicationSpec{Peer: "prod", IntervalSeconds: 60}
		x, _, err := f.service.Replication.Start(t.Context(), ref, spec)
		f.expect(t, "", `"role":"primary"`, x, err)
	})
	forVolumeAndGroup(t, "site sync", func(t *testing.T, f *fakeSite, add adder) {
		add("db", primary(idle))
		add("web", replica(idle))
		promotedAndRestarting(f)
		result, err := f.site().Sync(t.Context(), "prod", api.SiteSyncOptions{})
		f.expect(t, "sync db", `has arrived.*"skipped":"it is a replica"`, result, err)
	})
}

func TestASyncDoesNotWaitForTheOwnerOfAConfirmedReplica(t *testing.T) {
	forVolumeAndGroup(t, "sync", func(t *testing.T, f *fakeSite, add adder) {
		ref := add("web", replica(idle))
		unserved(f)
		result, err := f.service.Replication.Sync(t.Context(), ref)
		f.expect(t, "", "^conflict.*on the primary", result, err)
		all, err := f.site().Sync(t.Context(), "prod", api.SiteSyncOptions{})
		f.expect(t, "", `"skipped":"it is a replica"`, all, err)
	})
}

func TestADeletionWarnsThatAnUnconfirmedReplicaMayBePromoted(t *testing.T) {
	for _, unconfirmed := range []bool{true, false} {
		x := replica(idle)
		x.RoleUnconfirmed = unconfirmed
		got := DeletionWarning(&report.VolumeStatus{Replication: &x})
		if strings.Contains(got, "promoted") != unconfirmed {
			t.Errorf("role unconfirmed %v: %s", unconfirmed, got)
		}
	}
}
