package remote

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	polling "clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/cluster/remote/transport"
	"clade/membership"
)

const (
	invitationValidity = 24 * time.Hour
	// portsWait is how long an invitation waits for all running nodes to open their ports.
	portsWait = 5 * time.Second
	// leaderPortWait lets a busy leader try again, and ends before a client's timeout.
	leaderPortWait = 3 * stepTimeout
	// slowestMBps is the lowest bandwidth limit. Below it, connections would time out.
	slowestMBps = 0.05
	fastestMBps = 1_000_000
)

func newID() (id membership.UUID) {
	_, _ = rand.Read(id[:]) // it never fails
	return id
}

func newSecret() (secret membership.Secret) {
	_, _ = rand.Read(secret[:]) // it never fails
	return secret
}

// Invite returns a token with which one other cluster can become a peer. That peer gets the given
// name, or else its cluster's. It connects to the given addresses, or else to those of the nodes.
func (s *Service) Invite(ctx context.Context, name string, at []string) (token string, expiresMs int64, err error) {
	if err := transport.CheckAddresses(at); err != nil {
		return "", 0, refusal.New("", "%v", err)
	}
	i := &membership.PeerInvitation{ID: newID(), Secret: newSecret(), Name: name,
		ExpiresMs: s.nowMs() + invitationValidity.Milliseconds()}
	reopens := false
	err = s.local.edit(ctx, func(st *membership.State) (*membership.ReplicationEdit, error) {
		if st.Replication.PeerNamed(name) != nil {
			return nil, peerExists(name)
		}
		reopens = len(st.Replication.Ports) > 0 && !s.needsPort(&st.Replication)
		edit := &membership.ReplicationEdit{Invitation: i}
		for _, old := range st.Replication.Invitations {
			if old.ExpiresMs <= s.nowMs() {
				edit.DropInvitations = append(edit.DropInvitations, old.ID)
			}
		}
		if len(edit.DropInvitations) == 0 && len(st.Replication.Invitations) == membership.MaxPeerInvitations {
			edit.DropInvitations = []membership.UUID{st.Replication.Invitations[0].ID} // the oldest
		}
		return edit, nil
	})
	if err == nil && reopens { // closed ports stay published, so awaitPorts would not wait for them
		err = polling.Pause(ctx, 3*lookEvery)
	}
	if err != nil {
		return "", 0, err
	}
	st, err := s.awaitPorts(ctx)
	if err != nil {
		return "", 0, err
	}
	t := transport.Token{ID: i.ID, Secret: i.Secret, ExpiresMs: i.ExpiresMs, Cluster: st.Name,
		Addresses: at, Fixed: true}
	if len(at) == 0 {
		all := addresses(st)
		t.Addresses, t.Fixed = all[:min(len(all), 3)], false // any node names the others
	}
	return t.Encode(), i.ExpiresMs, nil
}

// awaitPorts returns the state once the running nodes have published their ports. Only the leader's
// is essential.
func (s *Service) awaitPorts(ctx context.Context) (*membership.State, error) {
	for began := time.Now(); ; {
		status, err := s.local.statusOf(ctx)
		st, failed := s.local.State(ctx)
		if err = cmp.Or(err, failed); err != nil {
			return nil, err
		}
		missing := slices.ContainsFunc(status.Nodes, func(n report.NodeStatus) bool {
			return n.State == "up" && st.Replication.Port(n.ID) == ""
		})
		late, leader := time.Since(began) > portsWait, st.Replication.Port(status.Leader) != ""
		switch {
		case leader && (late || !missing):
			return st, nil
		case time.Since(began) > leaderPortWait:
			return nil, refusal.New("see its log, and admin.peer in its config.toml",
				"the leader, node %s, has not opened its port for peers", status.LeaderName)
		}
		if err := polling.Pause(ctx, retryEvery); err != nil {
			return nil, err
		}
	}
}

func peerExists(name string) error {
	return refusal.WithCode(refusal.Exists, refusal.New("choose another name with --name", "peer %s exists already",
		name))
}

// AddPeer redeems an invitation, and returns the peer's name. It may be repeated.
//
// The key is committed here before the other cluster learns it. Otherwise a crash would leave the
// invitation used, and this cluster without the key.
func (s *Service) AddPeer(ctx context.Context, spec api.PeerSpec) (string, error) {
	t, err := transport.ParseToken(spec.Token)
	if err != nil {
		return "", refusal.New("copy the whole line that clade peer invite has printed", "%v", err)
	}
	fresh := membership.Peer{ID: t.ID, Name: cmp.Or(spec.Name, t.Cluster), Key: newSecret(), Invitation: t.Secret,
		Addresses: t.Addresses, Fixed: t.Fixed}
	var p membership.Peer
	err = s.local.edit(ctx, func(st *membership.State) (*membership.ReplicationEdit, error) {
		r := &st.Replication
		switch old := r.Peer(t.ID); {
		case r.Invitation(t.ID) != nil || (old != nil && old.Inviter):
			return nil, refusal.New("run clade peer add in the other cluster", "this cluster has issued the invitation")
		case old != nil:
			p = *old
		default:
			p = fresh
		}
		p.Name = cmp.Or(spec.Name, p.Name)
		if other := r.PeerNamed(p.Name); other != nil && other.ID != p.ID {
			return nil, peerExists(p.Name)
		}
		capacity, mbps := cmp.Or(spec.CapacityBytes, p.CapacityBytes), cmp.Or(spec.MBps, float64(p.BytesPerSecond)/1e6)
		limits := api.PeerUpdate{CapacityBytes: &capacity, Slots: spec.Slots, MBps: &mbps}
		return &membership.ReplicationEdit{Peer: &p}, update(&p, limits)
	})
	if err != nil || !p.Pairing() {
		return p.Name, err
	}
	sent, err := s.redeem(ctx, &p)
	if err != nil && !sent && p.Key == fresh.Key { // the other cluster cannot have this key
		_ = s.local.edit(context.WithoutCancel(ctx), func(st *membership.State) (*membership.ReplicationEdit, error) {
			if row := st.Replication.Peer(p.ID); row == nil || !row.Pairing() {
				return nil, nil
			}
			return &membership.ReplicationEdit{DropPeer: p.ID}, nil
		}) // if the row stays, it is listed as pairing
	}
	if err != nil {
		return "", s.explainPairing(t, err)
	}
	return p.Name, s.local.awaitStatus(ctx, func(status *report.Status) bool {
		row := status.Peer(p.Name)
		return row == nil || row.State == api.PeerConnected
	})
}

func (s *Service) explainPairing(t *transport.Token, err error) error {
	const again = "run clade peer invite in the other cluster again"
	var refused *peerRefusal
	switch {
	case errors.Is(err, transport.ErrUnknown):
		return refusal.New(again, "the invitation has been used, or is older than a day")
	case errors.As(err, &refused):
		return refusal.New("", "the other cluster has refused: %v", err)
	case t.ExpiresMs < s.nowMs():
		return refusal.New(again, "the invitation is older than a day, and its cluster does not answer: %v", err)
	}
	return refusal.WithCode(refusal.NoAnswer, refusal.New(
		fmt.Sprintf("check that this cluster's nodes can connect to %v, then repeat the command", t.Addresses),
		"cannot pair with cluster %s: %v", transport.Printable(t.Cluster), err))
}

// redeem hands a peer's key to the cluster that has invited this one. sent reports whether the key
// may have arrived there.
func (s *Service) redeem(ctx context.Context, p *membership.Peer) (sent bool, err error) {
	st, err := s.local.State(ctx)
	if err != nil {
		return false, err
	}
	invited := target(p)
	invited.Invitation, invited.Secret = true, p.Invitation
	var dialer transport.Dialer
	conn, err := dialer.Dial(ctx, invited)
	if sent = err == nil; sent {
		_, err = exchange(conn, &request{Pair: &pairRequest{Cluster: st.Name, Key: p.Key, Addresses: addresses(st)}})
		conn.Close()
	} else if errors.Is(err, transport.ErrUnknown) { // an earlier reply may have been lost
		if conn, err = dialer.Dial(ctx, target(p)); err == nil {
			conn.Close()
			sent = true
		}
	}
	if err != nil {
		return sent, err
	}
	return true, s.local.editPeer(ctx, p.ID, func(row *membership.Peer) error {
		row.Invitation = membership.Secret{}
		return nil
	})
}

// acceptPeer turns an invitation into a peer, which may use no space here at first.
func (s *Service) acceptPeer(ctx context.Context, id membership.UUID, q *pairRequest) error {
	if err := transport.CheckAddresses(q.Addresses); err != nil {
		return err
	}
	return s.local.edit(ctx, func(st *membership.State) (*membership.ReplicationEdit, error) {
		r := &st.Replication
		if p := r.Peer(id); p != nil && p.Key == q.Key {
			return nil, nil
		}
		i := r.Invitation(id)
		if i == nil {
			return nil, errors.New("the invitation has been used")
		}
		wanted := cmp.Or(i.Name, q.Cluster)
		p := &membership.Peer{ID: id, Name: wanted, Key: q.Key, Addresses: q.Addresses, Inviter: true}
		for n := 2; r.PeerNamed(p.Name) != nil; n++ {
			p.Name = fmt.Sprintf("%.60s-%d", wanted, n)
		}
		s.opt.Log.Info("a cluster redeems an invitation to become a peer", "peer", transport.Printable(p.Name))
		return &membership.ReplicationEdit{Peer: p, DropInvitations: []membership.UUID{id}}, nil
	})
}

// UpdatePeer changes a peer's limits or addresses.
func (s *Service) UpdatePeer(ctx context.Context, name string, change api.PeerUpdate) error {
	p, err := s.local.peerNamed(ctx, name)
	if err != nil {
		return err
	}
	return s.local.editPeer(ctx, p.ID, func(p *membership.Peer) error { return update(p, change) })
}

func update(p *membership.Peer, change api.PeerUpdate) error {
	if change.CapacityBytes != nil {
		p.CapacityBytes = *change.CapacityBytes
	}
	if r := change.Slots; r != nil {
		if r.First < 0 || r.Last < r.First || membership.CheckSlot(r.Last) != nil {
			return refusal.New("", "slots %d-%d: choose a range within 0-%d, or up to a slot of a further shelf",
				r.First, r.Last, membership.MaxMinor)
		}
		p.FirstSlot, p.Slots = membership.Slot(r.First), uint16(r.Last-r.First+1)
	}
	if mbps := change.MBps; mbps != nil {
		if math.IsNaN(*mbps) || (*mbps != 0 && (*mbps < slowestMBps || *mbps > fastestMBps)) {
			return refusal.New("", "a bandwidth limit is from %v to %d MB/s, or 0 for none", slowestMBps, fastestMBps)
		}
		p.BytesPerSecond = uint64(math.Round(*mbps * 1e6))
	}
	if len(change.Addresses) > 0 {
		if err := transport.CheckAddresses(change.Addresses); err != nil {
			return refusal.New("", "%v", err)
		}
		p.Addresses, p.Fixed = change.Addresses, true
	}
	return nil
}

// RemovePeer revokes a peer's key, which ends its transfers, and stops its links.
func (s *Service) RemovePeer(ctx context.Context, name string) error {
	p, err := s.local.peerNamed(ctx, name)
	if err != nil {
		return err
	}
	if err := s.stopAbandoned(ctx, p.ID); err != nil {
		return err
	}
	var before *membership.State
	err = s.local.edit(ctx, func(st *membership.State) (*membership.ReplicationEdit, error) {
		before = cmp.Or(before, st)
		return &membership.ReplicationEdit{DropPeer: p.ID}, nil
	})
	if err != nil {
		return err
	}
	// Without a last word, the other cluster could not tell this from an outage.
	var ended []linkInfo
	for _, row := range before.Replication.Links {
		if row.Peer == p.ID {
			ended = append(ended, linkInfo{ID: replication.ID(row.ID), Ended: true})
		}
	}
	if len(ended) > 0 {
		_, _ = glance(ctx, before, p, ended...) // the peer may be lost
	}
	return nil
}

// stopAbandoned stops the links that a peer has ended. Only their block maps know that, and would
// forget it when the peer is removed; see membership.EndedLink.
func (s *Service) stopAbandoned(ctx context.Context, peer membership.UUID) error {
	return s.local.edit(ctx, func(st *membership.State) (*membership.ReplicationEdit, error) {
		status, err := s.local.statusOf(ctx, linkedVolumes(st)...)
		if err != nil {
			return nil, err
		}
		var rows []membership.Link
		for _, row := range st.Replication.Links {
			r := replicationOf(status, row.Vol)
			if row.Peer == peer && !row.Stopped && r != nil && r.State == api.ReplicationStopped {
				row.Stopped = true
				rows = append(rows, row)
			}
		}
		if rows == nil {
			return nil, nil
		}
		return &membership.ReplicationEdit{Links: rows}, nil
	})
}

// ResumePeer ends the suspension of a peer after a recovery.
func (s *Service) ResumePeer(ctx context.Context, name string) error {
	p, err := s.local.peerNamed(ctx, name)
	if err != nil {
		return err
	}
	return s.local.editPeer(ctx, p.ID, func(p *membership.Peer) error {
		p.Suspended = false
		return nil
	})
}

var errPeerGone = refusal.WithCode(refusal.NotFound, refusal.New("see clade peer list", "the peer has been removed"))

// target says how to reach a peer.
func target(p *membership.Peer) transport.Target {
	return transport.Target{Credential: transport.Credential{ID: p.ID, Inviter: p.Inviter}, Secret: p.Key,
		Addresses: p.Addresses,
		Fixed:     p.Fixed}
}
