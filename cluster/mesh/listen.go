package mesh

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"clade/aoe/link"
	"clade/cluster/core/wire"
	"clade/cluster/mesh/secure"
	"clade/membership"
	"clade/raid"
)

// AcceptJoins serves a further listener until the caller closes it. It answers only requests to
// join, and only those that admits accepts.
func (m *Mesh) AcceptJoins(l net.Listener, admits func(*Hello) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ctx.Err() != nil {
		return
	}
	context.AfterFunc(m.ctx, func() { _ = l.Close() }) // Close waits for accept
	m.wg.Go(func() {
		m.accept(l, func(h *Hello) error {
			if h.Purpose != ForJoin || !admits(h) {
				return refuse("use its cluster address, or a new token: clade node invite",
					"this address of the node admits only a witness with a valid token")
			}
			return m.judge(h)
		})
	})
}

// accept is a listener's goroutine.
func (m *Mesh) accept(l net.Listener, judge func(*Hello) error) {
	var under handshakes
	for {
		c, err := l.Accept()
		if err != nil {
			if m.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return
			}
			m.opt.Log.Warn("cannot accept a peer's connection", "err", err)
			time.Sleep(10 * time.Millisecond) // out of descriptors, for instance
			continue
		}
		ctx, end := under.begin(m.ctx, c.RemoteAddr())
		m.wg.Go(func() {
			p, err := m.welcome(ctx, c, judge)
			end()
			if p == nil {
				_ = c.Close() // all has been said
				if err != nil {
					m.opt.Log.Debug("a connection to the cluster address was refused", "addr", c.RemoteAddr().String(), "err", err)
				}
				return
			}
			m.serve(p)
		})
	}
}

// welcome is the listening side's handshake; nil when the connection is over.
func (m *Mesh) welcome(ctx context.Context, c net.Conn, judge func(*Hello) error) (*Conn, error) {
	tune(c)
	_ = c.SetDeadline(time.Now().Add(helloTimeout))
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	var h Hello
	said, session, err := m.open(ctx, c)
	if err == nil {
		err = readHello(said, &h, &h.Hello)
	}
	if stop(); err != nil {
		return nil, err
	}
	h.Addr = c.RemoteAddr().String()
	if session != nil {
		h.From = session.Peer
	}
	w := Welcome{Hello: m.hello(h.Purpose)}
	if err = judge(&h); err == nil && h.Purpose == ForJoin {
		_ = c.SetDeadline(time.Now().Add(joinTimeout + helloTimeout))
		ctx, cancel := context.WithTimeout(m.ctx, joinTimeout)
		err = m.opt.Join(ctx, &h, &w)
		cancel()
	}
	if err == nil && h.Purpose == ForRequest {
		w.Reply, err = m.answer(&h)
		_ = c.SetDeadline(time.Now().Add(helloTimeout))
	}
	if err == nil && h.Purpose == ForLineage {
		err = m.answerLineage(ctx, &h, &w)
	}
	if err == nil && h.Purpose == ForPeer {
		err = m.alone(&h, c.RemoteAddr().String())
		w.Duplicate = err != nil
	}
	if err != nil {
		w.Err = err.Error()
		w.Reason, _ = errors.AsType[Reason](err)
		w.Duplicate = w.Duplicate || w.Reason == Superseded // so that the process exits
	}
	if werr := writeHello(said, w); werr != nil || err != nil {
		return nil, errors.Join(err, werr)
	}
	_ = c.SetDeadline(time.Time{})
	switch h.Purpose {
	case ForPeer:
		p, err := m.newConn(h.Node, h.Node, c, &h.Hello)
		if err != nil {
			return nil, err
		}
		if err := p.secure(session, m.opt.Keys != nil && m.opt.Keys.Plain && h.Plain); err != nil {
			p.discard()
			return nil, err
		}
		return p, nil
	case ForDeath:
		m.opt.Put(Death{h.Node, h.Term})
	}
	return nil, nil
}

// hello returns what this process says of itself.
func (m *Mesh) hello(purpose string) wire.Hello {
	h := NewHello(purpose, m.opt.Self)
	h.Run, h.Host, h.Plain = m.run, hostName(), m.opt.Keys != nil && m.opt.Keys.Plain
	h.Applied = m.applied.Load()
	if link.BoottimeNs()-m.began < newNs {
		h.LogEnd, h.Met = m.opt.LogEnd, m.met.Load()
	}
	return h
}

// open returns what the hellos are said on: TLS, or the connection itself where the other side speaks as the former release does.
func (m *Mesh) open(ctx context.Context, c net.Conn) (net.Conn, *secure.Session, error) {
	first, c, err := secure.Peek(c)
	if err != nil || first != secure.FirstByte || m.opt.Keys == nil {
		return c, nil, err
	}
	s, err := secure.Server(ctx, c, m.opt.Keys.Own())
	return s, s, err
}

// Death is a guardian's word, for the core, that a process of its node is dead.
type Death struct {
	Node raid.NodeID
	Term raid.Term
}

// judge says what is wrong with a hello.
func (m *Mesh) judge(h *Hello) error {
	switch {
	case m.opt.Keys != nil && m.opt.Keys.Trusts() && h.From == membership.PublicKey{}:
		return refuse("install the release that its nodes run",
			"cluster %q accepts only authenticated nodes", m.opt.Self.ClusterName)
	case h.Purpose == ForJoin:
		return nil
	case m.opt.Self.Node == 0:
		return errors.New("this machine is not a node yet")
	case m.recoveredFrom(h.Cluster):
		return m.refusePredecessor(h.Name)
	case h.Cluster != m.opt.Self.Cluster:
		return fmt.Errorf("this node belongs to cluster %x, not %x", m.opt.Self.Cluster[:4], h.Cluster[:4])
	case h.To != 0 && h.To != m.opt.Self.Node:
		return fmt.Errorf("this is node %d, not %d", m.opt.Self.Node, h.To)
	case h.Purpose == ForLineage && m.opt.Lineages != nil: // node ids may repeat in another history
		return nil
	case h.Node == 0 || h.Node == m.opt.Self.Node:
		return fmt.Errorf("node %d cannot be the peer of node %d: was a data directory copied?",
			h.Node, m.opt.Self.Node)
	case h.Purpose != ForPeer && h.Purpose != ForDeath && h.Purpose != ForRequest:
		return fmt.Errorf("unknown purpose %q: is the other side newer?", h.Purpose)
	}
	return m.judgeMember(h)
}

// judgeMember says why the sender of a hello is not a member, as far as this node knows.
func (m *Mesh) judgeMember(h *Hello) error {
	switch {
	case m.former(h.Node) && m.nodeNamed(h.Name) > h.Node:
		return Superseded
	case m.former(h.Node):
		return removed(h.Node)
	case m.opt.Keys != nil && m.opt.Keys.Trusts() && m.opt.Keys.Of(h.Node) == membership.PublicKey{}:
		return refuse("wait until it has reached another member of the cluster, which tells it",
			"node %q was away, and has not heard of node %d yet", m.opt.Self.Name, h.Node)
	case m.opt.Keys != nil && !m.opt.Keys.fits(h.Node, h.From):
		why := refuse("its data directory may be a copy from before an upgrade or 'clade node rekey': "+
			"start it from the newest one, or join as a new node",
			"node %d is known here by another key than this one shows", h.Node)
		why.Rejoin = true
		return why
	}
	return nil
}

func removed(id raid.NodeID) Reason {
	why := refuse("stop it. To use its machine again, join with a new data directory: clade join",
		"node %d was removed from the cluster", id)
	why.Former = true
	return why
}

// WasRemoved reports whether a member has refused this node because the cluster has removed it.
func (m *Mesh) WasRemoved() bool { return m.Refusals()[removed(m.opt.Self.Node)] != 0 }

// former reports whether a node was a member and is none any more, as far as this node has applied: no id is given twice.
func (m *Mesh) former(id raid.NodeID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return uint64(id) < m.next.Load() && m.peers[id] == nil
}

// Superseded is why a node must not run from the data directory of its predecessor.
var Superseded = Reason{What: "this data directory is obsolete: another node has taken over its name",
	Next: "start that node instead; if it is lost too, get a TOKEN on another node with 'clade node invite', " +
		"move this directory away, then run: clade join TOKEN --replace"}

func (m *Mesh) nodeNamed(name string) raid.NodeID {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.names[name]
}
