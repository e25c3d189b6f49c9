package remote

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
)

func (s *site) awaitGroup(what string, holds func(*api.Replication) bool) {
	s.t.Helper()
	s.until(what, func(status *report.Status) bool {
		return len(status.Groups) == 1 && status.Groups[0].Replication != nil && holds(status.Groups[0].Replication)
	})
}

func (s *site) slotOf(name string) membership.Slot {
	s.t.Helper()
	for _, v := range s.state().Volumes {
		if v.Name == name {
			return v.Slot
		}
	}
	s.t.Fatalf("%s has no volume %s", s.name, name)
	return 0
}

// expectMembers compares the volumes v1 and v2.
func (s *site) expectMembers(data, log []byte) {
	s.t.Helper()
	s.expectServed(s.slotOf("v1"), data)
	s.expectServed(s.slotOf("v2"), log)
}

// The disaster strikes when only the small member has received the newest point.
func TestAGroupFailsOverAndBack(t *testing.T) {
	waitsLong(t)
	prod, dr := newSite(t, "prod", 1), newSite(t, "dr", 1)
	pair(prod, dr, 0)
	data, log := make([]byte, 8*mib), make([]byte, mib)
	volumes := []raid.VolumeID{prod.create(1, 8*mib, false), prod.create(2, mib, true)}
	check(t, prod.any().local.propose(prod.ctx(), &membership.GroupCreate{Name: "vm1", Volumes: volumes}))
	id := membership.Replicated{Group: 1} // in both clusters
	prod.write(1, data, 0, randomBytes(mib, 1))
	prod.write(2, log, 0, randomBytes(4096, 2))
	spec := api.ReplicationSpec{Peer: "dr", IntervalSeconds: 3600, Retention: &api.Retention{Hourly: 24}}
	check(t, prod.any().Start(prod.ctx(), id, spec))
	check(t, prod.any().Sync(prod.ctx(), id))
	expectError(t, prod.any().Demote(prod.ctx(), volume(volumes[1]), true), "member of a group")
	expectError(t, prod.any().local.propose(prod.ctx(), &membership.GroupDelete{Group: 1}), "stop --group vm1")

	expectOnlyOwnGroups(t, dr.state())
	expectNoAdditions(t, prod)

	oldData, oldLog := bytes.Clone(data), bytes.Clone(log)
	limit := func(mbps float64) { check(t, dr.any().UpdatePeer(dr.ctx(), "prod", api.PeerUpdate{MBps: &mbps})) }
	limit(0.05) // the large member's transfer takes minutes
	prod.write(1, data, 0, randomBytes(8*mib, 3))
	prod.write(2, log, 0, randomBytes(4096, 4))
	small, large := dr.state().Slot(dr.slotOf("v2")).ID(), dr.state().Slot(dr.slotOf("v1")).ID()
	ctx, cancel := context.WithCancel(prod.ctx())
	synced := make(chan error)
	go func(n *testNode) { synced <- n.Sync(ctx, id) }(prod.any())
	dr.until("half a set", func(*report.Status) bool {
		a, errA := dr.any().local.view(dr.ctx(), small)
		b, errB := dr.any().local.view(dr.ctx(), large)
		return errors.Join(errA, errB) == nil && b.Incoming != replication.ID{} && a.Current.Set() == b.Incoming.Set()
	})
	if cancel(); <-synced == nil {
		t.Fatal("a sync ends before all members have arrived")
	}
	prod.nodes[0].kill()
	_, err := dr.any().Promote(dr.ctx(), id, api.PromoteOptions{Force: true})
	check(t, err)
	dr.expectMembers(oldData, oldLog)
	dr.write(dr.slotOf("v1"), oldData, mib, randomBytes(4096, 5))

	limit(0)
	prod.nodes[0].start()
	prod.awaitGroup("split brain", func(r *api.Replication) bool { return r.State == api.ReplicationSplitBrain })
	kept, err := prod.any().Resync(prod.ctx(), id, true)
	check(t, err)
	prod.expectSnapshot(volumes[0], kept, data)
	prod.expectSnapshot(volumes[1], kept, log)
	dr.awaitGroup("no split brain", func(r *api.Replication) bool { return r.Message == "" })
	check(t, dr.any().Sync(dr.ctx(), id))

	dr.write(dr.slotOf("v2"), oldLog, 8192, randomBytes(4096, 6))
	check(t, dr.any().Demote(dr.ctx(), id, true))
	_, err = prod.any().Promote(prod.ctx(), id, api.PromoteOptions{})
	check(t, err)
	prod.expectMembers(oldData, oldLog)
	dr.awaitGroup("a replica again", func(r *api.Replication) bool { return r.State == api.ReplicationIdle })
}

// expectOnlyOwnGroups tries what a peer could offer to a cluster that has its whole group vm1.
func expectOnlyOwnGroups(t *testing.T, st *membership.State) {
	t.Helper()
	peer, full := &st.Replication.Peers[0], replication.ID(st.Replication.Links[0].Group.ID)
	other := replication.ID{1}
	for _, far := range []groupOffer{{ID: full, Members: 2}, {ID: full, Members: 3}, {ID: other},
		{ID: other, Members: membership.MaxGroupVolumes + 1}, {Members: 1}} {
		if name, err := planMember(st, peer, &membership.Link{}, &far); err == nil {
			t.Errorf("%+v joins group %s", far, name)
		}
	}
	name, err := planMember(st, peer, &membership.Link{}, &groupOffer{ID: other, Name: "vm1", Members: 2})
	if err != nil || name != "prod-vm1" {
		t.Errorf("another group of the same name becomes %q: %v", name, err)
	}
}

// expectNoAdditions offers a new member to the site at which the group is primary.
func expectNoAdditions(t *testing.T, s *site) {
	t.Helper()
	status, err := s.any().local.Status(s.ctx())
	check(t, err)
	member := s.state().Replication.Links[0]
	far := &groupOffer{ID: replication.ID(member.Group.ID), Added: true}
	_, err = planAdded(s.state(), status, &membership.Link{Peer: member.Peer}, far)
	expectError(t, err, "is not a replica")
	_, err = planAdded(s.state(), status, &membership.Link{Peer: newID()}, far)
	expectError(t, err, "no replicas")
	restarted := &report.Status{Volumes: []report.VolumeStatus{{ID: member.Vol,
		Replication: &api.Replication{Role: api.RoleReplica, RoleUnconfirmed: true}}}}
	_, err = planAdded(s.state(), restarted, &membership.Link{Peer: member.Peer}, far)
	expectError(t, err, "does not report")
}
