package core

import (
	"testing"

	"clade/cluster/core/wire"
)

func reportLab(t *testing.T) (l *lab, owner, peer *box) {
	l = newLab(t, 3)
	l.found()
	l.createThin(1, 8<<20)
	l.pass(3 * second)
	owner = l.server(1)
	return l, owner, l.boxes[int(owner.id)%3]
}

func TestIdleVolumesAreNotInHeartbeats(t *testing.T) {
	l, owner, peer := reportLab(t)
	owner.loses = func(m *wire.PeerMessage) bool {
		if hb := m.Heartbeat; hb != nil && (hb.Sync.Changes == nil || len(hb.Sync.Changes.Changed) > 0) {
			t.Fatalf("a heartbeat has the reports %+v and the changes %+v", hb.Volumes, hb.Sync.Changes)
		}
		return false
	}
	l.pass(6 * second)
	if !peer.status().Volumes[0].Space.Known {
		t.Error("the peer has no report")
	}
}

func TestAMissedChangeMakesReportsUnknown(t *testing.T) {
	l, owner, peer := reportLab(t)
	data, lost := owner.node.State().Volumes[0].Data, false
	owner.loses = func(m *wire.PeerMessage) bool {
		hb := m.Heartbeat
		if hb == nil || hb.Sync.Changes == nil || len(hb.Sync.Changes.Changed) == 0 {
			return false
		}
		pool := hb.Sync.Changes.Changed[0].Pool
		lost = lost || pool.Snapshots == 1
		return pool.Snapshots == 1
	}
	l.beginSnap(owner, data.ID, wire.SnapshotRequest{Op: wire.SnapshotCreate, Name: "first"})
	l.until("the heartbeat with the snapshot is lost", func() bool { return lost })
	reported := func() *wire.VolumeReport { return peer.node.book.reported(l.now, data) }
	if !l.run(100*ms, func() bool { return reported() == nil }) {
		t.Fatalf("the peer relies on an outdated report: %+v", reported().Pool)
	}
	if !l.run(200*ms, func() bool { return reported() != nil }) || reported().Pool.Snapshots != 1 {
		t.Fatalf("the peer has not caught up: %+v", reported())
	}
}

func TestOlderPeersGetAllReports(t *testing.T) {
	l, owner, peer := reportLab(t)
	peer.loses = func(m *wire.PeerMessage) bool {
		if m.Heartbeat != nil {
			m.Heartbeat.Sync.Follows = nil // as a release does that does not know the field
		}
		return false
	}
	l.pass(second)
	if hb := peer.node.book.last(owner.id).hb; len(hb.Volumes) != 1 {
		t.Errorf("its last heartbeat has %d reports", len(hb.Volumes))
	}
}
