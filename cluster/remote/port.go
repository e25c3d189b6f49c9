package remote

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strconv"

	"clade/cluster/local/config"
	"clade/cluster/remote/transport"
	"clade/cluster/resolve"
	"clade/membership"
)

// portOffset is the distance of the default peer port from the cluster port. Nodes on one machine
// have different cluster ports, so they get different peer ports too.
const portOffset = 100

// port is this node's listener for peers. It belongs to the goroutine of Service.Run.
type port struct {
	listener net.Listener
	close    func() // nil: it is not open
}

func (s *Service) needsPort(r *membership.Replication) bool {
	valid := func(i membership.PeerInvitation) bool { return s.nowMs() < i.ExpiresMs }
	return len(r.Peers) > 0 || slices.ContainsFunc(r.Invitations, valid)
}

// tendPort keeps the port open while there is a peer or an invitation, and publishes its address.
func (s *Service) tendPort(ctx context.Context, st *membership.State) {
	r, self := &st.Replication, st.Node(s.local.ID)
	var failure error
	if s.opt.Report != nil {
		defer func() { s.opt.Report(failure) }()
	}
	if self == nil || !s.needsPort(r) {
		s.port.shut()
		return
	}
	if s.port.close == nil {
		l, err := s.listen(r.Port(self.ID))
		if err != nil {
			failure = err
			return
		}
		s.port = port{listener: l, close: s.serve(ctx, l)}
		s.opt.Log.Info("listening for replication peers", "addr", s.advertised(self, l))
	}
	if addr := s.advertised(self, s.port.listener); r.Port(self.ID) != addr {
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		defer cancel()
		_ = s.local.edit(ctx, func(*membership.State) (*membership.ReplicationEdit, error) { // the next look repeats it
			return &membership.ReplicationEdit{Port: &membership.PeerPort{Node: self.ID, Addr: addr}}, nil
		})
	}
}

func (p *port) shut() {
	if p.close != nil {
		p.close()
	}
	*p = port{}
}

// serve accepts peers until the returned function is called.
func (s *Service) serve(ctx context.Context, l net.Listener) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := transport.Serve(ctx, l, handler{s: s}); err != nil {
			s.opt.Log.Error("the port for replication peers has failed", "err", err)
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// listen opens admin.peer. Without that setting it takes the default port, or else the one that it
// had before, or else any.
func (s *Service) listen(previous string) (l net.Listener, err error) {
	if s.opt.Withheld != nil {
		return nil, s.opt.Withheld
	}
	if s.opt.Listen != "" {
		if l, err = resolve.Listen(s.opt.Listen, resolve.ForNodes); err != nil {
			return nil, config.ListenError("admin.peer", s.opt.Listen, err)
		}
		return l, nil
	}
	host, clusterPort, _ := net.SplitHostPort(s.opt.ClusterAddr)
	number, _ := strconv.Atoi(clusterPort)
	_, previousPort, _ := net.SplitHostPort(previous)
	usual := strconv.Itoa(number + portOffset)
	for _, p := range []string{usual, cmp.Or(previousPort, "0"), "0"} {
		if l, err = net.Listen("tcp", net.JoinHostPort(host, p)); err == nil {
			return l, nil
		}
		if p == usual {
			s.opt.Log.Warn("the default port for replication peers is not available; set admin.peer to choose one",
				"err", err)
		}
	}
	return nil, err
}

// advertised returns the address at which peers reach a listener.
func (s *Service) advertised(self *membership.Node, l net.Listener) string {
	host, _, _ := net.SplitHostPort(s.opt.Listen)
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host, _, _ = net.SplitHostPort(self.Addr)
	}
	_, number, _ := net.SplitHostPort(l.Addr().String())
	return net.JoinHostPort(host, number)
}

// addresses returns where the cluster's nodes accept peers.
func addresses(st *membership.State) (out []string) {
	for _, p := range st.Replication.Ports {
		if st.Node(p.Node) != nil {
			out = append(out, p.Addr)
		}
	}
	return out
}

// handler answers peers. They have no role in the admin API: this is all that they can do.
type handler struct{ s *Service }

// Greet implements transport.Handler.
func (h handler) Greet(ctx context.Context, name transport.Credential) (membership.Secret, transport.Greeting) {
	st, err := h.s.local.State(ctx)
	if err != nil {
		return membership.Secret{}, transport.Greeting{}
	}
	g := transport.Greeting{Leader: h.s.leader.Load() != nil, Addresses: addresses(st)}
	if i := st.Replication.Invitation(name.ID); i != nil && name.Invitation && h.s.nowMs() < i.ExpiresMs {
		return i.Secret, g
	}
	if p := st.Replication.Peer(name.ID); p != nil && !name.Invitation &&
		name.Inviter != p.Inviter {
		return p.Key, g
	}
	return membership.Secret{}, g
}

// Serve implements transport.Handler.
func (h handler) Serve(ctx context.Context, c *transport.Conn) {
	q, err := receiveRequest(c)
	if err != nil {
		return
	}
	var out reply
	switch {
	case c.Invitation != (q.Pair != nil):
		err = errors.New("pairing needs an invitation, which permits nothing else")
	case c.Invitation:
		err = h.s.acceptPeer(ctx, c.ID, q.Pair)
	default:
		var p *session
		if p, err = h.s.session(ctx, c.ID); err == nil {
			out, err = p.answer(ctx, c, &q)
		}
	}
	if errors.Is(err, errStreamed) {
		return
	}
	if err != nil {
		out = reply{Error: err.Error()}
	}
	_ = out.send(c) // the peer asks again
}
