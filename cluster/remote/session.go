package remote

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"golang.org/x/time/rate"

	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/cluster/remote/transport"
	"clade/membership"
	"clade/raid"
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
	viewed chan struct{} // tells tendGroups of new views
	dialer transport.Dialer
	recent atomic.Pointer[membership.State] // the last result of state

	slots, fullSlots *semaphore.Weighted
	in, out          rate.Limiter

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
	newest replication.Newest
	mine   replication.View
	mineAt time.Time

	viewErr, observeErr error     // of the last requests to the owner
	hungAt              time.Time // when one has last used up its time
	alone               bool      // see exchangeAlone
	lateAt              time.Time // see answersLate
	farViewAt           time.Time // when the peer has last sent a view

	pulling, sending *job
	pullErr          error
	retryAt          time.Time
	backoff          time.Duration
	finished         replication.Pull // the last transfer that has ended well
	usedBytes        uint64           // by the volume, when that was last known
	brokeOffAt       time.Time        // when a transfer that had written data last ended early
	lost             []wire.Span      // what the last point that could not be sent has lost
	misfit           misfit
	group            groupState
	regroupErr       error // why the replica cannot follow its primary's group

	checking bool             // the replica is being read after a scrub
	checked  raid.ScrubStatus // the findings for which that was last done
}

func newSession(ctx context.Context, s *Service, id membership.UUID) *session {
	p := &session{s: s, id: id, again: make(chan struct{}, 1), began: time.Now(),
		viewed: make(chan struct{}, 1), links: map[membership.UUID]*linkState{},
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
	p.work.Go(p.tendGroups)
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

func (p *session) pollAgain() { signal(p.again) }

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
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
	p.checkScrubbed(st)
	defer signal(p.viewed)
	if theirs := p.exchangeAll(st, peer); theirs != nil {
		p.reconcile(st, theirs)
	}
}

// state returns the replicated state and the peer's row, or why the session has to end.
func (p *session) state() (*membership.State, *membership.Peer, error) {
	st, err := p.s.local.State(p.ctx)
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
	out, err := call(ctx, d, peer, &request{Poll: mine})
	return out.Poll, err
}

// call sends a peer a request that has no stream.
func call(ctx context.Context, d *transport.Dialer, peer *membership.Peer, q *request) (reply, error) {
	conn, err := d.Dial(ctx, target(peer))
	if err != nil {
		return reply{}, err
	}
	defer conn.Close()
	out, err := exchange(conn, q)
	if err != nil && ctx.Err() != nil {
		err = errors.New("it did not answer in time")
	}
	if err != nil {
		return out, reached{err}
	}
	return out, nil
}

// reached is the error of a request to a peer that has accepted the connection, so its site is up.
type reached struct{ error }

func (e reached) Unwrap() error { return e.error }

// peerIsUp reports whether a request has failed although the other cluster is running.
func peerIsUp(err error) bool {
	return errors.As(err, new(reached)) || errors.Is(err, transport.ErrBusy) || errors.Is(err, errNotReady)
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
	p.pollErr = err
	if err == nil {
		p.polled = time.Now()
	}
}

// running reports whether a row is a link with this peer that has a volume, and is not being ended.
// A peer can reach nothing else.
func (p *session) running(st *membership.State, row *membership.Link) bool {
	return row != nil && row.Peer == p.id && !row.Stopped && st.Volume(row.Vol) != nil
}

// followAddresses stores where the peer's nodes are now.
func (p *session) followAddresses(peer *membership.Peer) {
	p.mu.Lock()
	named := p.addresses
	p.mu.Unlock()
	if peer.Fixed || len(named) == 0 || slices.Equal(named, peer.Addresses) {
		return
	}
	_ = p.s.local.editPeer(p.ctx, p.id, func(row *membership.Peer) error { // the next round repeats it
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
	links := r.Index()
	for id, l := range p.links {
		if row := links.ByID[id]; row == nil || row.Vol == 0 {
			l.pulling.stop()
			l.sending.stop()
			delete(p.links, id)
		}
	}
}
