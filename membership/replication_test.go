package membership

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// paired returns a cluster with the peer "dr".
func paired(t *testing.T) (*machine, *Peer) {
	m := newClusterAt(t, int(capReplication), 3, 1)
	p := &Peer{ID: UUID{1}, Name: "dr", Key: Secret{0xab, 0xcd}, Addresses: []string{"dr.example:7870"}}
	m.must(1, &ReplicationEdit{Peer: p, Port: &PeerPort{Node: 1, Addr: "n1.example:7870"}})
	return m, p
}

func TestALateEditDoesNotRestoreAPeer(t *testing.T) {
	m, p := paired(t)
	m.must(1, &ReplicationEdit{Version: 1, Link: &Link{ID: UUID{2}, Peer: p.ID, Vol: 1}})
	before := m.s.Clone()
	m.must(1, &ReplicationEdit{Version: 2, DropPeer: p.ID})
	if r := m.apply(1, &ReplicationEdit{Peer: p}); !errors.Is(r.Err, ErrStale) || len(m.s.Replication.Peers) != 0 {
		t.Errorf("the duplicate of the first command: %v, peers %v", r.Err, m.s.Replication.Peers)
	}
	if !m.s.Replication.Link(1).Stopped {
		t.Error("the link of a removed peer is not stopped")
	}
	if before.Replication.Link(1).Stopped || before.Replication.Peer(p.ID) == nil {
		t.Error("a command has modified an earlier copy of the state")
	}
}

func TestAReplicaAndItsLinkAreCreatedTogether(t *testing.T) {
	m, p := paired(t)
	link := &Link{ID: UUID{2}, Peer: p.ID, Replica: true}
	r := m.apply(1, &ReplicationEdit{Version: 1, Link: link, Replica: createCmd(20, 8, 3, 64)})
	if r.OK() || len(m.s.Replication.Links) != 0 {
		t.Fatalf("a layout that does not fit: %v, links %v", r.Err, m.s.Replication.Links)
	}
	r = m.must(1, &ReplicationEdit{Version: 1, Link: link, Replica: createCmd(20, 2, 1, 64)})
	if l := m.s.Replication.Link(r.Volume); l == nil || l.ID != link.ID || m.s.Slot(20).ID() != r.Volume {
		t.Errorf("volume %d has the link %v", r.Volume, l)
	}
	back, err := Restore(m.s.Snapshot())
	if err != nil || !reflect.DeepEqual(back.Replication, m.s.Replication) {
		t.Errorf("after a snapshot: %v, %v", back, err)
	}
}

func TestInvalidReplicationEditsChangeNothing(t *testing.T) {
	m, p := paired(t)
	m.must(1, &ReplicationEdit{Version: 1, Link: &Link{ID: UUID{2}, Peer: p.ID, Vol: 1}})
	before := m.s.Replication
	for name, c := range map[string]*ReplicationEdit{
		"same name":    {Peer: &Peer{ID: UUID{3}, Name: "dr", Key: Secret{1}}},
		"bad name":     {Peer: &Peer{ID: UUID{3}, Name: "a b", Key: Secret{1}}},
		"no key":       {Peer: &Peer{ID: UUID{3}, Name: "x"}},
		"slot 255":     {Peer: &Peer{ID: UUID{3}, Name: "x", Key: Secret{1}, FirstSlot: 250, Slots: 6}},
		"second link":  {Link: &Link{ID: UUID{3}, Peer: p.ID, Vol: 1}},
		"no link id":   {Link: &Link{Peer: p.ID}, Replica: createCmd(20, 2, 1, 64)},
		"only replica": {Replica: createCmd(20, 2, 1, 64)},
	} {
		if c.Version = before.Version; m.apply(1, c).OK() || !reflect.DeepEqual(m.s.Replication, before) {
			t.Errorf("%s was accepted", name)
		}
	}
	old := newClusterAt(t, levelMoves, 3, 1)
	if r := old.apply(1, &ReplicationEdit{Peer: p}); !errors.Is(r.Err, ErrFeature) ||
		bytes.Contains(old.s.Snapshot(), []byte("replication")) {
		t.Errorf("at the previous feature level: %v", r.Err)
	}
}

func TestRecoverySuspendsPeers(t *testing.T) {
	m, p := paired(t)
	m.must(1, &ReplicationEdit{Version: 1, Invitation: &PeerInvitation{ID: UUID{5}, Secret: Secret{5}}})
	s := mustRecover(t, m.s, &Recovery{Cluster: UUID{9}, Nodes: []RecoveryNode{{Name: "n9", Info: testInfo(9)}}})
	if r := s.Replication; !r.Peer(p.ID).Suspended || len(r.Invitations)+len(r.Ports) != 0 {
		t.Errorf("after a recovery: %+v", r)
	}
}

func TestKeysOfPeersAreNotPrinted(t *testing.T) {
	m, _ := paired(t)
	text := fmt.Sprintf("%v %+[1]v %#[1]v %x", m.s.Replication, m.s.Replication.Peers[0].Key)
	if strings.Contains(text, "abcd") || strings.Contains(text, "171") || strings.Contains(text, "0xab") {
		t.Error(text)
	}
}

func TestEndedLinksAreRemembered(t *testing.T) {
	m := newClusterAt(t, int(capEndedLinks), 3, 1)
	edit := func(c *ReplicationEdit, want ...EndedLink) {
		t.Helper()
		c.Version = m.s.Replication.Version
		m.must(1, c)
		back, err := Restore(m.s.Snapshot())
		if err != nil || !slices.Equal(back.Replication.Ended, want) {
			t.Fatalf("%+v, want %+v; %v", m.s.Replication.Ended, want, err)
		}
	}
	p := &Peer{ID: UUID{1}, Name: "prod", Key: Secret{1}}
	edit(&ReplicationEdit{Peer: p})
	edit(&ReplicationEdit{Link: &Link{ID: UUID{2}, Peer: p.ID}, Replica: createCmd(20, 2, 1, 64)})
	edit(&ReplicationEdit{Link: &Link{ID: UUID{3}, Peer: p.ID}, Replica: createCmd(21, 2, 1, 64)})
	early := EndedLink{Vol: 1, Peer: "prod"}
	late := EndedLink{Vol: 2, Peer: "prod", WithPeer: true}
	edit(&ReplicationEdit{Link: &Link{ID: UUID{2}, Peer: p.ID, Vol: 1, Stopped: true}}, early)
	edit(&ReplicationEdit{DropPeer: p.ID}, early, late)
	edit(&ReplicationEdit{DropLink: UUID{3}}, early, late)

	late.WithPeer = false
	edit(&ReplicationEdit{Peer: p}, early, late)
	edit(&ReplicationEdit{Link: &Link{ID: UUID{4}, Peer: p.ID, Vol: 2}}, early)
}
