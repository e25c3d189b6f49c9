package remote

import (
	"io"
	"slices"
	"strings"
	"testing"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap/transfer"
)

func TestALackOfSlotsNamesItsCause(t *testing.T) {
	status := &report.Status{Shelves: []api.Shelf{{Slots: &api.SlotRange{}, State: api.ShelfActive},
		{Slots: &api.SlotRange{}, State: api.ShelfRetired}}}
	st := &membership.State{}
	for _, want := range []string{"slots 300-309 are used, or are not on an active shelf", "limit of 4096 volumes"} {
		_, err := freeSlot(st, status, &membership.Peer{FirstSlot: 300, Slots: 10})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		for slot := range membership.Slot(membership.MaxVolumes) {
			st.Volumes = append(st.Volumes, &membership.Volume{Slot: slot, Data: &raid.Volume{}})
			status.Volumes = append(status.Volumes, report.VolumeStatus{Slot: slot})
		}
	}
}

func TestTheSlotOfADeletedReplicaIsFreeImmediately(t *testing.T) {
	lagging := &report.Status{Volumes: []report.VolumeStatus{{ID: 1, Slot: 20}}}
	slot, err := freeSlot(&membership.State{}, lagging, &membership.Peer{FirstSlot: 20, Slots: 1})
	if slot != 20 || err != nil {
		t.Errorf("slot %d, %v", slot, err)
	}
}

func TestANewReplicaTakesTheSlotThatWasJustFreed(t *testing.T) {
	t.Parallel()
	dr := newSite(t, "dr", 1)
	newMock(dr, 6*mib)
	vol := dr.create(20, mib, true)
	node := dr.any()
	lagging, err := node.local.statusOf(dr.ctx())
	check(t, err)
	_, err = node.local.control.Ask(dr.ctx(), wire.AdminRequest{Kind: "delete", Vol: vol})
	check(t, err)

	s := New(node.local.Node, node.opt) // it does not run, so its status stays behind
	s.status.Store(lagging)
	st := dr.state()
	p := newSession(dr.ctx(), s, st.Replication.Peers[0].ID)
	p.reconcile(st, &poll{Links: []linkInfo{offered(1, "db", 1, mib)}})
	if dr.state().Slot(20) == nil {
		t.Error("slot 20 has no replica")
	}
}

func TestAFirstTransferThatDoesNotFitStallsAlone(t *testing.T) {
	waitsLong(t)
	dr := newSite(t, "dr", 1)
	m := newMock(dr, 6*mib)
	m.offer(1, "small", 1, randomBytes(mib, 1))
	first := dr.awaitState(20, api.ReplicationIdle).Replication.CurrentPoint
	m.change(func() {
		m.links = append(m.links, offered(2, "large", 1, 32*mib))
		m.stream = func(w io.Writer, h transfer.Header) error { return streamOf(randomBytes(int(h.Size), 2))(w, h) }
	})
	dr.awaitMessage(21, "e7.21 does not fit")
	m.change(func() { m.links[0] = offered(1, "small", 2, mib) })
	dr.awaitLink(20, "the next point", func(r *api.Replication) bool { return r.CurrentPoint != first })
}

func TestAReplicaFollowsNameAndLabels(t *testing.T) {
	waitsLong(t)
	prod, dr, vol, replica, _ := linkedSites(t)
	follows := func(slot int, name, labels string) {
		t.Helper()
		dr.until(name+" "+labels, func(s *report.Status) bool {
			return slices.ContainsFunc(s.Volumes, func(v report.VolumeStatus) bool {
				return int(v.Slot) == slot && v.Name == name && v.Labels.String() == labels
			})
		})
	}
	propose := func(s *site, c membership.Body) { check(t, s.any().local.propose(s.ctx(), c)) }
	propose(dr, &membership.SetLabels{Vol: replica, Labels: membership.Labels{"own": "x"}})
	propose(prod, &membership.SetLabels{Vol: vol, Labels: membership.Labels{"a": "1", "b": "2"}})
	follows(20, "v1", `a="1" b="2" own="x"`)

	other := dr.create(5, mib, true)
	propose(prod, &membership.VolumeRename{Vol: vol, Name: "v5"})
	propose(prod, &membership.SetLabels{Vol: vol, Labels: membership.Labels{"a": "", "b": ""}})
	follows(20, "prod-v5", `own="x"`)
	follows(5, "v5", "")
	propose(dr, &membership.VolumeRename{Vol: other, Name: "other"})
	follows(20, "v5", `own="x"`)

	propose(dr, &membership.VolumeRename{Vol: replica, Name: "mine"})
	propose(prod, &membership.VolumeRename{Vol: vol, Name: "db"})
	dr.awaitLink(20, "the primary's name", func(r *api.Replication) bool { return r.PeerName == "db" })
	follows(20, "mine", `own="x"`)
}

func TestARenameAfterAFailoverReachesTheOriginal(t *testing.T) {
	waitsLong(t)
	prod, dr, vol, replica, _ := linkedSites(t)
	prod.create(5, mib, true)
	rename := func(name, want string) {
		t.Helper()
		check(t, dr.any().local.propose(dr.ctx(), &membership.VolumeRename{Vol: replica, Name: name}))
		prod.until(name+" is noted, and the original is "+want, func(*report.Status) bool {
			st, err := prod.any().local.State(prod.ctx())
			return err == nil && st.Replication.Link(vol).ReplicaName == name && st.Volume(vol).Name == want
		})
	}
	rename("standby", "v1")
	check(t, prod.any().Demote(prod.ctx(), volume(vol), true))
	check(t, dr.promote(replica, api.PromoteOptions{}))
	rename("v5", "v1")
	rename("db", "db")
}

// After a restart, a promoted volume appears as a replica until its owner reports.
func TestAPeerRenamesOnlyConfirmedReplicas(t *testing.T) {
	waitsLong(t)
	prod, dr, _, replica, _ := linkedSites(t)
	check(t, dr.promote(replica, api.PromoteOptions{Force: true})) // so the running services rename nothing
	prod.awaitState(1, api.ReplicationSplitBrain)
	dr.awaitState(20, api.ReplicationSplitBrain)
	for _, at := range []*site{prod, dr} {
		node := at.any()
		for _, unconfirmed := range []bool{true, false} {
			st := at.state()
			row := st.Replication.Links[0]
			s := New(node.local.Node, node.opt) // it does not run, so it keeps this status
			s.status.Store(&report.Status{Volumes: []report.VolumeStatus{{ID: row.Vol,
				Replication: &api.Replication{Role: api.RoleReplica, RoleUnconfirmed: unconfirmed}}}})
			far := offered(1, "db", 1, mib)
			far.ID, far.OwnName = replication.ID(row.ID), "db"
			newSession(at.ctx(), s, row.Peer).reconcile(st, &poll{Links: []linkInfo{far}})
			if name := at.state().Volume(row.Vol).Name; (name == "db") == unconfirmed {
				t.Errorf("%s, role unconfirmed %v: the volume is named %s", st.Name, unconfirmed, name)
			}
		}
	}
}

func TestANewLimitReachesARunningTransfer(t *testing.T) {
	waitsLong(t)
	prod, dr := newSite(t, "prod", 1), newSite(t, "dr", 1)
	pair(prod, dr, slowestMBps) // the transfer would outlast the test's patience
	vol, image := prod.create(1, 16*mib, true), make([]byte, 16*mib)
	prod.write(1, image, 0, randomBytes(16*mib, 1))
	prod.start(vol, "dr")
	dr.awaitLink(20, "data flows", func(r *api.Replication) bool {
		return r.Empty && r.Transfer != nil && r.Transfer.BytesPerSecond > 0
	})
	check(t, dr.any().UpdatePeer(dr.ctx(), "prod", api.PeerUpdate{MBps: new(0.0)}))
	dr.expectCurrent(20, image)
}
