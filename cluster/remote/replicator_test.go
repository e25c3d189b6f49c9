package remote

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/cluster/remote/transport"
	"clade/membership"
)

func waitsLong(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("waits for many polls")
	}
	t.Parallel()
}

func expectError(t *testing.T, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		t.Fatalf("got %v, want an error with %q", err, part)
	}
}

func TestSwitchoverSplitBrainAndResync(t *testing.T) {
	waitsLong(t)
	prod, dr := newSite(t, "prod", 1), newSite(t, "dr", 1)
	pair(prod, dr, 0)
	vol, image := prod.create(1, 4*mib, false), make([]byte, 4*mib, 8*mib)
	prod.write(1, image, 4096, randomBytes(2*mib, 1))
	prod.start(vol, "dr")
	replica := dr.awaitState(20, api.ReplicationIdle)
	if r := replica.Replication; replica.Name != "v1" || r.Peer != "prod" || r.PeerVolume != "e7.1" ||
		r.Role != api.RoleReplica || r.LagSeconds < 0 || r.LagSeconds > patience.Seconds() || r.Retention.Hourly != 24 {
		t.Errorf("replica %s: %+v", replica.Name, r)
	}
	dr.expectCurrent(20, image)
	expectError(t, dr.promote(replica.ID, api.PromoteOptions{}), "still the primary")

	check(t, prod.any().local.propose(prod.ctx(), &membership.Grow{Vol: vol, SizeBytes: 8 * mib}))
	prod.until("grown", func(s *report.Status) bool { return s.Volumes[0].SizeBytes == 8*mib })
	image = image[:8*mib]
	prod.write(1, image, 7*mib, randomBytes(mib, 2))
	prod.write(1, image, 8192, make([]byte, 8192))
	check(t, prod.any().Demote(prod.ctx(), volume(vol), true))
	check(t, dr.promote(replica.ID, api.PromoteOptions{}))
	dr.expectServed(20, image)

	check(t, prod.promote(vol, api.PromoteOptions{Force: true}))
	diverged := slices.Clone(image)
	prod.write(1, diverged, 5*mib, randomBytes(4096, 3))
	dr.write(20, image, 6*mib, randomBytes(4096, 4))
	prod.awaitState(1, api.ReplicationSplitBrain)
	dr.awaitState(20, api.ReplicationSplitBrain)
	kept, err := prod.any().Resync(prod.ctx(), volume(vol), true)
	check(t, err)
	_, err = dr.any().CheckDemote(dr.ctx(), volume(replica.ID), false) // immediately, as a script does
	check(t, err)
	check(t, dr.any().Demote(dr.ctx(), volume(replica.ID), true))
	check(t, prod.promote(vol, api.PromoteOptions{}))
	prod.expectServed(1, image)
	prod.expectSnapshot(vol, kept, diverged)
	prod.write(1, image, 0, randomBytes(4096, 5))
	check(t, prod.any().Sync(prod.ctx(), volume(vol)))
	dr.expectCurrent(20, image)

	check(t, prod.any().Stop(prod.ctx(), volume(vol)))
	dr.awaitMessage(20, "stopped")
	if err := prod.any().Stop(prod.ctx(), volume(vol)); refusal.CodeOf(err) != refusal.NotFound {
		t.Errorf("a second stop: %v", err)
	}
}

// The primary is a clone, so its full stream also has to include inherited blocks.
func TestATransferSurvivesTheLeadersOfBothSides(t *testing.T) {
	// Under the race detector, six idle nodes can take half a core. So this test is not parallel,
	// and starts the second cluster late.
	if testing.Short() {
		t.Skip("waits for many polls")
	}
	prod := newSite(t, "prod", 3)
	parent, image := prod.create(2, 16*mib, true), make([]byte, 16*mib)
	prod.write(2, image, 0, randomBytes(16*mib, 1))
	cloned, err := prod.any().local.control.Ask(prod.ctx(), wire.AdminRequest{Kind: "snapshot", Vol: parent,
		Snapshot: &wire.SnapshotRequest{Op: wire.SnapshotClone,
			Clone: &wire.CloneRequest{Volume: membership.Create{Slot: 1, Name: "clone"}}}})
	check(t, err)
	prod.write(1, image, 9*mib, randomBytes(mib, 2))
	dr := newSite(t, "dr", 3)
	pair(prod, dr, 1)
	prod.start(cloned.Clone, "dr")
	beyond := func(offset uint64) *report.VolumeStatus {
		return dr.awaitLink(20, "progress", func(r *api.Replication) bool {
			return r.Transfer != nil && r.Transfer.DoneBytes >= offset
		})
	}
	v := beyond(1)
	reached := v.Replication.Transfer.DoneBytes
	if v.Layout != "2+1" || v.Replication.Transfer.BytesPerSecond > 2e6 {
		t.Errorf("layout %s, transfer %+v", v.Layout, v.Replication.Transfer)
	}
	prod.nodes[prod.status().Leader-1].kill()
	beyond(reached + 4*mib) // more than can have been in transit
	dr.nodes[dr.status().Leader-1].kill()
	unlimited := 0.0
	list := wire.AdminRequest{Kind: "snapshot", Vol: v.ID, Snapshot: &wire.SnapshotRequest{Op: wire.SnapshotList}}
	has, err := dr.any().local.control.Ask(dr.ctx(), list)
	if check(t, err); has.Receiving == nil || has.Receiving.AtBytes < reached {
		t.Errorf("the transfer had reached %d, and resumes at %+v", reached, has.Receiving)
	}
	check(t, dr.any().UpdatePeer(dr.ctx(), "prod", api.PeerUpdate{MBps: &unlimited}))
	dr.expectCurrent(20, image)
	if at := prod.state().Replication.Peers[0].Addresses; len(at) != 3 {
		t.Errorf("prod has learned the addresses %v", at)
	}
}

func listens(addr string) bool {
	c, err := net.Dial("tcp", addr)
	if err == nil {
		_ = c.Close()
	}
	return err == nil
}

func TestPairing(t *testing.T) {
	t.Parallel()
	prod, dr := newSite(t, "prod", 1), newSite(t, "dr", 1)
	port := prod.any().opt.Listen
	if listens(port) {
		t.Error("the port is open without a peer or an invitation")
	}
	token, _, err := prod.any().Invite(prod.ctx(), "", nil)
	check(t, err)
	add := func(s *site, spec api.PeerSpec) error {
		_, err := s.any().AddPeer(s.ctx(), spec)
		return err
	}
	expectError(t, add(prod, api.PeerSpec{Token: token}), "this cluster has issued")
	expectError(t, add(dr, api.PeerSpec{Token: token[:len(token)-1]}), "not a complete")
	expectError(t, add(dr, api.PeerSpec{Token: token, Name: "a b"}), "peer name")

	// The reply to the first attempt is lost: dr has its key, and does not know that prod has too.
	check(t, add(dr, api.PeerSpec{Token: token}))
	invitation, err := transport.ParseToken(token)
	check(t, err)
	check(t, dr.any().local.editPeer(dr.ctx(), invitation.ID, func(p *membership.Peer) error {
		p.Invitation = invitation.Secret
		return nil
	}))
	check(t, add(dr, api.PeerSpec{Token: token}))
	for _, s := range []*site{prod, dr} {
		s.until("connected", func(s *report.Status) bool {
			return len(s.Peers) == 1 && s.Peers[0].State == api.PeerConnected
		})
	}
	if p := prod.status().Peers[0]; p.Name != "dr" || p.CapacityBytes != 0 || p.Slots != nil {
		t.Errorf("the inviting cluster has the peer %+v", p)
	}

	check(t, dr.any().RemovePeer(dr.ctx(), "prod"))
	expectError(t, add(dr, api.PeerSpec{Token: token}), "has been used")
	if peers := dr.state().Replication.Peers; len(peers) != 0 {
		t.Errorf("a failed attempt has left %v", peers)
	}
	check(t, prod.any().RemovePeer(prod.ctx(), "dr"))
	prod.until("the port is closed", func(*report.Status) bool { return !listens(port) })
}

func TestADeletedReplicaIsNotCreatedAgain(t *testing.T) {
	waitsLong(t)
	dr := newSite(t, "dr", 1)
	m := newMock(dr, 100*mib)
	m.offer(1, "db", 1, make([]byte, mib))
	v := dr.awaitState(20, api.ReplicationIdle)
	_, err := dr.any().local.control.Ask(dr.ctx(), wire.AdminRequest{Kind: "delete", Vol: v.ID})
	check(t, err)
	dr.until("the link has ended", func(*report.Status) bool { return dr.state().Replication.Link(v.ID) == nil })
	m.awaitPolls(2)
	if st := dr.state(); len(st.Volumes) != 0 || len(st.Replication.Links) != 1 {
		t.Fatalf("%d volumes, links %v", len(st.Volumes), st.Replication.Links)
	}
	m.change(func() { m.links = nil })
	dr.until("the link is forgotten", func(*report.Status) bool { return len(dr.state().Replication.Links) == 0 })
}

func TestAPeerIsFollowedToItsNewNodes(t *testing.T) {
	t.Parallel()
	dr := newSite(t, "dr", 1)
	m := newMock(dr, 0)
	follows := func(s *report.Status) bool { return slices.Equal(s.Peers[0].Addresses, m.addresses) }
	stop := m.move()
	dr.until("the second node", follows)
	m.move()
	dr.until("the third node", follows)
	stop()
	m.awaitPolls(1)

	chosen := m.addresses
	check(t, dr.any().UpdatePeer(dr.ctx(), "mock", api.PeerUpdate{Addresses: chosen}))
	m.move()
	m.awaitPolls(2)
	if at := dr.state().Replication.Peers[0].Addresses; !slices.Equal(at, chosen) {
		t.Errorf("an operator has chosen %v, and the peer has changed that to %v", chosen, at)
	}
}

// Two sites may use the same private addresses.
func TestAClusterIsNotItsOwnPeer(t *testing.T) {
	t.Parallel()
	dr := newSite(t, "dr", 1)
	m := newMock(dr, 0)
	m.await("the port", func() bool { return m.heard != nil && len(m.heard.Addresses) == 1 })
	self := *dr.state().Replication.Peer(m.id)
	self.Addresses = []string{dr.any().opt.Listen}
	if _, err := ask(dr.ctx(), new(transport.Dialer), &self, &poll{}); !errors.Is(err, transport.ErrUnknown) {
		t.Errorf("got %v", err)
	}
}

// A recovery from an old backup brings back a link that was stopped since.
func TestALinkThatTheVolumeHasLeftIsAProblem(t *testing.T) {
	t.Parallel()
	prod := newSite(t, "prod", 1)
	newMock(prod, 0)
	vol := prod.create(1, mib, true)
	prod.start(vol, "mock")
	old := prod.state().Replication.Link(vol)
	check(t, prod.any().Stop(prod.ctx(), volume(vol)))
	check(t, prod.any().local.edit(prod.ctx(), func(*membership.State) (*membership.ReplicationEdit, error) {
		return &membership.ReplicationEdit{Link: old}, nil
	}))
	prod.until("the problem", func(s *report.Status) bool {
		return len(s.Problems) == 1 && s.Problems[0].Do == "clade replication stop e7.1"
	})
	check(t, prod.any().Stop(prod.ctx(), volume(vol)))
	prod.awaitHealthy()
}

func TestTheDefaultPort(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	usual := other.Addr().(*net.TCPAddr).Port
	s := New(Node{}, Options{ClusterAddr: fmt.Sprint("127.0.0.1:", usual-portOffset),
		Log: slog.New(slog.DiscardHandler)})
	opens := func(previous string) string {
		l, err := s.listen(previous)
		check(t, err)
		defer l.Close()
		return s.advertised(&membership.Node{Addr: "n1.example:7770"}, l)
	}
	first := opens("")
	if again := opens(first); again != first || first == fmt.Sprint("n1.example:", usual) {
		t.Errorf("while the default is taken: %s, then %s", first, again)
	}
	check(t, other.Close())
	if got := opens(first); got != fmt.Sprint("n1.example:", usual) {
		t.Errorf("got %s, want port %d", got, usual)
	}
}

func TestThePacerSharesItsLimit(t *testing.T) {
	var limiter rate.Limiter
	began := time.Now()
	for range 4 {
		check(t, throttle(t.Context(), &limiter, 100_000, 1e6))
	}
	if took := time.Since(began); took < 300*time.Millisecond {
		t.Errorf("400 kB at 1 MB/s took %v", took)
	}
}
