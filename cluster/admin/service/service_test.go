package service

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/cluster/snapcopy"
	"clade/membership"
	"clade/raid"
)

// fakeNode is a Backend whose status changes only when a test says so.
type fakeNode struct {
	Backend
	status    Status
	state     *membership.State
	snapshots wire.SnapshotReply
	executed  []string
	onBarrier func()
	onExecute func()
	copies    *snapcopy.Supervisor

	early      report.Status // replaces the cluster's status until earlyUntil
	earlyUntil time.Time
}

func newFakeNode() *fakeNode {
	return &fakeNode{
		state:  &membership.State{},
		copies: snapcopy.NewSupervisor(context.Background(), snapcopy.New(nil), snapcopy.Node{}),
		status: Status{Cluster: report.Status{Leader: 1,
			Volumes: []report.VolumeStatus{{ID: 1, Name: "db", Address: "e7.1", Thin: true}}}},
		snapshots: wire.SnapshotReply{Snapshots: []wire.Snapshot{{Name: "monday", ID: "ab"}}},
	}
}

func (n *fakeNode) Status(_ context.Context, seen *Status, _ ...string) (*Status, error) {
	if seen != nil {
		time.Sleep(time.Second)
	}
	st := n.status
	if time.Now().Before(n.earlyUntil) {
		st.Cluster = n.early
	}
	st.Cluster.Volumes = slices.Clone(st.Cluster.Volumes)
	return &st, nil
}

func (n *fakeNode) Outline(context.Context) (*report.Status, error) {
	return new(n.status.Cluster), nil
}

func (*fakeNode) UpToDate(context.Context) bool { return false }

func (n *fakeNode) State(context.Context) (*membership.State, error) { return n.state, nil }

func (n *fakeNode) Snapshots(_ context.Context, vol raid.VolumeID) (*wire.SnapshotReply, error) {
	if n.status.volumeByID(vol) != nil {
		return &n.snapshots, nil
	}
	return nil, refusal.WithCode(refusal.NotFound, refusal.New("", "no such volume"))
}

func (n *fakeNode) ObserveCopy(vol raid.VolumeID, now *wire.Receiving) (bool, time.Duration, error) {
	return n.copies.Observe(vol, now)
}

func (n *fakeNode) Barrier(context.Context) error {
	if n.onBarrier != nil {
		n.onBarrier()
	}
	return nil
}

func (n *fakeNode) Execute(_ context.Context, q wire.AdminRequest) (*wire.AdminReply, error) {
	if n.executed = append(n.executed, q.Kind); q.Kind == "delete" {
		n.status.Cluster.Volumes = nil
	}
	if n.onExecute != nil {
		n.onExecute()
	}
	return &wire.AdminReply{}, nil
}

func TestAnOpenVolumeIsDeletedOrRolledBackOnlyByForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		open := []report.ClientStatus{{Host: "web", Open: true}}
		ctx, n := t.Context(), newFakeNode()
		s := New(n)
		n.status.Cluster.Volumes[0].Shown = []report.ShownStatus{{Clients: open}}
		if _, err := s.DeleteVolume(ctx, "db", api.DeleteOptions{}); !api.HasCode(err, api.CodeInUse) {
			t.Errorf("deleting a volume whose export is open: %v", err)
		}
		n.status.Cluster.Volumes[0].Shown, n.status.Cluster.Volumes[0].Clients = nil, open
		for _, dryRun := range []bool{true, false} {
			_, deleting := s.DeleteVolume(ctx, "db", api.DeleteOptions{DryRun: dryRun})
			_, rollingBack := s.Rollback(ctx, "db", "monday", api.RollbackOptions{DryRun: dryRun})
			if !api.HasCode(deleting, api.CodeInUse) || !api.HasCode(rollingBack, api.CodeInUse) {
				t.Errorf("dry run %t: %v", dryRun, errors.Join(deleting, rollingBack))
			}
		}
		if len(n.executed) > 0 {
			t.Fatalf("executed: %v", n.executed)
		}
		result, err := s.DeleteVolume(ctx, "db", api.DeleteOptions{Force: true})
		if err != nil || len(n.executed) != 1 || !strings.Contains(strings.Join(result.Warnings, ""), "by web") {
			t.Errorf("by force: %+v, %v, executed %v", result, err, n.executed)
		}
	})
}

func TestNVMeHostsProtectAReplicaThatMayHaveBeenPromoted(t *testing.T) {
	for _, ownerSilent := range []bool{false, true} {
		n := newFakeNode()
		v := &n.status.Cluster.Volumes[0]
		v.NVMe = []api.NVMeAttachment{{Host: "web"}}
		v.Replication = &api.Replication{Role: api.RoleReplica, State: api.ReplicationStopped,
			RoleUnconfirmed: ownerSilent}
		_, err := New(n).DeleteVolume(t.Context(), "db", api.DeleteOptions{})
		if api.HasCode(err, api.CodeInUse) != ownerSilent || (len(n.executed) == 0) != ownerSilent {
			t.Errorf("owner silent %t: %v, executed %v", ownerSilent, err, n.executed)
		}
	}
}

func TestALaggingNodeDoesNotReportAVolumeAsDeleted(t *testing.T) {
	n := newFakeNode()
	volumes := n.status.Cluster.Volumes
	n.status.Cluster.Volumes, n.onBarrier = nil, func() { n.status.Cluster.Volumes = volumes }
	if _, err := New(n).DeleteVolume(t.Context(), "db", api.DeleteOptions{}); err != nil || len(n.executed) != 1 {
		t.Errorf("%v, executed %v", err, n.executed)
	}
}

func TestALaggingNodeDoesNotReportAnOperationAsEnded(t *testing.T) {
	for _, id := range []string{"migrate-1", "migrate-2", "rebalance-0", "drain-1", "retire-1"} {
		n := newFakeNode()
		cluster := &n.status.Cluster
		cluster.Nodes = []report.NodeStatus{{ID: 1, Name: "n1", Owns: 1}}
		n.onBarrier = func() {
			cluster.Nodes[0].Draining, cluster.Nodes[0].Retiring = true, true
			cluster.Volumes = append(cluster.Volumes, report.VolumeStatus{ID: 2, Address: "e7.2"})
			cluster.Moves = []report.Move{{Volume: "e7.1"}, {Volume: "e7.2"}, {}}
			n.onBarrier = func() { t.Errorf("%s: a running operation needs no barrier", id) }
		}
		for range 2 {
			if op, err := New(n).Operation(t.Context(), id); err != nil || op.Ended() {
				t.Errorf("%s: %+v, %v", id, op, err)
			}
		}
	}
}

func TestARetiredNodeReportsItsRemovalWithoutCatchingUp(t *testing.T) {
	n := newFakeNode()
	n.onBarrier = func() { t.Error("a removed node cannot propose a barrier") }
	if op, err := New(n).Operation(t.Context(), "retire-1"); err != nil || op.State != api.StateDone {
		t.Errorf("%+v, %v", op, err)
	}
}

func TestANodeWithoutQuorumSendsTheCallerElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeNode()
		n.status.Cluster.Leader = 0
		_, err := New(n).Volumes(t.Context(), api.ListOptions{})
		if err == nil || AsError(err).Status != 503 || AsError(err).Refused {
			t.Errorf("%+v", err)
		}
	})
}

func TestACopyWhoseNodeHasStoppedBecomesBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeNode()
		s := New(n)
		expect := func(state string, done uint64) {
			t.Helper()
			if op, err := s.Operation(t.Context(), "copy-1"); err != nil || op.State != state || op.DoneBytes != done {
				t.Errorf("%+v, %v; want %s at %d", op, err, state, done)
			}
		}
		n.snapshots.Receiving = &wire.Receiving{AtBytes: 512}
		expect(api.StateRunning, 512)
		time.Sleep(2 * stallLimit)
		expect(api.StateBlocked, 512)
		n.snapshots.Receiving.AtBytes = 1024
		expect(api.StateRunning, 1024)
		n.snapshots.Receiving.Discarded = true
		expect(api.StateFailed, 1024)
	})
}

func TestADrainEndsAlthoughASuspendedVolumeStays(t *testing.T) {
	n := newFakeNode()
	n.status.Cluster.Nodes = []report.NodeStatus{{ID: 1, Name: "n1", Draining: true, Owns: 1}}
	n.status.Cluster.Volumes[0].Owner, n.status.Cluster.Volumes[0].Health = 1, "suspended"
	op, err := New(n).Operation(t.Context(), "drain-1")
	if err != nil || op.State != api.StateDone || !strings.Contains(op.Message, "e7.1") {
		t.Errorf("%+v, %v", op, err)
	}
}
