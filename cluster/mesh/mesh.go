package mesh

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"clade/aoe/link"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/backoff"
)

// Peer is where a node can be reached.
type Peer struct {
	Node raid.NodeID `json:"node"`
	Addr string      `json:"addr"`
}

// Self is the node that speaks.
type Self struct {
	Cluster     membership.UUID
	ClusterName string
	Node        raid.NodeID
	Name        string
}

// What a connection puts into the core's inbox, in this order: Up, Frames, Down.

// Up says that a connection has come up.
type Up struct{ Conn *Conn }

// Frames are messages that have arrived together.
type Frames struct {
	Conn  *Conn
	Msgs  []*wire.PeerMessage
	Bytes int
}

// Down says that a connection is over, and why.
type Down struct {
	Conn *Conn
	Err  error
}

const (
	redialMin = 20 * time.Millisecond
	redialMax = 500 * time.Millisecond
	// lastsNs is how long a connection must last so that the next one is made without a pause: a peer may accept each connection and end it at once.
	lastsNs = int64(time.Second)
	// lowerWaits is how long the node with the smaller id waits for the other one to connect, so that they do not both connect at once.
	lowerWaits = 300 * time.Millisecond
	// lowerWaitsFirst applies after a start. A voter that is already running must be heard before
	// the first election, or nodes that were restored from images could elect each other.
	lowerWaitsFirst = 100 * time.Millisecond
	// crossedWithin is how close two connections of one pair must be to count as crossed.
	crossedWithin = int64(time.Second)
	refusalAgain  = int64(time.Minute)
	// briefNs is how soon a connection must break to suggest that large packets are lost.
	briefNs = 5 * int64(userTimeout)
)

// Options says what a Mesh is for.
type Options struct {
	Self      Self
	Transport Transport
	Listener  net.Listener
	Keys      *Keys // nil: none, connections are plain
	Log       *slog.Logger
	Put       func(any) bool                                // takes Up, Frames, Down, Death and Copied; false: they are no longer read
	Join      func(context.Context, *Hello, *Welcome) error // answers a hello ForJoin
	Direct    bool                                          // the core reads connections itself: Conn.Source
	LogEnd    uint64                                        // the last entry of Raft's log when this process started

	Request func(context.Context, json.RawMessage) (json.RawMessage, error) // answers Mesh.Ask

	Lineages Lineages // nil: none are exchanged; needs Keys
}

// Mesh keeps one connection to every peer. The core owns which connection is current; the mesh makes and accepts them.
type Mesh struct {
	opt          Options
	run          string // of this process: see duplicate.go, as for the next three
	began        int64
	met, applied atomic.Uint64
	next         atomic.Uint64 // the lowest node id that was not given yet, as applied here; 0: not known

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu         sync.Mutex
	peers      map[raid.NodeID]*member
	names      map[string]raid.NodeID // of the members
	conns      map[*Conn]bool
	duplicates map[raid.NodeID]duplicate
	recorded   []Peer // as given to SetPeers, including this node

	ancestors []membership.UUID // all ids that the cluster has had; guarded by mu

	swapped atomic.Bool // a member has answered at another's address since the last search

	duplicateSince, duplicateLast int64 // when this process was first and last refused as a second one
}

// New returns a mesh that has no connections yet, and takes none.
func New(o Options) *Mesh {
	m := &Mesh{opt: o, run: rand.Text(), began: link.BoottimeNs(), peers: map[raid.NodeID]*member{},
		conns: map[*Conn]bool{}, duplicates: map[raid.NodeID]duplicate{}, names: map[string]raid.NodeID{}}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// Start lets the mesh accept connections, and connect to the peers. If a peer does not answer at its former address, the mesh also looks for it at
// the addresses in seek.
func (m *Mesh) Start(peers []Peer, seek []string) {
	m.wg.Go(func() { m.accept(m.opt.Listener, m.judge) })
	m.SetPeers(peers)
	m.wg.Go(func() { m.seek(seek) })
}

// Addr returns where the mesh listens.
func (m *Mesh) Addr() string { return m.opt.Listener.Addr().String() }

// Follow takes over the applied state; call it after SetPeers. It ends connections to nodes that are no members any more, or have another key now.
// Node ids below NextNode that belong to no peer are those of removed nodes.
func (m *Mesh) Follow(s *membership.State) {
	m.applied.Store(s.Applied)
	m.next.Store(uint64(s.NextNode))
	m.mu.Lock()
	m.ancestors = append(append(m.ancestors[:0], s.Cluster), s.Recoveries.Ancestors...)
	clear(m.names)
	for i := range s.Nodes {
		m.names[s.Nodes[i].Name] = s.Nodes[i].ID
	}
	m.mu.Unlock()
	if m.opt.Keys != nil && m.opt.Keys.Follow(s, m.opt.Self.Node) {
		m.cutOff()
	}
}

// member is one peer that is dialled.
type member struct {
	id     raid.NodeID
	addr   string
	live   int           // connections
	change chan struct{} // closed and replaced when addr or live changes
	cancel context.CancelFunc
	small  bool // the last connection was brief: the next one makes do with small segments

	timedOut time.Time // when a new connection with large segments timed out: see suspectMTU

	exchanged time.Time // of the last exchangeLineage; only the dialer uses it

	refusal Reason // what it said last when it refused this node; empty: it did not
	saidNs  int64  // when the log said so
}

// SetPeers sets the other members and their addresses. The mesh connects to new ones, and no longer to those that are missing.
func (m *Mesh) SetPeers(peers []Peer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ctx.Err() != nil {
		return
	}
	m.recorded = peers
	known := map[raid.NodeID]bool{}
	for _, p := range peers {
		if p.Node == m.opt.Self.Node || p.Addr == "" {
			continue
		}
		known[p.Node] = true
		if have := m.peers[p.Node]; have != nil {
			if have.addr != p.Addr {
				have.addr = p.Addr
				have.signal()
			}
			continue
		}
		ctx, cancel := context.WithCancel(m.ctx)
		mp := &member{id: p.Node, addr: p.Addr, change: make(chan struct{}), cancel: cancel}
		for c := range m.conns {
			if c.ID == p.Node {
				mp.live++
			}
		}
		m.peers[p.Node] = mp
		m.wg.Go(func() { m.dialer(ctx, mp) })
	}
	for id, p := range m.peers {
		if !known[id] {
			p.cancel()
			delete(m.peers, id)
		}
	}
}

// signal wakes the dialer. The caller holds mesh.mu.
func (p *member) signal() {
	close(p.change)
	p.change = make(chan struct{})
}

// dialer is the goroutine of one peer: it keeps up a connection, and waits longer after each failed attempt.
func (m *Mesh) dialer(ctx context.Context, p *member) {
	pause := redialMin
	for patience := lowerWaitsFirst; ctx.Err() == nil; patience = lowerWaits {
		m.mu.Lock()
		addr, live, change, small := p.addr, p.live, p.change, p.small
		m.mu.Unlock()
		if live > 0 {
			select {
			case <-change:
				pause = redialMin
			case <-ctx.Done():
			}
			continue
		}
		if m.opt.Self.Node < p.id && !m.stillAlone(ctx, p, patience) {
			continue
		}
		began := link.BoottimeNs()
		err := m.connect(ctx, p.id, addr, small)
		if err == nil && link.BoottimeNs()-began >= lastsNs {
			pause = redialMin
			continue
		}
		if errors.Is(err, errOtherMember) {
			m.swapped.Store(true)
		}
		err = m.exchangeLineage(ctx, p, addr, err)
		var refused *RefusedError
		if errors.As(err, &refused) {
			if m.refused(p, addr, refused.Reason); refused.Duplicate {
				m.refusedAsDuplicate(refused)
			}
			pause = redialMax
		}
		m.stillAlone(ctx, p, pause)
		pause = backoff.New(redialMin, redialMax).Next(pause)
	}
}

// refused notes why a peer refuses this node. It is asked again twice a second; the log says it once a minute, and when it changes.
func (m *Mesh) refused(p *member, addr string, why Reason) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now := link.BoottimeNs(); why != p.refusal || now-p.saidNs >= refusalAgain {
		p.refusal, p.saidNs = why, now
		m.opt.Log.Error("a peer refuses this node", "peer", p.id, "addr", addr, "err", why)
	}
}

// Refusals returns the reasons why peers refuse this node: each reason once, with the lowest id of the peers that give it.
func (m *Mesh) Refusals() map[Reason]raid.NodeID {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := map[Reason]raid.NodeID{}
	for id, p := range m.peers {
		if at, ok := out[p.refusal]; p.refusal.What != "" && (!ok || id < at) {
			out[p.refusal] = id
		}
	}
	return out
}

// stillAlone waits and returns true if in that time no connection to the peer came up and its address stayed.
func (m *Mesh) stillAlone(ctx context.Context, p *member, wait time.Duration) bool {
	m.mu.Lock()
	live, change := p.live, p.change
	m.mu.Unlock()
	if live > 0 {
		return false
	}
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-change:
	case <-ctx.Done():
	}
	return false
}

// connect dials a peer and serves the connection until it ends. It returns an error if there was no connection.
func (m *Mesh) connect(ctx context.Context, id raid.NodeID, addr string, small bool) error {
	h := Hello{Hello: m.hello(ForPeer), To: id}
	with := m.opt.Keys.Caller(m.opt.Transport, id)
	c, err := with.reach(ctx, addr, small, h)
	for _, key := range m.opt.Keys.Spare() {
		if refused := new(RefusedError); !errors.As(err, &refused) || refused.Duplicate {
			break
		}
		with.Key = key
		c, err = with.reach(ctx, addr, small, h)
	}
	if err != nil {
		return err
	}
	p, err := m.newConn(id, m.opt.Self.Node, c.Conn, &c.welcome.Hello)
	if err != nil {
		return err
	}
	if err := p.secure(c.session, m.opt.Keys != nil && m.opt.Keys.Plain && c.welcome.Plain); err != nil {
		p.discard()
		return err
	}
	m.serve(p)
	return nil
}

// serve runs a connection from its handshake to its end.
func (m *Mesh) serve(p *Conn) {
	m.mu.Lock()
	if m.ctx.Err() != nil || !m.fits(p) {
		m.mu.Unlock()
		p.discard()
		return
	}
	m.conns[p] = true
	m.count(p.ID, 1)
	m.suspectMTU(p.ID)
	m.mu.Unlock()
	m.opt.Put(Up{p})
	written := make(chan struct{})
	m.wg.Go(func() {
		defer close(written)
		p.write()
	})
	var err error
	if p.sock != nil {
		err = p.assist(m.opt.Put, m.ctx.Done())
	} else {
		err = p.receive(m.opt.Put)
	}
	p.Kill()
	m.opt.Put(Down{p, err})
	close(p.done)
	if p.sock != nil { // a closed descriptor's number may be reused
		<-written
		select {
		case <-p.dropped:
		case <-m.ctx.Done(): // the core has ended
		}
		p.sock.Close()
	}
	m.mu.Lock()
	delete(m.conns, p)
	m.broke(p.ID, link.BoottimeNs()-p.since, err)
	m.count(p.ID, -1)
	m.mu.Unlock()
}

// fits reports whether the peer's key belongs to the node that it claims to be.
func (m *Mesh) fits(p *Conn) bool { return m.opt.Keys == nil || m.opt.Keys.fits(p.ID, p.Key) }

// cutOff ends the connections to nodes that are no members any more, or have another key now.
func (m *Mesh) cutOff() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for p := range m.conns {
		if !m.fits(p) {
			p.Kill()
		}
	}
}

// discard ends a connection that was never served.
func (p *Conn) discard() {
	p.Kill()
	if p.sock != nil {
		p.sock.Close()
	}
}

// broke decides whether the next connection should use small segments. If an interface or a switch silently drops large packets, the handshake and
// heartbeats still pass, but the first large segment is repeated until the kernel gives up after 2 s. Without small segments this would repeat for
// ever. The caller holds m.mu.
func (m *Mesh) broke(id raid.NodeID, ageNs int64, err error) {
	mp := m.peers[id]
	if mp == nil {
		return
	}
	was := mp.small
	mp.small = ageNs < briefNs && (errors.Is(err, syscall.ETIMEDOUT) || errors.Is(err, syscall.ECONNRESET)) // of the side that has sent, and of the other
	mp.timedOut = time.Time{}
	if mp.small && !was && errors.Is(err, syscall.ETIMEDOUT) {
		mp.timedOut = time.Now()
	}
}

// suspectMTU warns if a peer is reachable right after a new connection to it has timed out. A peer
// that has died resets the connection, or stays away for longer. The caller holds m.mu.
func (m *Mesh) suspectMTU(id raid.NodeID) {
	if mp := m.peers[id]; mp != nil && time.Since(mp.timedOut) < userTimeout {
		mp.timedOut = time.Time{}
		m.opt.Log.Warn("large packets to a peer may be lost; using small packets", "peer", id, "addr", mp.addr,
			"hint", "check that all cluster interfaces and switches have the same MTU")
	}
}

// count changes the number of live connections of a peer. The caller holds m.mu.
func (m *Mesh) count(id raid.NodeID, by int) {
	if mp := m.peers[id]; mp != nil {
		mp.live += by
		mp.refusal = Reason{}
		mp.signal()
	}
}

// Close ends all connections and waits for their goroutines.
func (m *Mesh) Close() {
	m.mu.Lock()
	m.cancel()
	conns := make([]*Conn, 0, len(m.conns))
	for c := range m.conns {
		conns = append(conns, c)
	}
	m.mu.Unlock()
	_ = m.opt.Listener.Close() // it accepts nothing more either way
	for _, c := range conns {
		c.Kill()
		c.consumed(inboxBytesMax << 8) // the core is gone: lets a waiting reader end
	}
	m.wg.Wait()
}

// Replaces decides when a connection comes up while there is one already: the newer one counts, unless the two have crossed;
// then both sides keep the one that the node with the larger id made.
func (p *Conn) Replaces(old *Conn) bool {
	crossed := p.By != old.By && p.since-old.since < crossedWithin
	return !crossed || p.By > old.By
}
