package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cluster/remote/transport"
	"clade/membership"
	"clade/raid/rule"
)

const (
	pollEvery = replication.PollMs * time.Millisecond
	// contactLost is the silence after which a peer counts as unreachable. It covers an election.
	contactLost = 4 * pollEvery
	// pairingAfter is how long a session leaves an unredeemed invitation to the operator's command.
	pairingAfter = 30 * time.Second

	transfersMax     = 4 // from one peer
	fullTransfersMax = 2 // of these, so that first transfers do not hold up the other links
)

// session is the leader's dealings with one peer.
type session struct {
	s      *Service
	id     membership.UUID
	ctx    context.Context
	cancel context.CancelFunc
	work   sync.WaitGroup
	again  chan struct{} // asks for a poll now
	dialer transport.Dialer
	recent atomic.Pointer[membership.State] // the last result of state

	slots, fullSlots *semaphore.Weighted
	in, out          pacer

	mu        sync.Mutex
	began     time.Time
	heard     time.Time // the last poll in either direction
	polled    time.Time // the last one that this side has made
	pollErr   error
	farErr    string   // why the peer's polls fail
	addresses []string // that the peer has named last
	links     map[membership.UUID]*linkState
	declined  map[membership.UUID]error // offers for which no replica could be created
}

// linkState is what a session knows about a link. It is guarded by session.mu.
type linkState struct {
	far    linkInfo
	farAt  time.Time
	mine   replication.View
	mineAt time.Time

	viewErr, observeErr error     // of the last requests to the owner
	hungAt              time.Time // when one has last used up its time

	pulling, sending *job
	pullErr          error
	retryAt          time.Time
	backoff          time.Duration
	finished         replication.Pull // the last transfer that has ended well
	usedBytes        uint64           // by the volume, when that was last known
	brokeOffAt       time.Time        // when a transfer that had written data last ended early
}

func newSession(ctx context.Context, s *Service, id membership.UUID) *session {
	p := &session{s: s, id: id, again: make(chan struct{}, 1), began: time.Now(),
		links: map[membership.UUID]*linkState{},
		slots: semaphore.NewWeighted(transfersMax), fullSlots: semaphore.NewWeighted(fullTransfersMax)}
	p.ctx, p.cancel = context.WithCancel(ctx)
	return p
}

// with calls change with what is known about a link.
func (p *session) with(id membership.UUID, change func(*linkState)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.links[id] == nil {
		p.links[id] = &linkState{}
	}
	change(p.links[id])
}

func (p *session) run() {
	defer p.work.Wait()
	ticker := time.NewTicker(cmp.Or(p.s.opt.pollEvery, pollEvery))
	defer ticker.Stop()
	for {
		p.round()
		select {
		case <-ticker.C:
		case <-p.again:
		case <-p.ctx.Done():
			return
		}
	}
}

func (p *session) pollAgain() {
	select {
	case p.again <- struct{}{}:
	default:
	}
}

// round polls the peer once, and acts on its reply.
func (p *session) round() {
	st, peer, err := p.state()
	if err != nil {
		return
	}
	p.forget(&st.Replication)
	if peer.Pairing() {
		if time.Since(p.began) > pairingAfter {
			_, err = p.s.redeem(p.ctx, peer)
			p.notePoll(peer, err)
		} else {
			time.AfterFunc(lookEvery/2, p.pollAgain)
		}
		return
	}
	defer p.followAddresses(peer)
	if len(peer.Addresses) == 0 { // its first poll names them
		return
	}
	mine := p.describe(st, func(ctx context.Context, row *membership.Link) (replication.View, error) {
		reply, err := p.s.owner(ctx, row.Vol)(replication.Request{Op: replication.OpView})
		return reply.View, err
	})
	theirs, err := ask(p.ctx, &p.dialer, peer, mine)
	if p.notePoll(peer, err); err == nil {
		p.hear(st, theirs)
		p.eachLink(st, func(ctx context.Context, row *membership.Link) {
			if sent := mine.link(row.ID); sent.View != nil {
				p.observe(ctx, st, row, sent.View.Gen, theirs)
			}
		})
		p.reconcile(st, theirs)
	}
}

// state returns the replicated state and the peer's row, or why the session has to end.
func (p *session) state() (*membership.State, *membership.Peer, error) {
	st, err := p.s.node.State(p.ctx)
	if err != nil {
		return nil, nil, err
	}
	peer := st.Replication.Peer(p.id)
	if err := mayTalk(peer); err != nil {
		return nil, nil, err
	}
	p.recent.Store(st)
	return st, peer, nil
}

// ask polls a peer.
func ask(ctx context.Context, d *transport.Dialer, peer *membership.Peer, mine *poll) (*poll, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*stepTimeout)
	defer cancel()
	conn, err := d.Dial(ctx, target(peer))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	out, err := exchange(conn, &request{Poll: mine})
	if err != nil && ctx.Err() != nil {
		err = errors.New("it did not answer in time")
	}
	return out.Poll, err
}

func (p *session) notePoll(peer *membership.Peer, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.ctx.Err() != nil:
		return
	case err != nil && p.pollErr == nil:
		p.s.opt.Log.Warn("cannot poll a replication peer", "peer", peer.Name, "err", err)
	case err == nil && p.pollErr != nil:
		p.s.opt.Log.Info("a replication peer answers again", "peer", peer.Name)
	}
	if p.pollErr = err; err == nil {
		p.polled = time.Now()
	}
}

// running reports whether a row is a link with this peer that has a volume, and is not being ended.
// A peer can reach nothing else.
func (p *session) running(st *membership.State, row *membership.Link) bool {
	return row != nil && (row.Peer == p.id || rule.Off("PEER_OWN_LINKS")) && !row.Stopped && st.Volume(row.Vol) != nil
}

// eachLink calls do concurrently for the running links whose volumes are served, and waits for the
// calls. A volume that has just failed to answer gets less time, because all the others wait.
func (p *session) eachLink(st *membership.State, do func(context.Context, *membership.Link)) {
	const hungTimeout, hungFor = time.Second, 30 * time.Second
	var calls sync.WaitGroup
	for _, v := range p.s.status.Load().Volumes {
		row := st.Replication.Link(v.ID)
		if !p.running(st, row) || !row.Started || !v.Active || v.Health == "suspended" {
			continue
		}
		timeout := stepTimeout
		p.with(row.ID, func(l *linkState) {
			if time.Since(l.hungAt) < hungFor {
				timeout = hungTimeout
			}
		})
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(p.ctx, timeout)
			defer cancel()
			if do(ctx, row); ctx.Err() != nil && timeout == stepTimeout {
				p.with(row.ID, func(l *linkState) { l.hungAt = time.Now() })
			}
		})
	}
	calls.Wait()
}

func ownerError(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return errors.New("the volume's owner does not answer")
	}
	return err
}

// describe returns this side's part of a poll, with the views that view returns.
func (p *session) describe(st *membership.State,
	view func(context.Context, *membership.Link) (replication.View, error)) *poll {
	out := &poll{Addresses: addresses(st)}
	for i := range st.Replication.Links {
		if row := &st.Replication.Links[i]; p.running(st, row) {
			out.Links = append(out.Links, infoOf(st, row))
		} else if row.Peer == p.id {
			out.Links = append(out.Links, linkInfo{ID: replication.ID(row.ID), Ended: true})
		}
	}
	p.eachLink(st, func(ctx context.Context, row *membership.Link) {
		v, err := view(ctx, row)
		p.with(row.ID, func(l *linkState) {
			info := out.link(row.ID)
			if l.viewErr = ownerError(err); err == nil {
				info.View, l.mine, l.mineAt = &v, v, time.Now()
			}
			if err == nil && v.Role == replication.Standalone {
				l.viewErr = refusal.New(refusal.Command("replication", "stop", info.Volume),
					"the cluster metadata contains a link that the volume has left")
			}
			if l.pulling != nil {
				info.DoneBytes = l.pulling.doneBytes.Load()
			}
			info.setTrouble(l.pullErr)
		})
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, why := range p.declined {
		info := linkInfo{ID: replication.ID(id)}
		info.setTrouble(why)
		out.Links = append(out.Links, info)
	}
	if p.pollErr != nil && p.silent(p.polled) {
		out.Unreachable = p.pollErr.Error()
	}
	return out
}

func infoOf(st *membership.State, row *membership.Link) linkInfo {
	v := st.Volume(row.Vol)
	info := linkInfo{ID: replication.ID(row.ID), Volume: fmt.Sprintf("e%d.%d", st.Shelf, v.Slot),
		Layout: fmt.Sprintf("%d+%d", v.Data.Layout.K, v.Data.Layout.M)}
	if !row.Replica {
		info.Offer = &offer{Name: v.Name, IntervalSeconds: row.IntervalSeconds, AlertSeconds: row.AlertSeconds,
			Keep: replication.Retention(row.Retention)}
	}
	return info
}

func (l *linkInfo) setTrouble(err error) {
	if err != nil {
		_, next := explain(err)
		l.Trouble, l.Lasting = transport.Printable(err.Error()), next != ""
	}
}

// explain splits an error into its cause and what an operator has to do, if anything.
func explain(err error) (cause, next string) {
	var refused *refusal.Error
	switch {
	case errors.As(err, &refused) && refused.Next != "":
		return refused.What, refused.Next
	case refusal.CodeOf(err) == refusal.NoRoom:
		return err.Error(), "see clade status"
	}
	return err.Error(), ""
}

// hear notes what the other side has said, and removes a view that a newer one has overtaken: polls
// run in both directions. If the old generation persists, that side has been restored.
func (l *linkState) hear(far *linkInfo) {
	if far.View != nil && l.far.View != nil && far.View.Gen < l.far.View.Gen && time.Since(l.farAt) < 2*stepTimeout {
		far.View = nil
		return
	}
	l.far, l.farAt = *far, time.Now()
}

// hear notes what the peer has said in a poll.
func (p *session) hear(st *membership.State, theirs *poll) {
	for _, row := range st.Replication.Links {
		if far := theirs.link(row.ID); far != nil && p.running(st, &row) {
			p.with(row.ID, func(l *linkState) { l.hear(far) })
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.heard, p.farErr, p.addresses = time.Now(), theirs.Unreachable, theirs.Addresses
}

// observe passes the other side's view to a volume's owner, and does what the owner asks for.
func (p *session) observe(ctx context.Context, st *membership.State, row *membership.Link, gen uint64, theirs *poll) {
	view, err := theirs.viewOf(row)
	if err != nil {
		return
	}
	q := observation(row)
	q.Op, q.Gen, q.Peer, q.OverCapacity = replication.OpObserve, gen, view, p.overCapacity(st, row)
	reply, err := p.s.owner(ctx, row.Vol)(q)
	if err == nil {
		p.steer(row, reply.Pull)
		if reply.GrowToBytes != 0 {
			err = p.s.propose(ctx, &membership.Grow{Vol: row.Vol, SizeBytes: reply.GrowToBytes})
		}
	}
	p.with(row.ID, func(l *linkState) { l.observeErr = ownerError(err) })
}

func observation(row *membership.Link) replication.Request {
	return replication.Request{Link: replication.ID(row.ID), Nonce: newNonce(), IntervalMs: row.IntervalSeconds * 1000}
}

// answer executes a peer's request.
func (p *session) answer(ctx context.Context, c *transport.Conn, q *request) (reply, error) {
	if q.Pull != nil {
		return reply{}, p.send(ctx, c, q.Pull)
	}
	st, _, err := p.state()
	if err == nil {
		err = q.Poll.sanitize()
	}
	if err != nil {
		return reply{}, err
	}
	p.hear(st, q.Poll)
	return reply{Poll: p.describe(st, func(ctx context.Context, row *membership.Link) (replication.View, error) {
		local, far := p.s.owner(ctx, row.Vol), q.Poll.link(row.ID)
		if far != nil && far.View != nil {
			return replication.Answer(local, *far.View, observation(row))
		}
		next := replication.Request{Op: replication.OpView}
		if far != nil && far.Ended {
			next = observation(row)
			next.Op = replication.OpObserve
		}
		reply, err := local(next)
		return reply.View, err
	})}, nil
}

// followAddresses stores where the peer's nodes are now.
func (p *session) followAddresses(peer *membership.Peer) {
	p.mu.Lock()
	named := p.addresses
	p.mu.Unlock()
	if peer.Fixed || len(named) == 0 || slices.Equal(named, peer.Addresses) {
		return
	}
	_ = p.s.editPeer(p.ctx, p.id, func(row *membership.Peer) error { // the next round repeats it
		if !row.Fixed {
			row.Addresses = named
		}
		return nil
	})
}

// forget drops what is known about links that have ended.
func (p *session) forget(r *membership.Replication) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, l := range p.links {
		if row := r.LinkWithID(id); row == nil || row.Vol == 0 {
			l.pulling.stop()
			l.sending.stop()
			delete(p.links, id)
		}
	}
}

// silent reports whether too much time has passed since a contact.
func (p *session) silent(contact time.Time) bool {
	return time.Since(contact) > contactLost && time.Since(p.began) > contactLost
}

func (p *session) news() report.PeerNews {
	p.mu.Lock()
	defer p.mu.Unlock()
	news := report.PeerNews{ID: p.id, Connected: !p.silent(p.heard) && (!p.heard.IsZero() || p.pollErr == nil)}
	switch {
	case p.pollErr != nil && !news.Connected:
		news.Message = p.pollErr.Error()
	case p.pollErr != nil && p.silent(p.polled):
		news.Message = "it connects to this cluster, but this cluster cannot connect to it: " + p.pollErr.Error()
	case p.farErr != "":
		news.Message = "it cannot connect to this cluster: " + p.farErr
	}
	return news
}

func (p *session) linkNews(row *membership.Link) report.LinkNews {
	p.mu.Lock()
	defer p.mu.Unlock()
	news, l := report.LinkNews{ID: row.ID}, p.links[row.ID]
	if l == nil {
		return news
	}
	news.PeerVolume, news.PeerLayout, news.DoneBytes = l.far.Volume, l.far.Layout, l.far.DoneBytes
	if news.Role = l.mine.Role; !l.mineAt.IsZero() {
		news.LagMs = l.mine.LagMs + time.Since(l.mineAt).Milliseconds()
	}
	if l.far.View != nil {
		news.PeerPoints = l.far.View.Points
	}
	// Points move only over connections that the replica makes.
	news.OneWay = l.mine.Role == replication.Replica && p.silent(p.polled) ||
		l.mine.Role == replication.Primary && p.farErr != ""
	if l.pulling != nil {
		news.DoneBytes, news.BytesPerSecond = l.pulling.doneBytes.Load(), l.pulling.rate()
	} else if l.sending != nil {
		news.BytesPerSecond = l.sending.rate()
	}
	if err := cmp.Or(l.pullErr, l.viewErr, l.observeErr); err != nil {
		news.Message, news.Next = explain(err)
	} else if l.far.Trouble != "" {
		if news.Message = "the peer reports: " + l.far.Trouble; l.far.Lasting {
			news.Next = "correct that in the other cluster; replication then continues automatically"
		}
	}
	return news
}
