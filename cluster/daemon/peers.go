package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.etcd.io/raft/v3/raftpb"

	"clade/cluster/core"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/daemon/san"
	"clade/cluster/local/clock"
	"clade/cluster/mesh"
	"clade/membership"
	"clade/raid"
)

// peers is the core's side of the connections to other nodes, which package mesh makes: which one is current, and what is read and written there. The
// core's goroutine owns it, but for members.
type peers struct {
	self  raid.NodeID
	mesh  *mesh.Mesh
	node  peerNode
	san   *san.SAN // its poller watches the connections that the core reads itself
	log   *slog.Logger
	beats *prometheus.HistogramVec // time between heartbeats, by peer

	conns    map[raid.NodeID]*mesh.Conn // current connection of each peer
	direct   []*mesh.Conn               // connections that the core reads itself
	flushes  []*mesh.Conn               // connections with new messages to send
	links    mesh.Links
	turnover map[raid.NodeID]*turnover
	heard    func(mesh.Frames) // frames
	applied  uint64            // index at which the members were last read
	members  atomic.Pointer[[]mesh.Peer]

	offloading bool // see package offload

	adopted  uint64               // the members are those of this index, if it is not applied yet: see meet
	obsolete map[string]time.Time // when obsolete nodes last tried to connect, by name
}

// peerNode is what peers needs of core.Node.
type peerNode interface {
	PeerUp(nowNs int64, id raid.NodeID)
	Peer(nowNs int64, from raid.NodeID, m *wire.PeerMessage)
	PeerDown(nowNs int64, id raid.NodeID, reset bool)
	MeetHistory(nowNs int64, h *wire.History)
	Divergence() *membership.Divergence
	State() *membership.State
}

func newPeers(r *Runtime) *peers {
	p := &peers{mesh: r.mesh, node: r.node, san: r.san, log: r.log, beats: r.stats.beatSecs, conns: map[raid.NodeID]*mesh.Conn{}, turnover: map[raid.NodeID]*turnover{}}
	p.self = r.id.Node
	p.heard = p.frames
	p.obsolete = map[string]time.Time{}
	return p
}

// send sends messages, or wakes the writers of their connections: then it returns true.
func (p *peers) send(out []core.PeerOut) (woke bool) {
	for i := range out {
		c := p.conns[out[i].To]
		if c == nil || (out[i].Msg.Request != nil && p.outdated(c)) {
			continue
		}
		if !c.Add(out[i].Msg) {
			c.Kill() // a message could not be queued: break the connection, and PeerDown follows
		} else if !slices.Contains(p.flushes, c) {
			p.flushes = append(p.flushes, c)
		}
	}
	replyBudget := mesh.TurnReplyBytes
	for _, c := range p.flushes {
		if p.offloading {
			c.WakeWriter()
			woke = true
		} else if !c.Flush(&replyBudget) {
			woke = true
		}
	}
	clear(p.flushes)
	p.flushes = p.flushes[:0]
	return woke
}

// offload starts or stops leaving all reading and sending to the connections' goroutines.
func (p *peers) offload(on bool) {
	p.offloading = on
	if on {
		return // read lends each connection when it next has data
	}
	for _, c := range p.direct {
		c.Recall()
	}
}

// watch registers a connection that the core reads itself.
func (p *peers) watch(c *mesh.Conn) {
	if s := c.Source(); s != nil {
		p.san.Poller().Watch(s)
		p.direct = append(p.direct, c)
	}
}

// drop undoes watch and closes the descriptor. It is called once for each connection.
func (p *peers) drop(c *mesh.Conn) {
	s := c.Source()
	if s == nil {
		return
	}
	p.san.Poller().Unwatch(s)
	p.direct = slices.DeleteFunc(p.direct, func(x *mesh.Conn) bool { return x == c })
	c.Drop()
}

// read reads the connections that the poller has reported, and returns whether it woke a goroutine.
func (p *peers) read() (woke bool) {
	for _, c := range p.direct {
		if s := c.Source(); s.Readable && !c.Over() {
			s.Readable = false
			if c.Read(p.heard) != nil {
				p.san.Poller().Unwatch(s) // a broken connection stays readable for ever
			} else if p.offloading {
				p.san.Poller().Unwatch(s)
				c.Lend()
				woke = true
			}
		}
	}
	return woke
}

// outdated reports whether a peer was reverted to a release from before the finished upgrade. It
// may have another history, and cannot say so.
func (p *peers) outdated(c *mesh.Conn) bool {
	return !c.ComparesHistories() && p.node.State().Has(membership.CapHistories)
}

// frames passes a connection's messages to the node.
func (p *peers) frames(x mesh.Frames) {
	if p.conns[x.Conn.ID] != x.Conn {
		return // the node has already heard PeerDown
	}
	now := clock.NearBootNs()
	outdated := p.outdated(x.Conn)
	for _, m := range x.Msgs {
		if outdated && (m.Request != nil || m.Raft.GetType() == raftpb.MsgApp) {
			continue
		}
		if m.Heartbeat != nil && m.Relay == nil {
			p.turnover[x.Conn.ID].beat(now)
		}
		p.node.Peer(now, x.Conn.ID, m)
	}
}

// up makes a connection the current one of its peer, unless a better one exists.
func (p *peers) up(now int64, c *mesh.Conn) {
	t := p.turnover[c.ID]
	if t == nil {
		t = &turnover{}
		p.turnover[c.ID] = t
	}
	tell := t.up(p.log, now, c)
	if old := p.conns[c.ID]; old != nil {
		if !c.Replaces(old) {
			c.Kill()
			return
		}
		old.Kill()
		p.node.PeerDown(now, c.ID, false)
	}
	p.conns[c.ID] = c
	p.watch(c)
	t.beatNs, t.gaps = 0, p.beats.WithLabelValues(strconv.FormatUint(uint64(c.ID), 10))
	if d := c.ClockDiff; tell && (d > time.Second || d < -time.Second) {
		p.log.Warn("wall clocks of this node and a peer differ",
			"hint", "synchronize both with NTP", "peer", c.ID, "by", d.Round(time.Millisecond))
	}
	if tell {
		p.log.Info("connected to a peer", "peer", c.ID, "addr", c.Remote)
	}
	p.node.PeerUp(now, c.ID)
}

// cut breaks the connection to a peer.
func (p *peers) cut(id raid.NodeID) {
	if c := p.conns[id]; c != nil {
		c.Kill()
	}
}

func (p *peers) down(now int64, x mesh.Down) {
	p.drop(x.Conn)
	if p.conns[x.Conn.ID] != x.Conn {
		return // it was replaced, or never current
	}
	delete(p.conns, x.Conn.ID)
	reset := errors.Is(x.Err, io.EOF) || errors.Is(x.Err, syscall.ECONNRESET) || errors.Is(x.Err, syscall.EPIPE)
	if p.turnover[x.Conn.ID].told() {
		p.log.Warn("the connection to a peer broke", "peer", x.Conn.ID, "err", x.Err)
	}
	p.node.PeerDown(now, x.Conn.ID, reset)
}

// follow tells the mesh and the guardian's list of peers of the applied state, and returns whether that has changed.
func (p *peers) follow(s *membership.State) bool {
	if s.Applied == p.applied || !s.Initialised() {
		return false
	}
	p.applied = s.Applied
	if s.NextNode <= p.self { // it replays the log from before its join, whose members may all be gone
		return true
	}
	if s.Applied < p.adopted {
		return true
	}
	all := members(s)
	if old := p.members.Load(); old == nil || !slices.Equal(*old, all) {
		p.members.Store(&all)
		p.mesh.SetPeers(all)
	}
	p.mesh.Follow(s)
	return true
}

// members omits replaced nodes, which have no address.
func members(s *membership.State) (all []mesh.Peer) {
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Successor == 0 {
			all = append(all, mesh.Peer{Node: n.ID, Addr: n.Addr})
		}
	}
	return all
}

// problems reports nodes that refuse this one's connections.
func (p *peers) problems(replaceAdvice string) (out []report.Problem) {
	halted := p.node.Divergence() != nil
	for why, id := range p.mesh.Refusals() {
		const needless = "if the other nodes still serve, and you do not need this machine's data, they need no " +
			"recovery: "
		switch {
		case !halted:
		case why == mesh.Superseded:
			why.Next = needless + "stop this node, " + replaceAdvice
		case why.Former:
			why.Next = needless + why.Next
		default: // the advice assumes a single history
			continue
		}
		if why.Rejoin {
			why.Next += ". For that, stop it, " + replaceAdvice
		}
		out = append(out, report.Problem{Key: fmt.Sprintf("refused-by-%d", id),
			What: fmt.Sprintf("node %d refuses this node: %s", id, why.What), Do: adviceOn(why), Urgent: true})
	}
	for id, why := range p.mesh.Duplicates() {
		out = append(out, report.Problem{Key: fmt.Sprintf("twin-%d", id), What: why.What, Do: why.Next, Urgent: true})
	}
	slices.SortFunc(out, func(a, b report.Problem) int { return cmp.Compare(a.Key, b.Key) })
	return out
}

const (
	turnoverNs = int64(time.Minute)
	// turnoverLines is how many connections to one peer are logged in a minute.
	turnoverLines = 8
	// turnoverSwaps is how often a peer must change its address to be taken for two machines: a node that moves does so once.
	turnoverSwaps = 3
)

// turnover counts the connections to one peer. If they keep breaking, the log says so once a minute, with the reason, instead of listing each.
type turnover struct {
	sinceNs int64  // when the minute began
	ups     int    // connections in it
	swaps   int    // how often the peer connected from another host than before
	host    string // host of its last connection

	beatNs int64               // the last heartbeat on the present connection; 0: none yet
	gaps   prometheus.Observer // between heartbeats
}

// beat notes a heartbeat.
func (t *turnover) beat(nowNs int64) {
	if t.beatNs != 0 {
		t.gaps.Observe(float64(nowNs-t.beatNs) / 1e9)
	}
	t.beatNs = nowNs
}

// up notes a connection and returns whether to log it.
func (t *turnover) up(log *slog.Logger, nowNs int64, c *mesh.Conn) bool {
	if nowNs-t.sinceNs >= turnoverNs {
		t.sinceNs, t.ups, t.swaps = nowNs, 0, 0
	}
	t.ups++
	if host, _, err := net.SplitHostPort(c.Remote); err == nil && c.By == c.ID {
		last := t.host
		t.host = host
		if last != "" && last != host {
			if t.swaps++; t.swaps == turnoverSwaps {
				log.Warn("two machines connect in turn as the same node: was a data directory copied? Stop one of them",
					"peer", c.ID, "addr", last, "other", host)
			}
		}
	}
	if t.ups == turnoverLines+1 && t.swaps < turnoverSwaps {
		log.Warn("connections to another node keep breaking; see its log for the reason", "peer", c.ID, "addr", c.Remote)
	}
	return t.told()
}

// told reports whether the newest connection was logged.
func (t *turnover) told() bool { return t.ups <= turnoverLines }
