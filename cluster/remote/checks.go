package remote

import (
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

// The checks of the commands that change roles. They change nothing, so a dry run consists of them.
// Each returns warnings for the operator, or why the command is refused.

const (
	// resyncWait is how long a demotion waits for the other side to find a common point.
	resyncWait = 5 * pollEvery
	// busyWait is how long a command waits for a peer that has too many connections.
	busyWait = time.Minute
)

// CheckDemote checks a demotion. A resync of the other side needs a primary, so a demotion would
// leave both sides waiting. Apart from that, a demotion does not depend on the peer.
func (s *Service) CheckDemote(ctx context.Context, vol raid.VolumeID, force bool) (warnings []string, _ error) {
	if err := s.rehearse(ctx, vol, replication.Request{Op: replication.OpDemote}); err != nil {
		return nil, err
	}
	for began := time.Now(); ; {
		peer, view, err := s.otherSide(ctx, vol)
		switch late := time.Since(began) > resyncWait; {
		case err != nil && (force || !peerIsUp(err)):
			return []string{fmt.Sprintf("The other side cannot be asked (%v). Until it answers, neither side can be "+
				"promoted without force.", err)}, ctx.Err()
		case err != nil && late:
			return nil, unanswered(peer, err)
		case err != nil:
		case view == nil || view.Stopped:
			return []string{"The other side has stopped replication, so only a forced promotion can undo this."}, nil
		case view.NeedsRepair():
			return []string{"The replica is damaged, so it cannot be promoted without force. Resync it first."}, nil
		case !view.Resync || late && force:
			return nil, nil
		case late:
			return nil, refusal.New("wait for it with clade replication sync, then repeat the command",
				"the other side has not finished its resync, so it could not be promoted")
		}
		if err := sleep(ctx, lookEvery); err != nil {
			return nil, err
		}
	}
}

// CheckResync checks a resync, which must not stop the only primary.
func (s *Service) CheckResync(ctx context.Context, vol raid.VolumeID, force bool) (warnings []string, _ error) {
	if err := s.rehearse(ctx, vol, replication.Request{Op: replication.OpResync}); err != nil {
		return nil, err
	}
	mine, err := s.view(ctx, vol)
	if err != nil {
		return nil, err
	}
	_, view, err := s.otherSide(ctx, vol)
	newest := (mine.Role == replication.Primary || mine.Demoted()) && mine.State != replication.SplitBrain
	switch {
	case err != nil && newest && !force:
		return nil, refusal.New("repeat the command when clade replication status shows a split brain",
			"the volume may be the only primary, and the other side cannot be asked: %v", err)
	case err != nil:
		return []string{fmt.Sprintf("The other side cannot be asked (%v). If it is not primary, no side is; "+
			"clade replication promote --force then returns to the present contents.", err)}, ctx.Err()
	}
	switch err := replication.MayResync(mine, view); {
	case errors.Is(err, replication.ErrOnlyPrimary):
		return nil, refusal.New("for a switchover, use clade replication demote", "%v", err)
	case err != nil:
		return nil, refusal.New("", "%v", err)
	}
	return nil, nil
}

// CheckPromote makes the checks of Promote. A final point that is on its way is no obstacle.
func (s *Service) CheckPromote(ctx context.Context, vol raid.VolumeID, force bool, at string) error {
	if force {
		return s.rehearse(ctx, vol, replication.Request{Op: replication.OpPromote, Force: true, At: at})
	}
	_, err := s.switchOver(ctx, vol, replication.CheckPromotion, func() bool {
		r, err := s.linkStatus(ctx, vol)
		return err == nil && r.State == api.ReplicationReceiving
	})
	return err
}

func (s *Service) rehearse(ctx context.Context, vol raid.VolumeID, q replication.Request) error {
	return replication.Rehearse(s.owner(ctx, vol), q)
}

// otherSide asks a peer once for its view of a volume's link. Nil says that the link has ended.
func (s *Service) otherSide(ctx context.Context, vol raid.VolumeID) (*membership.Peer, *replication.View, error) {
	st, err := s.node.State(ctx)
	if err != nil {
		return nil, nil, err
	}
	row := st.Replication.Link(vol)
	if row == nil || row.Stopped {
		return nil, nil, nil
	}
	peer := st.Replication.Peer(row.Peer)
	theirs, err := glance(ctx, st, peer, infoOf(st, row))
	if err != nil {
		return peer, nil, err
	}
	if far := theirs.link(row.ID); (far == nil || far.Volume == "" && !far.Ended) && !row.Replica {
		return peer, nil, errors.New("it has no replica yet")
	}
	view, err := theirs.viewOf(row)
	return peer, view, err
}

// glance polls a peer about some links, for a command that can do without the answer.
func glance(ctx context.Context, st *membership.State, peer *membership.Peer, links ...linkInfo) (*poll, error) {
	if err := mayTalk(peer); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return ask(ctx, new(transport.Dialer), peer, &poll{Addresses: addresses(st), Links: links, Only: true})
}

// askAbout exchanges the views of one link with the peer; mine may be nil. It allows for an
// election there, and waits longer for a peer that is only busy.
func askAbout(ctx context.Context, d *transport.Dialer, st *membership.State, row *membership.Link,
	mine *replication.View) (theirs *poll, view *replication.View, err error) {
	peer := st.Replication.Peer(row.Peer)
	if err := mayTalk(peer); err != nil {
		return nil, nil, err
	}
	info := infoOf(st, row)
	info.View = mine
	for began := time.Now(); ; {
		theirs, err = ask(ctx, d, peer, &poll{Addresses: addresses(st), Links: []linkInfo{info}, Only: true})
		if err == nil {
			view, err = theirs.viewOf(row)
		}
		wait := stepTimeout
		if peerIsUp(err) && !errors.Is(err, errNotReady) && !errors.As(err, new(*peerRefusal)) {
			wait = busyWait // earlier releases close a connection beyond their limit without a word
		}
		if err == nil || time.Since(began) > wait || sleep(ctx, lookEvery) != nil {
			return theirs, view, err
		}
	}
}

// unanswered is the error of a command that needs an answer from a peer.
func unanswered(peer *membership.Peer, err error) error {
	return refusal.New("see clade replication status in both clusters, then repeat the command",
		"peer %s cannot answer now: %v", peer.Name, err)
}

// Ended reports whether a peer says that it has stopped a volume's link, or deleted its volume.
func (s *Service) Ended(ctx context.Context, vol raid.VolumeID) bool {
	peer, view, err := s.otherSide(ctx, vol)
	return peer != nil && err == nil && (view == nil || view.Stopped)
}
