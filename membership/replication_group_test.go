package membership

import (
	"errors"
	"reflect"
	"testing"

	"clade/raid"
)

func TestAReplicatedGroupKeepsItsOriginalMembers(t *testing.T) {
	m := grouped(t)
	peer, group := &Peer{ID: UUID{1}, Name: "dr", Key: Secret{1}}, LinkGroup{ID: UUID{9}, Members: 2}
	links := []Link{{ID: UUID{2}, Peer: peer.ID, Vol: 1, Group: group},
		{ID: UUID{3}, Peer: peer.ID, Vol: 2, Group: group}}
	version := m.s.Groups.Group(1).Version
	m.refuses(&ReplicationEdit{Peer: peer, Links: links, GroupVersion: version + 1}, ErrStale, "changed")
	m.must(1, &ReplicationEdit{Peer: peer, Links: links, GroupVersion: version})
	for _, c := range []Body{&GroupAdd{Group: 1, Volumes: []raid.VolumeID{3}}, &GroupDelete{Group: 1},
		&GroupRemove{Group: 1, Volumes: []raid.VolumeID{2}, Force: true}} {
		m.refuses(c, ErrInUse, "clade replication stop --group vm")
	}
	if err := (&Delete{Vol: 2}).CheckGroups(m.s); !errors.Is(err, ErrInUse) {
		t.Errorf("deleting a member: %v", err)
	}
	back, err := Restore(m.s.Snapshot())
	if err != nil || !reflect.DeepEqual(back.Replication, m.s.Replication) {
		t.Errorf("after a snapshot: %v, %v", back, err)
	}
	add := &ReplicationEdit{Version: 1, Join: "vm", GroupVersion: version,
		Links: []Link{{ID: UUID{4}, Peer: peer.ID, Vol: 3, Group: LinkGroup{ID: UUID{8}, Members: 2, Added: true}}}}
	m.refuses(add, ErrNotFound, "replication of group")
	add.Links[0].Group = group // as if it were an original member
	m.refuses(add, ErrNotFound, "replication of group")
	add.Links[0].Group.Added = true
	m.must(1, add)
	m.refuses(&GroupRemove{Group: 1, Volumes: []raid.VolumeID{3, 2}}, ErrInUse, "stop --group vm")
	m.must(1, &GroupRemove{Group: 1, Volumes: []raid.VolumeID{3}})
	if r := m.s.Replication; !r.Link(3).Stopped || r.Link(2).Stopped {
		t.Errorf("after the removal of an added member: %+v", r.Links)
	}
	m.must(1, &ReplicationEdit{Version: 3, DropPeer: peer.ID}) // this stops the links
	m.must(1, &GroupRemove{Group: 1, Volumes: []raid.VolumeID{2}})
	newClusterAt(t, int(capReplication), 3, 1).refuses(&ReplicationEdit{Links: links}, ErrFeature, "")
}

func TestAReplicaJoinsOnlyItsOwnGroup(t *testing.T) {
	m := grouped(t)
	peer := &Peer{ID: UUID{1}, Name: "prod", Key: Secret{1}}
	member := func(slot Slot, group string) *ReplicationEdit {
		link := &Link{ID: UUID{2, byte(slot)}, Peer: peer.ID, Replica: true, Group: LinkGroup{ID: UUID{9}, Members: 2}}
		return &ReplicationEdit{Version: m.s.Replication.Version, Peer: peer, Link: link, Join: group,
			Replica: createCmd(slot, 2, 1, 64)}
	}
	m.refuses(member(20, "vm"), ErrExists, "vm")
	m.refuses(member(20, "a b"), ErrInvalid, "group name")
	want := []raid.VolumeID{m.must(1, member(20, "db")).Volume}
	want = append(want, m.must(1, member(21, "db")).Volume)
	if g := m.s.Groups.Named("db"); !reflect.DeepEqual(g.Volumes, want) || len(m.s.Replication.GroupLinks(g)) != 2 {
		t.Errorf("the replicas %v form the group %+v", want, g)
	}
}

func TestNoMemberIsAddedToAReplicationThatIsNotRunning(t *testing.T) {
	m := grouped(t)
	peer := &Peer{ID: UUID{1}, Name: "dr", Key: Secret{1}}
	link := Link{ID: UUID{4}, Peer: peer.ID, Vol: 3, Group: LinkGroup{ID: UUID{9}, Members: 2, Added: true}}
	add := &ReplicationEdit{Peer: peer, Join: "vm", GroupVersion: m.s.Groups.Group(1).Version, Links: []Link{link}}
	m.refuses(add, ErrNotFound, "replication of group")
}
