package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/cluster/refusal"
	"clade/cluster/remote/transport"
	"clade/membership"
	"clade/raid"
)

const (
	// A command that waits for a transfer fails when the link has been in trouble for this long:
	// the first if it needs an operator, the second if it may recover, as from the death of a node.
	lastingTroubleWait = 3 * pollEvery
	passingTroubleWait = 20 * time.Second
	// resyncWait is how long a demotion waits for the other side to find a common point.
	resyncWait = 5 * pollEvery
	// growthWait is how long a promotion waits for the volume to grow.
	growthWait = time.Minute
)

// command has a volume's owner execute an operator's request.
func (s *Service) command(ctx context.Context, vol raid.VolumeID, q replication.Request) (replication.Reply, error) {
	if _, err := s.latest(ctx); err != nil {
		return replication.Reply{}, err
	}
	q.Nonce = newNonce()
	return replication.Command(s.owner(ctx, vol), q)
}

// Sync takes a recovery point, and waits until the replica has it.
func (s *Service) Sync(ctx context.Context, vol raid.VolumeID) error {
	taken, err := s.command(ctx, vol, replication.Request{Op: replication.OpSync})
	if err != nil {
		return err
	}
	return s.await(ctx, vol, func() (bool, error) {
		now, err := s.owner(ctx, vol)(replication.Request{Op: replication.OpView})
		if err == nil && (now.View.Link != taken.View.Link || now.View.Stopped) {
			err = refusal.New("", "replication was stopped before the recovery point arrived")
		}
		return now.View.Arrived(&taken.View), err
	})
}

// await waits until a transfer has had an effect, however long that takes, unless the link stalls.
func (s *Service) await(ctx context.Context, vol raid.VolumeID, done func() (bool, error)) error {
	for fine := time.Now(); ; {
		if ok, err := done(); ok || err != nil {
			return err
		}
		r, err := s.linkStatus(ctx, vol)
		switch {
		case err != nil:
			return err
		case r.Message == "" || r.State == api.ReplicationDemoted:
			fine = time.Now()
		case r.Next != "" && time.Since(fine) > lastingTroubleWait:
			return refusal.New(r.Next, "the recovery point cannot be transferred: %s", r.Message)
		case time.Since(fine) > passingTroubleWait:
			return refusal.WithCode(refusal.NoAnswer, refusal.New("see clade replication status",
				"the recovery point has not been transferred yet: %s", r.Message))
		}
		if err := sleep(ctx, lookEvery/2); err != nil {
			return err
		}
	}
}

// Demote makes a primary a replica, with a final recovery point that the other side pulls.
func (s *Service) Demote(ctx context.Context, vol raid.VolumeID, force bool) error {
	for began := time.Now(); s.peerResyncs(ctx, vol); _ = sleep(ctx, lookEvery) {
		if time.Since(began) < resyncWait {
			continue
		}
		if force {
			break
		}
		return refusal.New("wait for it with clade replication sync, then repeat the command",
			"the other side has not finished its resync, so it could not be promoted")
	}
	if _, err := s.command(ctx, vol, replication.Request{Op: replication.OpDemote, Force: force}); err != nil {
		return err
	}
	return s.awaitRole(ctx, vol, api.RoleReplica)
}

// peerResyncs reports whether the other side of a link is known to be in a resync. That needs a
// primary, so a demotion now would leave both sides waiting.
func (s *Service) peerResyncs(ctx context.Context, vol raid.VolumeID) bool {
	ctx, cancel := context.WithTimeout(ctx, pollEvery) // a demotion does not depend on the peer
	defer cancel()
	st, err := s.node.State(ctx)
	if err != nil {
		return false
	}
	row := st.Replication.Link(vol)
	if row == nil || mayTalk(st.Replication.Peer(row.Peer)) != nil {
		return false
	}
	theirs, err := ask(ctx, new(transport.Dialer), st.Replication.Peer(row.Peer), &poll{Addresses: addresses(st)})
	if err != nil {
		return false
	}
	view, _ := theirs.viewOf(row)
	return view != nil && view.Resync
}

// Resync keeps a volume's contents as a snapshot, whose name it returns, and makes the volume a
// replica of the other side.
func (s *Service) Resync(ctx context.Context, vol raid.VolumeID, force bool) (kept string, err error) {
	reply, err := s.command(ctx, vol, replication.Request{Op: replication.OpResync, Force: force})
	if err != nil {
		return "", err
	}
	return reply.Snapshot, s.awaitRole(ctx, vol, api.RoleReplica)
}

func (s *Service) awaitRole(ctx context.Context, vol raid.VolumeID, role string) error {
	return s.awaitLink(ctx, vol, func(r *api.Replication) bool { return r.Role == role })
}

// Promote makes a replica the primary. Without force, it waits for the other side's final recovery
// point, so that no write is lost.
func (s *Service) Promote(ctx context.Context, vol raid.VolumeID, force bool, at string) error {
	q := replication.Request{Op: replication.OpPromote, Force: force, At: at}
	if err := q.Check(); err != nil {
		return refusal.New("", "%v", err)
	}
	for began := time.Now(); ; {
		var reply replication.Reply
		var err error
		if force {
			reply, err = s.command(ctx, vol, q)
		} else {
			reply, err = s.switchOver(ctx, vol)
		}
		switch {
		case err != nil:
			return err
		case reply.GrowToBytes == 0:
			return s.awaitRole(ctx, vol, api.RolePrimary)
		case time.Since(began) > growthWait:
			return refusal.New("see clade status, then repeat the command",
				"the volume has not grown to the size of its recovery point yet")
		}
		grow := &membership.Grow{Vol: vol, SizeBytes: reply.GrowToBytes}
		if err := cmp.Or(s.propose(ctx, grow), sleep(ctx, lookEvery)); err != nil {
			return fmt.Errorf("the volume has to grow to the size of its recovery point: %w", err)
		}
	}
}

// switchOver promotes a replica with the consent of the other side.
func (s *Service) switchOver(ctx context.Context, vol raid.VolumeID) (reply replication.Reply, err error) {
	st, err := s.latest(ctx)
	if err != nil {
		return reply, err
	}
	var dialer transport.Dialer
	askPeer := func(mine replication.View) (*replication.View, error) {
		row := st.Replication.Link(vol)
		if row == nil || row.Stopped {
			return nil, nil
		}
		return s.askAbout(ctx, &dialer, st, row, &mine)
	}
	err = s.await(ctx, vol, func() (bool, error) {
		reply, err = replication.Promote(s.owner(ctx, vol), askPeer)
		if errors.Is(err, replication.ErrBehind) {
			return false, nil
		}
		return true, err
	})
	if refused := (*refusal.Error)(nil); err != nil && !errors.As(err, &refused) && refusal.CodeOf(err) == "" &&
		ctx.Err() == nil {
		err = refusal.New("", "%v", err)
	}
	return reply, err
}

// askAbout exchanges the views of one link with the peer. It allows for an election there.
func (s *Service) askAbout(ctx context.Context, d *transport.Dialer, st *membership.State, row *membership.Link,
	mine *replication.View) (view *replication.View, err error) {
	peer := st.Replication.Peer(row.Peer)
	if err := mayTalk(peer); err != nil {
		return nil, err
	}
	info := infoOf(st, row)
	info.View = mine
	for began := time.Now(); time.Since(began) < stepTimeout && ctx.Err() == nil; _ = sleep(ctx, lookEvery) {
		var theirs *poll
		if theirs, err = ask(ctx, d, peer, &poll{Addresses: addresses(st), Links: []linkInfo{info}}); err != nil {
			continue
		}
		if view, err = theirs.viewOf(row); err == nil {
			return view, nil
		}
	}
	return nil, refusal.New("if that site is lost, promote with --force, which gives up its latest writes",
		"peer %s cannot confirm that its volume has been demoted: %v", peer.Name, cmp.Or(err, ctx.Err()))
}
