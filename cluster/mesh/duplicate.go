package mesh

import (
	"cmp"
	"net"
	"os"
	"time"

	"clade/aoe/link"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// If a data directory is copied, a second process can run as the same node: it has the node's key, its votes and its log. So each process sends a
// random run id in its hello, by which peers tell the two apart. They keep the process to which they have a working connection, and refuse the other
// one, which then ends.
const (
	// duplicateDrains is how long a peer waits for its current connection to close when another
	// process connects as the same node: a process that has died leaves its connection behind for a
	// moment, with the last messages that it sent.
	duplicateDrains = 150 * time.Millisecond
	// duplicateSpeaks is how long the peer then waits for a new message. A running process sends
	// one every 50 ms, unless its machine is very busy.
	duplicateSpeaks = time.Second
	// duplicateEnds is how long a process is refused as a second one before it ends.
	duplicateEnds  = 2 * time.Second
	duplicateShown = int64(time.Minute) // in status, after the last attempt
)

// newNs is how long after its start a process can be replaced by one with a newer log.
const newNs = int64(10 * time.Minute)

// past is how far the log of a process went when it started, and how far that of the cluster went then.
type past struct{ logEnd, met uint64 }

// newConn returns a connection that remembers the past of the peer's process. It also notes how far the cluster's log went when this process started.
func (m *Mesh) newConn(id, by raid.NodeID, c net.Conn, h *wire.Hello) (*Conn, error) {
	p, err := newConn(id, by, c, h, m.opt.Direct)
	if err == nil {
		p.past = past{h.LogEnd, cmp.Or(h.Met, m.applied.Load())}
		m.met.CompareAndSwap(0, h.Applied)
	}
	return p, err
}

// continues reports whether the process that sends h is the real node, and the connected one a copy that was started while the node was away. The
// copy lacked entries of Raft's log when it started. If the other process has some of these entries, it must be the node. This works only if the copy
// was old, and only within newNs of its start: after that, an operator may have replaced the node by the copy on purpose.
func (h *Hello) continues(old *Conn) bool {
	return link.BoottimeNs()-old.since < newNs && old.past.logEnd != 0 && old.past.logEnd < h.LogEnd && h.LogEnd <= old.past.met
}

// place is where a process runs, for people.
func place(host, addr string) string {
	if host == "" {
		return addr
	}
	return host + " (" + addr + ")"
}

// hostName returns what this machine calls itself; empty: it does not say.
func hostName() string {
	name, err := os.Hostname()
	if err != nil {
		return ""
	}
	return name
}

// alone returns an error if another process is already running as the node that sends h.
func (m *Mesh) alone(h *Hello, from string) error {
	old := m.living(h)
	if old == nil {
		return nil
	}
	if old.endsWithin(duplicateDrains) || !old.speaksWithin(duplicateSpeaks) {
		return nil
	}
	if h.continues(old) {
		m.opt.Log.Error("a copy of a node's data directory was used while the node was away; the node has returned, and the copy is cut off",
			"peer", h.Node, "copy", place(old.host, old.Remote), "node", place(h.Host, from))
		old.Kill()
		<-old.done
		return nil
	}
	err := refuse("stop the wrong one of the two, and make that machine a node of its own with a new directory "+
		"(clade join); if the right one has ended, start it again: systemctl start clade",
		"node %q runs on %s already, and a second process on %s has the same identity: its data directory is a copy",
		h.Name, place(old.host, old.Remote), place(h.Host, from))
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.duplicates == nil {
		m.duplicates = map[raid.NodeID]duplicate{}
	}
	if link.BoottimeNs()-m.duplicates[h.Node].atNs > duplicateShown {
		m.opt.Log.Error("two processes run as the same node", "peer", h.Node, "err", err)
	}
	m.duplicates[h.Node] = duplicate{link.BoottimeNs(), err}
	return err
}

// duplicate is a second process that was refused.
type duplicate struct {
	atNs int64
	err  Reason
}

// living returns a connection to another process of the node that sends h, or nil. A process with another key is not a copy. Connections without keys
// do not count: before the cluster uses keys, any machine could claim to be a node, and the real node must be able to replace its connection.
func (m *Mesh) living(h *Hello) *Conn {
	m.mu.Lock()
	defer m.mu.Unlock()
	for c := range m.conns {
		if c.ID == h.Node && c.run != "" && h.Run != "" && c.run != h.Run && c.Key == h.From && h.From != (membership.PublicKey{}) {
			return c
		}
	}
	return nil
}

// speaksWithin reports whether a message arrives within d, before the connection ends. It waits in many short pieces: if this process itself is
// paused, that must not count as silence of the peer.
func (p *Conn) speaksWithin(d time.Duration) bool {
	const pieces = 100
	heard := p.rxMsgs.Load()
	for range pieces {
		if p.endsWithin(d / pieces) {
			return false
		}
		if p.rxMsgs.Load() != heard {
			return true
		}
	}
	return false
}

// endsWithin reports whether the connection ends within d.
func (p *Conn) endsWithin(d time.Duration) bool {
	select {
	case <-p.done:
		return true
	case <-time.After(d):
		return false
	}
}

// Duplicates returns the nodes of which a second process was refused lately, and why.
func (m *Mesh) Duplicates() map[raid.NodeID]Reason {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := map[raid.NodeID]Reason{}
	for id, t := range m.duplicates {
		if link.BoottimeNs()-t.atNs < duplicateShown {
			out[id] = t.err
		}
	}
	return out
}

// Copied says that peers have taken this process for a copy of a node that runs elsewhere, for so long that it must end.
type Copied struct {
	Why Reason // as a peer says
	// Connected: this process has connections to other peers. So it may be the real node, and a copy keeps it from one peer.
	Connected bool
}

// refusedAsDuplicate notes that a peer takes this process for a copy of the node. If that persists,
// the process exits.
func (m *Mesh) refusedAsDuplicate(err *RefusedError) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := link.BoottimeNs()
	if now-m.duplicateLast > int64(duplicateEnds) {
		m.duplicateSince = now
	}
	m.duplicateLast = now
	if now-m.duplicateSince >= int64(duplicateEnds) {
		m.opt.Put(Copied{err.Reason, len(m.conns) > 0})
	}
}
