package daemon

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"clade/cluster/core/report"
	"clade/cluster/daemon/inbox"
	"clade/cluster/local/clock"
	"clade/cluster/mesh"
	"clade/cluster/refusal"
	"clade/membership"
)

// lineages implements mesh.Lineages.
type lineages struct{ r *Runtime }

func (x lineages) Lineage(ctx context.Context) *mesh.Lineage {
	l, _ := inbox.Ask(ctx, &x.r.inbox, func() *mesh.Lineage {
		s := x.r.node.State()
		return &mesh.Lineage{Ledger: s.Credentials.Ledger, History: *x.r.node.History(), Members: members(s),
			Keys: s.Keys()}
	})
	return l
}

func (x lineages) Meet(ctx context.Context, key membership.PublicKey, l *mesh.Lineage) bool {
	s, err := inbox.Ask(ctx, &x.r.inbox, func() *membership.State { return x.r.node.State().Clone() })
	if err != nil || !s.Vouched(key, l.Ledger) { // too slow for the core's goroutine
		return false
	}
	return x.r.inbox.Do(ctx, func() { x.r.peers.meet(l) }) == nil
}

func (x lineages) Obsolete(name string) {
	x.r.inbox.Put(func() { x.r.peers.obsolete[name] = time.Now() })
}

// meet takes the lineage of a vouched node. If this node is merely old, it connects to the present
// members, whose leader then updates its log.
func (p *peers) meet(l *mesh.Lineage) {
	p.node.MeetHistory(clock.NearBootNs(), &l.History)
	index := l.History.Own.History.Last.Index
	isMember := slices.ContainsFunc(l.Members, func(m mesh.Peer) bool { return m.Node == p.self })
	if p.node.Divergence() == nil && isMember && index > max(p.node.State().Applied, p.adopted) {
		p.adopted = index
		p.members.Store(&l.Members)
		p.mesh.Adopt(l)
	}
}

// obsoleteNotices reports nodes with obsolete directories that have tried to connect recently.
func (p *peers) obsoleteNotices() (out []report.Problem) {
	maps.DeleteFunc(p.obsolete, func(_ string, at time.Time) bool { return time.Since(at) > 10*time.Second })
	for _, name := range slices.Sorted(maps.Keys(p.obsolete)) {
		out = append(out, report.Problem{Key: "obsolete-" + name, Do: "follow the advice in its status or log",
			What: fmt.Sprintf("%s runs from a data directory that is older than the node's replacement or "+
				"the cluster's recovery, probably after a restore, and is refused", name)})
	}
	return out
}

// signLedger vouches for new keys in the ledger. The core's goroutine calls it periodically.
func (r *Runtime) signLedger() {
	ledger, key := r.node.State().Credentials.Ledger, r.keys.Own()
	if i := ledger.Index(key.Public); i >= 0 && ledger[i].Signed < len(ledger) {
		r.node.SignLedger(membership.LedgerKey{Public: key.Public, Signed: len(ledger),
			Signature: key.Sign(ledger.Statement())})
	}
}

// replaceAdvice returns the commands with which this machine rejoins without its data directory.
func (r *Runtime) replaceAdvice() string {
	args := []any{"join", "TOKEN", "--replace", "--dir", r.opt.Dir, "--node", r.id.Name}
	if r.cfg.Advertise != "" {
		args = append(args, "--advertise", r.cfg.Advertise)
	}
	for _, name := range r.cfg.SAN {
		args = append(args, "--san", name)
	}
	if r.id.Witness {
		args = append(args, "--witness")
	} else if len(r.cfg.SAN) == 0 {
		args = append(args, "--san", "none")
	}
	return fmt.Sprintf("get a TOKEN on another node with 'clade node invite', move %s away, then run: %s",
		r.opt.Dir, refusal.Command(args...))
}

// superseded returns the error of a node that has been replaced.
func (r *Runtime) superseded() error {
	next := "start that node instead; if it is lost too, " + r.replaceAdvice() + "\nThen start the node"
	return refusal.New(next, "%s", mesh.Superseded.What)
}
