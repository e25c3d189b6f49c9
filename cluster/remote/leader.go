package remote

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	polling "clade/cluster/poll"
	"clade/membership"
	"clade/raid"
)

// leader is the work of a node while it is the Raft leader.
type leader struct {
	ctx    context.Context
	cancel context.CancelFunc
	work   sync.WaitGroup

	mu       sync.Mutex
	sessions map[membership.UUID]*session
	settling map[membership.UUID]bool  // links whose start or stop is being completed
	failures map[membership.UUID]error // of the last attempt at that
}

// lead starts and ends the leader's work as the state requires, and tells all nodes how it goes.
func (s *Service) lead(ctx context.Context, st *membership.State) {
	r := &st.Replication
	if len(r.Peers)+len(r.Links)+len(r.Invitations) == 0 {
		s.resign()
		return
	}
	status, err := s.local.statusOf(ctx)
	if err == nil && status.Leader == s.local.ID {
		status, err = s.local.statusOf(ctx, linkedVolumes(st)...)
	}
	if err != nil || status.Leader != s.local.ID {
		s.resign()
		return
	}
	s.status.Store(status)
	l := s.leader.Load()
	if l == nil {
		l = &leader{sessions: map[membership.UUID]*session{}, settling: map[membership.UUID]bool{},
			failures: map[membership.UUID]error{}}
		l.ctx, l.cancel = context.WithCancel(ctx)
		s.leader.Store(l)
	}
	l.follow(s, st)
	body, err := json.Marshal(l.news(r))
	if err == nil {
		_, _ = s.local.Admin(ctx, wire.AdminRequest{Kind: wire.KindReplicationNews, Body: body}) // status shows a gap
	}
}

func linkedVolumes(st *membership.State) (volumes []raid.VolumeID) {
	for _, row := range st.Replication.Links {
		volumes = append(volumes, row.Vol)
	}
	return volumes
}

func (s *Service) resign() {
	if l := s.leader.Swap(nil); l != nil {
		l.cancel()
		l.work.Wait()
	}
}

// follow keeps one session for each peer that may be talked to, and completes starts and stops.
// Those do not depend on the peer.
func (l *leader) follow(s *Service, st *membership.State) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := &st.Replication
	for id, p := range l.sessions {
		if mayTalk(r.Peer(id)) != nil {
			p.cancel()
			delete(l.sessions, id)
		}
	}
	for i := range r.Peers {
		if row := &r.Peers[i]; l.sessions[row.ID] == nil && mayTalk(row) == nil {
			p := newSession(l.ctx, s, row.ID)
			l.sessions[row.ID] = p
			l.work.Go(p.run)
		}
	}
	for _, row := range r.Links {
		if unsettled(st, &row) && !l.settling[row.ID] {
			l.settling[row.ID] = true
			l.work.Go(func() { l.settle(s, row.ID) })
		}
	}
}

func (l *leader) settle(s *Service, id membership.UUID) {
	err := s.settle(l.ctx, id)
	l.mu.Lock()
	l.failures[id] = err
	if err == nil {
		delete(l.failures, id)
	}
	l.mu.Unlock()
	if err != nil {
		_ = polling.Pause(l.ctx, replication.PollMs*time.Millisecond) // before the next attempt
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.settling, id)
}

var errSuspended = errors.New("the peer is suspended since a recovery; see clade peer resume")

// mayTalk returns why this cluster must exchange nothing with a peer.
func mayTalk(p *membership.Peer) error {
	switch {
	case p == nil:
		return errPeerGone
	case p.Suspended:
		return errSuspended
	}
	return nil
}

// session returns the session with a peer that has connected. It may be just about to start.
func (s *Service) session(ctx context.Context, id membership.UUID) (*session, error) {
	for began := time.Now(); time.Since(began) < 3*lookEvery && ctx.Err() == nil; time.Sleep(retryEvery) {
		st, err := s.local.State(ctx)
		if err == nil {
			err = mayTalk(st.Replication.Peer(id))
		}
		if err != nil {
			return nil, err
		}
		if l := s.leader.Load(); l != nil {
			l.mu.Lock()
			p := l.sessions[id]
			l.mu.Unlock()
			if p != nil {
				return p, nil
			}
		}
	}
	return nil, errors.New("its leader is changing")
}

func (l *leader) news(r *membership.Replication) (out report.ReplicationNews) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.sessions {
		out.Peers = append(out.Peers, p.news())
	}
	for _, row := range r.Links {
		news := report.LinkNews{ID: row.ID}
		if p := l.sessions[row.Peer]; p != nil {
			news = p.linkNews(&row)
		}
		if err := l.failures[row.ID]; err != nil && (row.Stopped || !row.Started) {
			news.Message, news.Next = explain(err)
		}
		if row.Vol != 0 {
			out.Links = append(out.Links, news)
		}
	}
	return out
}
