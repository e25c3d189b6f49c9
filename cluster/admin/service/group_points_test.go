package service

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

// promotedGroup is a group whose recovery point contains the snapshot of a fakeNode.
type promotedGroup struct {
	Replicator
	*fakeNode
	failure error
}

func (g *promotedGroup) Points(context.Context, membership.GroupID, bool) ([]api.GroupSnapshot, error) {
	if g.failure != nil {
		return nil, g.failure
	}
	members := []api.GroupMember{{VolumeID: 1, SnapshotID: "ab"}, {VolumeID: 2, SnapshotID: "ac"}}
	return []api.GroupSnapshot{{Group: "vm", Name: "monday", Members: members}}, nil
}

func newPromotedGroup(t *testing.T) (*promotedGroup, *Service) {
	g := &promotedGroup{fakeNode: newFakeNode()}
	g.status.Cluster.Groups = []api.Group{{ID: 1, Name: "vm", VolumeIDs: []uint64{1, 2}}}
	g.status.Cluster.Volumes = []report.VolumeStatus{{ID: 1, Name: "db", Group: "vm", Health: "healthy"},
		{ID: 2, Name: "log", Group: "vm", Health: "healthy"}}
	g.snapshots.Snapshots[0].History = true
	s, c := New(g.fakeNode), statetest.New(t, membership.MaxFeatureLevel, 1, 1)
	c.Must(1, statetest.Create(1, 1, 0, 8))
	c.Must(1, &membership.GroupCreate{Name: "vm", Volumes: []raid.VolumeID{1}})
	g.state = c.State
	s.EnableReplication(g, nil)
	return g, s
}

func TestPartOfARecoveryPointIsNeverDeleted(t *testing.T) {
	for code, fault := range map[string]func(*promotedGroup){
		api.CodeInUse:    func(*promotedGroup) {},
		api.CodeConflict: func(g *promotedGroup) { g.status.Cluster.Volumes[1].Health = "down" },
		api.CodeNoAnswer: func(g *promotedGroup) { g.failure = errors.New("timeout") },
	} {
		synctest.Test(t, func(t *testing.T) {
			g, s := newPromotedGroup(t)
			fault(g)
			_, byResource := s.DeleteSnapshot(t.Context(), "db", "monday", api.ActionOptions{})
			q := &wire.SnapshotRequest{Op: wire.SnapshotDelete, Name: "monday"}
			_, byRequest := NewGroups(s).ProtectPoint(t.Context(), 1, q)
			for _, err := range []error{byResource, byRequest} {
				if err == nil || AsError(err).Code != code || g.executed != nil {
					t.Errorf("want %s, got %v; executed %v", code, err, g.executed)
				}
			}
			if _, err := NewGroups(s).Snapshots(t.Context(), api.GroupSnapshotQuery{Group: "vm"}); err != nil {
				t.Errorf("%s: the list of group snapshots: %v", code, err)
			}
			g.snapshots.Snapshots[0].History = false
			if _, err := s.DeleteSnapshot(t.Context(), "db", "monday", api.ActionOptions{}); err != nil {
				t.Errorf("%s: an ordinary snapshot: %v", code, err)
			}
		})
	}
}

func TestAnUnconfirmedReplicaKeepsThePartsOfItsRecoveryPoints(t *testing.T) {
	for _, unconfirmed := range []bool{true, false} {
		g, s := newPromotedGroup(t)
		g.snapshots.Snapshots[0].Received = true
		g.status.Cluster.Volumes[0].Replication = &api.Replication{Role: api.RoleReplica, RoleUnconfirmed: unconfirmed}
		q := &wire.SnapshotRequest{Op: wire.SnapshotDelete, Name: "monday"}
		// The owner of a confirmed replica decides.
		if _, err := NewGroups(s).ProtectPoint(t.Context(), 1, q); (err != nil) != unconfirmed {
			t.Errorf("role unconfirmed %v: %v", unconfirmed, err)
		}
	}
}

func TestThePointsOfADamagedMemberAreSuspect(t *testing.T) {
	for lost, want := range []bool{false, true} {
		g, s := newPromotedGroup(t)
		g.status.Cluster.Volumes[1].Scrub.Lost = uint64(lost)
		list, err := NewGroups(s).Snapshots(t.Context(), api.GroupSnapshotQuery{Group: "vm"})
		if err != nil || len(list) != 1 || list[0].Suspect != want {
			t.Errorf("%d lost rows: %+v, %v", lost, list, err)
		}
	}
}
