package remote

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	"clade/cluster/remote/transport"
	"clade/integration/need"
	"clade/membership"
	"clade/raid/blockmap/transfer"
)

// mock is a peer of a site that says what a test tells it to.
type mock struct {
	site *site
	id   membership.UUID

	mu        sync.Mutex
	key       membership.Secret
	addresses []string
	links     []linkInfo
	stream    func(io.Writer, transfer.Header) error
	heard     *poll // the site's last one
	polls     int
	hashed    *hashed // its answer to a verification; nil: it is of a release without those
}

var mockSecret = membership.Secret{1}

// newMock invites a site.
func newMock(s *site, capacityBytes uint64) *mock {
	m := &mock{site: s, id: newID()}
	m.move()
	token := transport.Token{ID: m.id, Secret: mockSecret, Cluster: "mock", Addresses: m.addresses}
	_, err := s.any().AddPeer(s.ctx(), api.PeerSpec{Token: token.Encode(), CapacityBytes: capacityBytes,
		Slots: testSlots})
	check(s.t, err)
	return m
}

// move adds a node to the mock, and names only that one from now on. The result stops the node.
func (m *mock) move() (stop func()) {
	t := m.site.t
	l, err := net.Listen("tcp", need.Port(t, "127.0.0.1"))
	check(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- transport.Serve(ctx, l, m) }()
	t.Cleanup(func() { check(t, <-done) })
	m.change(func() { m.addresses = []string{l.Addr().String()} })
	return cancel
}

func (m *mock) change(do func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	do()
}

func (m *mock) Greet(_ context.Context, name transport.Credential) (secret membership.Secret, _ transport.Greeting) {
	if m.change(func() { secret = m.key }); name.Invitation {
		secret = mockSecret
	}
	return secret, transport.Greeting{Leader: true}
}

func (m *mock) Serve(_ context.Context, c *transport.Conn) {
	var q request
	if c.Receive(&q) != nil {
		return
	}
	m.mu.Lock()
	links, stream, at, sum := slices.Clone(m.links), m.stream, m.addresses, m.hashed
	switch {
	case q.Pair != nil:
		m.key = q.Pair.Key
	case q.Poll != nil:
		m.heard, m.polls = q.Poll, m.polls+1
	}
	m.mu.Unlock()
	out := reply{Poll: &poll{Links: links, Addresses: at, Verifies: sum != nil}, Hashed: sum}
	if c.Send(out) != nil || q.Pull == nil {
		return
	}
	view := (&poll{Links: links}).link(membership.UUID(q.Pull.Link)).View
	h, err := view.Stream(q.Pull.Link, q.Pull.Point, q.Pull.Base, q.Pull.FromBytes)
	if err == nil {
		_ = c.SendStream(func(int) error { return nil }, func(w io.Writer) error { return stream(w, h) })
	}
}

func streamOf(image []byte) func(io.Writer, transfer.Header) error {
	return func(w io.Writer, h transfer.Header) error {
		out, err := transfer.NewWriter(w, h)
		if err != nil {
			return err
		}
		return errors.Join(out.Data(h.From, image[h.From:]), out.Close())
	}
}

func offered(link byte, name string, point byte, sizeBytes uint64) linkInfo {
	id := replication.ID{link}
	view := &replication.View{Link: id, Role: replication.Primary, SizeBytes: sizeBytes,
		Offered: replication.Point{ID: replication.ID{link, point}, Number: uint32(point), SizeBytes: sizeBytes}}
	if point > 1 {
		view.Base.ID = replication.ID{link, 1} // deleted, so the next stream is a full one
	}
	return linkInfo{ID: id, View: view, Volume: "e1.1", Layout: "1+0",
		Offer: &offer{Name: name, IntervalSeconds: 3600, Keep: replication.Retention{Hourly: 24}}}
}

// offer makes a point the only one that the mock has.
func (m *mock) offer(link byte, name string, point byte, image []byte) {
	m.change(func() {
		m.links, m.stream = []linkInfo{offered(link, name, point, uint64(len(image)))}, streamOf(image)
	})
}

func (m *mock) await(what string, holds func() bool) {
	m.site.t.Helper()
	m.site.until(what, func(*report.Status) (ok bool) {
		m.change(func() { ok = holds() })
		return ok
	})
}

func (m *mock) awaitPolls(n int) {
	m.site.t.Helper()
	m.change(func() { m.polls = 0 })
	m.await("polls", func() bool { return m.polls > n })
}

// ask sends a request to the site. A stream that follows is passed to consume.
func (m *mock) ask(q *request, consume func(io.Reader) error) (reply, error) {
	peer := &membership.Peer{ID: m.id, Inviter: true, Addresses: []string{m.site.any().opt.Listen}}
	m.change(func() { peer.Key = m.key })
	conn, err := new(transport.Dialer).Dial(m.site.ctx(), target(peer))
	if err != nil {
		return reply{}, err
	}
	defer conn.Close()
	out, err := exchange(conn, q)
	if err == nil && consume != nil {
		err = conn.ReceiveStream(func(int) error { return nil }, 1<<40, consume)
	}
	return out, err
}

func TestAHostilePrimaryCannotChangeTheHistory(t *testing.T) {
	waitsLong(t)
	dr := newSite(t, "dr", 1)
	other, otherImage := dr.create(21, mib, true), make([]byte, mib)
	dr.write(21, otherImage, 0, randomBytes(mib, 9))
	m, good := newMock(dr, 100*mib), randomBytes(2*mib, 1)
	m.offer(1, "e7.21", 1, good)
	v := dr.awaitState(20, api.ReplicationIdle)
	if v.Name != "mock-e7.21" {
		t.Errorf("the replica is called %s", v.Name)
	}
	first := v.Replication.CurrentPoint

	// The second point lacks a range that the first has, and shares most of the rest.
	next := slices.Concat(good[:mib], make([]byte, mib/2), randomBytes(mib/2, 2))
	honest := streamOf(next)
	m.offer(1, "db", 2, next)
	for _, c := range []struct {
		reported string
		stream   func(io.Writer, transfer.Header) error
	}{
		{"another stream", func(w io.Writer, h transfer.Header) error { // it claims that nothing is left to send
			h.From = h.Size
			return honest(w, h)
		}},
		{"damaged", func(w io.Writer, h transfer.Header) error {
			out, _ := transfer.NewWriter(w, h)
			for err := out.Data(0, next[:mib+4096]); err == nil; {
				_, err = w.Write(good)
			}
			return nil
		}},
	} {
		m.change(func() { m.stream = c.stream })
		dr.awaitLink(20, c.reported, func(r *api.Replication) bool {
			if r.CurrentPoint != first {
				t.Fatalf("the stream that is %s has become a point", c.reported)
			}
			return r.State == api.ReplicationStalled && strings.Contains(r.Message, c.reported)
		})
	}
	m.change(func() { m.stream = honest })
	dr.awaitLink(20, "the second point", func(r *api.Replication) bool { return r.CurrentPoint != first })
	dr.expectCurrent(20, next)

	forged := []linkInfo{offered(1, "db", 3, 1<<62), offered(2, "a b", 1, mib), offered(3, "odd", 1, mib+1),
		offered(4, "often", 1, mib), offered(5, "many", 1, mib), offered(6, "v21", 1, mib), offered(7, "more", 1, mib)}
	forged[0].View.LagMs, forged[0].Trouble = -1<<62, "\x1b[2J"
	forged[3].Offer.IntervalSeconds, forged[4].Offer.Keep.Daily = 0, 60000
	m.change(func() { m.links, m.stream = forged, streamOf(make([]byte, mib)) })
	m.awaitPolls(2)
	m.await("the last offer is declined", func() bool {
		far := m.heard.link(membership.UUID{7})
		return far != nil && strings.Contains(far.Trouble, "no free slot")
	})
	if st := dr.state(); len(st.Volumes) != 3 || st.Slot(22).Name != "mock-v21" || st.Volume(other).Name != "v21" {
		t.Errorf("%d volumes", len(st.Volumes))
	}
	dr.expectSnapshot(v.ID, first, good)
	dr.expectCurrent(20, next)
	dr.expectServed(21, otherImage)
}

func TestAPeerCannotExceedItsCapacity(t *testing.T) {
	waitsLong(t)
	dr := newSite(t, "dr", 1)
	m, image := newMock(dr, 4*mib), slices.Repeat([]byte{1}, 32*mib) // a few kB on the wire
	m.offer(1, "db", 1, image)
	v := dr.awaitLink(20, "stalled", func(r *api.Replication) bool {
		return strings.Contains(r.Next, "--capacity") || r.CurrentPoint != ""
	})
	if v.Space.UsedBytes > 12*mib || v.Replication.CurrentPoint != "" {
		t.Fatalf("the replica uses %d bytes: %+v", v.Space.UsedBytes, v.Replication)
	}
	capacity := uint64(64 * mib)
	check(t, dr.any().UpdatePeer(dr.ctx(), "mock", api.PeerUpdate{CapacityBytes: &capacity}))
	dr.expectCurrent(20, image)
}

// pullable has a mock ask for a point of a volume, and returns the request that pulls it.
func (m *mock) pullable(row *membership.Link) *pullRequest {
	m.site.t.Helper()
	id := replication.ID(row.ID)
	mine := linkInfo{ID: id, View: &replication.View{Link: id, Role: replication.Replica}}
	var q *pullRequest
	m.site.until("a point", func(*report.Status) bool {
		out, err := m.ask(&request{Poll: &poll{Links: []linkInfo{mine}}}, nil)
		if err == nil && out.Poll.link(row.ID).View != nil {
			q = &pullRequest{Link: id, Point: out.Poll.link(row.ID).View.Offered.ID}
		}
		return q != nil && q.Point != replication.ID{}
	})
	return q
}

func discard(r io.Reader) error {
	_, err := io.Copy(io.Discard, r)
	return err
}

func TestAPeerReadsOnlyItsOwnLinks(t *testing.T) {
	t.Parallel()
	prod := newSite(t, "prod", 1)
	friend := newMock(prod, 0)
	check(t, prod.any().local.editPeer(prod.ctx(), friend.id,
		func(p *membership.Peer) error { p.Name = "friend"; return nil }))
	nosy, vol := newMock(prod, 0), prod.create(1, mib, true)
	prod.start(vol, "friend")
	q := friend.pullable(prod.state().Replication.Link(vol))
	_, err := friend.ask(&request{Pull: q}, discard)
	check(t, err)

	_, err = nosy.ask(&request{Pull: q}, discard)
	expectError(t, err, "does not exist")
	if out, err := nosy.ask(&request{Poll: &poll{}}, nil); err != nil || len(out.Poll.Links) != 0 {
		t.Errorf("another peer's poll: %+v, %v", out.Poll, err)
	}
	_, err = friend.ask(&request{Pull: &pullRequest{Link: q.Link, Point: replication.ID{1}}}, discard)
	expectError(t, err, "no longer offered")
	_, err = friend.ask(&request{Pair: &pairRequest{Cluster: "again", Key: mockSecret}}, nil)
	expectError(t, err, "needs an invitation")
	_, err = friend.ask(&request{}, nil)
	expectError(t, err, "malformed")
}

func TestSuspendedAndRemovedPeersGetNothing(t *testing.T) {
	t.Parallel()
	prod := newSite(t, "prod", 1)
	m, vol := newMock(prod, 0), prod.create(1, 4*mib, true)
	prod.write(1, make([]byte, 4*mib), 0, randomBytes(4*mib, 1))
	prod.start(vol, "mock")
	q := m.pullable(prod.state().Replication.Link(vol))

	check(t, prod.any().local.editPeer(prod.ctx(), m.id, func(p *membership.Peer) error {
		p.Suspended = true
		return nil
	}))
	_, err := m.ask(&request{Pull: q}, discard)
	expectError(t, err, "suspended")
	check(t, prod.any().ResumePeer(prod.ctx(), "mock"))

	q.BytesPerSecond = 200_000
	_, err = m.ask(&request{Pull: q}, func(r io.Reader) error {
		_, err := r.Read(make([]byte, 1))
		check(t, errors.Join(err, prod.any().RemovePeer(prod.ctx(), "mock")))
		return discard(r)
	})
	if err == nil {
		t.Error("the transfer has outlived the peer")
	}
	if _, err = m.ask(&request{Poll: &poll{}}, nil); err == nil {
		t.Error("a removed peer was answered")
	}
	prod.until("the link has ended", func(s *report.Status) bool { return s.Volumes[0].Replication == nil })
}
