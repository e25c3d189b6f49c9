package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	polling "clade/cluster/poll"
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
	// growthWait is how long a promotion waits for the volume to grow.
	growthWait = time.Minute
)

var errNotGrown = refusal.New("see clade status, then repeat the command",
	"the volume has not grown to the size of its recovery point yet")

// Sync takes a recovery point, and waits until the replica has it.
func (s *Service) Sync(ctx context.Context, it membership.Replicated) error {
	x, err := s.find(ctx, it)
	if err == nil {
		err = checkResumed(x.st, x.volumes...)
	}
	if err != nil {
		return err
	}
	if x.group != nil {
		return x.group.sync(ctx)
	}
	vol := it.Vol
	taken, err := replication.Command(s.local.owner(ctx, vol),
		replication.Request{Op: replication.OpSync, Nonce: newNonce()})
	if err != nil {
		return err
	}
	return s.await(ctx, vol, func() (bool, error) { return arrived(s.local.owner(ctx, vol), &taken.View) })
}

// checkResumed refuses to wait for a transfer that needs an operator to resume the peer.
func checkResumed(st *membership.State, volumes ...raid.VolumeID) error {
	for _, row := range linksOf(st, volumes) {
		if peer := st.Replication.Peer(row.Peer); peer != nil && peer.Suspended {
			return refusal.New("unless this is a recovery drill: "+refusal.Command("peer", "resume", peer.Name),
				"replication with peer %s is suspended, because this cluster was recovered", peer.Name)
		}
	}
	return nil
}

// arrived reports whether the replica has the newest point of an earlier view.
func arrived(local replication.Owner, earlier *replication.View) (bool, error) {
	now, err := local(replication.Request{Op: replication.OpView})
	if err == nil && (now.View.Link != earlier.Link || now.View.Stopped) {
		err = refusal.New("", "replication was stopped before the recovery point arrived")
	}
	if err == nil && now.View.State == replication.ReplicaDamaged {
		return false, nil // await reports it
	}
	return now.View.Arrived(earlier), err
}

func (s *Service) await(ctx context.Context, vol raid.VolumeID, done func() (bool, error)) error {
	return await(ctx, func() (*api.Replication, error) { return s.local.linkStatus(ctx, vol) }, done)
}

// await waits until a transfer has had an effect, however long that takes, unless the link stalls.
func await(ctx context.Context, status func() (*api.Replication, error), done func() (bool, error)) error {
	for fine := time.Now(); ; {
		if ok, err := done(); ok || err != nil {
			return err
		}
		r, err := status()
		switch {
		case err != nil:
			return err
		case r.Message == "" || r.State == api.ReplicationDemoted:
			fine = time.Now()
		case r.Damaged && r.Next != "" && time.Since(fine) > lastingTroubleWait:
			return refusal.New(r.Next, "%s", r.Message)
		case r.Next != "" && time.Since(fine) > lastingTroubleWait:
			return refusal.New(r.Next, "the recovery point cannot be transferred: %s", r.Message)
		case time.Since(fine) > passingTroubleWait:
			return refusal.WithCode(refusal.NoAnswer, refusal.New("see clade replication status",
				"the recovery point has not been transferred yet: %s", r.Message))
		}
		if err := polling.Pause(ctx, lookEvery/2); err != nil {
			return err
		}
	}
}

// Demote makes a primary a replica, with a final recovery point that the other side pulls.
func (s *Service) Demote(ctx context.Context, it membership.Replicated, despiteHosts bool) error {
	x, err := s.find(ctx, it)
	if err == nil {
		_, err = x.close(ctx, replication.OpDemote, api.DemoteOptions{Force: despiteHosts})
	}
	return err
}

// Resync keeps the present contents as a snapshot, whose name it returns, and makes this side a
// replica of the other.
func (s *Service) Resync(ctx context.Context, it membership.Replicated, despiteHosts bool) (kept string, _ error) {
	x, err := s.find(ctx, it)
	if err != nil {
		return "", err
	}
	return x.close(ctx, replication.OpResync, api.DemoteOptions{Force: despiteHosts})
}

// Promote makes a replica the primary. Without force, it waits for the other side's final recovery
// point, so that no write is lost. The forced promotion of a group returns the set that it chose.
func (s *Service) Promote(ctx context.Context, it membership.Replicated, opt api.PromoteOptions) (
	*replication.Promotion, error) {
	switch {
	case it.Group == 0 && opt.DryRun:
		return nil, s.checkPromotion(ctx, it.Vol, opt.Force, opt.At)
	case it.Group == 0:
		return nil, s.promoteVolume(ctx, it.Vol, opt.Force, opt.At)
	}
	x, err := s.find(ctx, it)
	if err != nil {
		return nil, err
	}
	return x.group.promote(ctx, opt)
}

func (s *Service) promoteVolume(ctx context.Context, vol raid.VolumeID, force bool, at string) error {
	q := replication.Request{Op: replication.OpPromote, Force: force, At: at}
	if err := q.Check(); err != nil {
		return refusal.New("", "%v", err)
	}
	before, err := s.local.view(ctx, vol)
	if err == nil && force && before.State == replication.PeerGone { // so that the link does not outlive the role
		if err = s.rehearse(ctx, vol, q); err == nil {
			err = s.stopVolume(ctx, vol)
		}
	}
	if err != nil {
		return err
	}
	for began := time.Now(); ; {
		var reply replication.Reply
		var err error
		if force {
			reply, err = s.local.command(ctx, vol, q)
		} else {
			reply, err = s.switchOver(ctx, vol, replication.Promote, func() bool { return false })
		}
		switch {
		case err != nil:
			return err
		case reply.GrowToBytes == 0:
			return s.local.awaitRole(ctx, vol, api.RolePrimary)
		case time.Since(began) > growthWait:
			return errNotGrown
		}
		grow := &membership.Grow{Vol: vol, SizeBytes: reply.GrowToBytes}
		if err := cmp.Or(s.local.propose(ctx, grow), polling.Pause(ctx, lookEvery)); err != nil {
			return fmt.Errorf("the volume has to grow to the size of its recovery point: %w", err)
		}
	}
}

// switchOver runs replication.Promote, or its checks, with the consent of the other side. After
// replication.ErrBehind it tries again, unless accept says that waiting would be all that is left.
func (s *Service) switchOver(ctx context.Context, vol raid.VolumeID,
	promote func(replication.Owner, replication.Ask) (replication.Reply, error), accept func() bool) (
	reply replication.Reply, err error) {
	st, err := s.local.latest(ctx)
	if err != nil {
		return reply, err
	}
	row := st.Replication.Link(vol)
	if row != nil && s.local.scrubFoundLoss(ctx, vol) {
		if err := s.checkReadable(ctx, row); err != nil {
			return reply, err
		}
	}
	var dialer transport.Dialer
	askPeer := func(mine replication.View) (*replication.View, error) {
		if row == nil || row.Stopped || mine.State == replication.PeerGone {
			return nil, nil
		}
		_, views, err := askAbout(ctx, &dialer, st, []*membership.Link{row}, []replication.View{mine})
		return views[0], unconfirmedDemotion(st.Replication.Peer(row.Peer), err)
	}
	err = s.await(ctx, vol, func() (bool, error) {
		reply, err = promote(s.local.owner(ctx, vol), askPeer)
		if errors.Is(err, replication.ErrBehind) {
			return accept(), nil
		}
		return true, err
	})
	return reply, asRefusal(ctx, err)
}

// asRefusal marks the verdict of a procedure as a refusal. Other errors leave the outcome open.
func asRefusal(ctx context.Context, err error) error {
	if err != nil && !errors.As(err, new(*refusal.Error)) && refusal.CodeOf(err) == "" && ctx.Err() == nil {
		return refusal.New("", "%v", err)
	}
	return err
}

// unconfirmedDemotion explains why a peer could not be asked. It suggests force only if the peer
// may be lost.
func unconfirmedDemotion(peer *membership.Peer, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errSuspended):
		return err
	case peerIsUp(err):
		return unanswered(peer, err)
	}
	return refusal.New("if that site is lost, promote with --force, which gives up its latest writes",
		"peer %s cannot confirm that its volume has been demoted: %v", peer.Name, err)
}
