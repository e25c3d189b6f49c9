package mesh

import (
	"context"
	"errors"
	"slices"
	"time"

	"clade/cluster/core/wire"
	"clade/membership"
)

// Lineage is what two nodes of one cluster exchange if they cannot connect as peers: one of them
// may predate the other's join, or belong to another history. It contains no secret.
type Lineage struct {
	Ledger  membership.KeyLedger `json:"ledger"`
	History wire.History         `json:"history"`
	Members []Peer               `json:"members"`
	Keys    []membership.KeyOf   `json:"keys"`
}

// Lineages is the node's side of the exchange. Any goroutine may call it.
type Lineages interface {
	// Lineage returns this node's lineage, or nil if the node is stopping.
	Lineage(context.Context) *Lineage
	// Meet takes the lineage of a key's owner, if a member has vouched for the key.
	Meet(context.Context, membership.PublicKey, *Lineage) bool
	// Obsolete says that the named node runs from a directory that predates its replacement, or a
	// recovery of the cluster.
	Obsolete(name string)
}

const lineageEvery = time.Second

// exchangeLineage follows an attempt to connect that has failed with cause. It returns the refusal
// of an unknown node that turns out to belong to the cluster, and otherwise cause.
func (m *Mesh) exchangeLineage(ctx context.Context, p *member, addr string, cause error) error {
	_, refused := errors.AsType[*RefusedError](cause)
	unknown := errors.Is(cause, errUnknownKey)
	if m.opt.Lineages == nil || (!refused && !unknown) || time.Since(p.exchanged) < lineageEvery {
		return cause
	}
	p.exchanged = time.Now()
	h := Hello{Hello: m.hello(ForLineage)}
	caller := Caller{Transport: m.opt.Transport, Key: m.opt.Keys.Own()}
	if refused { // it is a member, which may not know this node's address
		h.Lineage = m.opt.Lineages.Lineage(ctx)
		caller.Want = m.opt.Keys.Caller(m.opt.Transport, p.id).Want
	}
	c, err := caller.reach(ctx, addr, true, h)
	if err != nil {
		return cause
	}
	_ = c.Close() // the exchange is complete
	w := &c.welcome
	vouched := w.Lineage != nil && m.opt.Lineages.Meet(ctx, c.session.Peer, w.Lineage)
	if vouched && unknown && w.Reason.What != "" {
		return &RefusedError{Reason: w.Reason, Duplicate: w.Reason == Superseded}
	}
	return cause
}

// answerLineage answers only past, present and vouched members. The answer also says why the caller
// cannot be a peer.
func (m *Mesh) answerLineage(ctx context.Context, h *Hello, w *Welcome) error {
	vouched := h.Lineage != nil && m.opt.Lineages.Meet(ctx, h.From, h.Lineage)
	own := m.opt.Lineages.Lineage(ctx)
	if own == nil || (!vouched && own.Ledger.Index(h.From) < 0) {
		return errors.New("no member has had this key")
	}
	w.Lineage = own
	w.Reason, _ = errors.AsType[Reason](m.judgeMember(h))
	if w.Reason == Superseded {
		m.opt.Lineages.Obsolete(h.Name)
	}
	return nil
}

// recoveredFrom reports whether this cluster had the given id before a recovery.
func (m *Mesh) recoveredFrom(cluster membership.UUID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return cluster != m.opt.Self.Cluster && slices.Contains(m.ancestors, cluster)
}

// refusePredecessor answers a node from before a recovery. It must not stop that node, because the
// recovery may have been a drill.
func (m *Mesh) refusePredecessor(name string) Reason {
	why := Reason{What: "the cluster was recovered after this data directory was written (clade recover)",
		Next: "unless that was a drill, this node has outdated data, and must join again", Former: true}
	if why.Rejoin = m.nodeNamed(name) != 0; !why.Rejoin {
		why.Next += ". For that, stop it, move its data directory away, then run: clade join, clade disk attach"
	} else if m.opt.Lineages != nil {
		m.opt.Lineages.Obsolete(name)
	}
	return why
}

// Adopt replaces the members with those of a newer lineage, until the next SetPeers and Follow.
func (m *Mesh) Adopt(l *Lineage) {
	m.opt.Keys.members.Store(&l.Keys)
	m.SetPeers(l.Members)
	m.cutOff()
}
