package mesh

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"clade/membership"
	"clade/raid"
)

// requestTimeout is how long a member may work on a request. Formatting a disk can be slow.
const requestTimeout = 10 * time.Minute

// ErrNoRequests reports that members cannot send each other requests before an upgrade is finished.
var ErrNoRequests = errors.New("the cluster does not authenticate its nodes yet")

// Ask sends a request to a member over a connection of its own, and returns the reply. It is for
// slow, rare work, which must not hold up the messages on the member's usual connection. After any
// error but a RefusedError or ErrNoRequests, the outcome is unknown.
func (m *Mesh) Ask(ctx context.Context, to raid.NodeID, request json.RawMessage) (json.RawMessage, error) {
	addr := ""
	m.mu.Lock()
	if p := m.peers[to]; p != nil {
		addr = p.addr
	}
	m.mu.Unlock()
	return m.ask(ctx, m.opt.Keys, Peer{Node: to, Addr: addr}, request)
}

// AskFormer is Ask for a node that may have left the cluster since its row was read.
func (m *Mesh) AskFormer(ctx context.Context, n *membership.Node, request json.RawMessage) (json.RawMessage, error) {
	keys := NewKeys(m.opt.Keys.Own(), nil, []membership.KeyOf{{Node: n.ID, Public: n.Public}})
	return m.ask(ctx, keys, Peer{Node: n.ID, Addr: n.Addr}, request)
}

func (m *Mesh) ask(ctx context.Context, keys *Keys, to Peer, request json.RawMessage) (json.RawMessage, error) {
	if keys == nil || !keys.Trusts() {
		return nil, ErrNoRequests
	}
	if to.Addr == "" {
		return nil, &RefusedError{Reason: refuse("", "node %d is not a member", to.Node)}
	}
	h := Hello{Hello: NewHello(ForRequest, m.opt.Self), To: to.Node, Request: request}
	w, err := keys.Caller(m.opt.Transport, to.Node).Call(ctx, to.Addr, h)
	return w.Reply, err
}

// answer executes the request of a hello that judge has accepted. Without keys, judge cannot tell a
// member from a stranger.
func (m *Mesh) answer(h *Hello) (json.RawMessage, error) {
	if m.opt.Keys == nil || !m.opt.Keys.Trusts() || m.opt.Request == nil {
		return nil, ErrNoRequests
	}
	ctx, cancel := context.WithTimeout(m.ctx, requestTimeout)
	defer cancel()
	return m.opt.Request(ctx, h.Request)
}
