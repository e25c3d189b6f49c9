package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	polling "clade/cluster/poll"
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

// rehearseClosing returns the subject of a demotion or a resync, or why its owners would refuse.
// Hosts are the caller's concern.
func (s *Service) rehearseClosing(ctx context.Context, it membership.Replicated, op replication.Op) (*subject, error) {
	x, err := s.find(ctx, it)
	if err == nil {
		_, err = x.close(ctx, op, api.DemoteOptions{DryRun: true, Force: true})
	}
	return x, err
}

// CheckDemote checks a demotion. It warns if the other side could not be promoted afterwards. It
// refuses only while that side is resyncing, which needs a primary, or is too busy to answer.
func (s *Service) CheckDemote(ctx context.Context, it membership.Replicated, force bool) (warnings []string, _ error) {
	x, err := s.rehearseClosing(ctx, it, replication.OpDemote)
	if err != nil {
		return nil, err
	}
	if first, err := s.local.view(ctx, x.volumes[0]); err != nil || first.Role != replication.Primary {
		return nil, err // the demotion has been decided, and only has to be completed
	}
	return x.askBeforeDemotion(ctx, force)
}

// stall warns if the final recovery point of a demotion could not be transferred now.
func (x *subject) stall(ctx context.Context, theirs []*replication.View) ([]string, error) {
	mine, err := x.status(ctx)
	if err != nil {
		return nil, err
	}
	cause := stallCause(mine, theirs)
	if cause == "" {
		return nil, nil
	}
	return []string{"Replication is stalled (" + cause + "). Until the final recovery point arrives, the other " +
		"side cannot be promoted without losing writes."}, nil
}

// stallCause says why a primary's points do not reach its replica, or is empty.
func stallCause(mine *api.Replication, theirs []*replication.View) string {
	for _, v := range theirs {
		if v.State >= replication.PrimarySmaller {
			return "on " + mine.Peer + ", " + v.State.Cause()
		}
	}
	// The peer has just answered, but it may be unable to connect to this cluster.
	if mine.State == api.ReplicationStalled || mine.State == api.ReplicationUnreachable {
		return mine.Message
	}
	return ""
}

func (x *subject) askBeforeDemotion(ctx context.Context, force bool) ([]string, error) {
	for began := time.Now(); ; {
		peer, views, err := x.s.otherSide(ctx, x.volumes...)
		switch late := time.Since(began) > resyncWait; {
		case err != nil && (force || !peerIsUp(err)):
			return []string{fmt.Sprintf("The other side cannot be asked (%v). Until it answers, neither side can be "+
				"promoted without force.", err)}, ctx.Err()
		case err != nil && late:
			return nil, unanswered(peer, err)
		case err != nil:
		case views == nil:
			return []string{"The other side has stopped replication, so only a forced promotion can undo this."}, nil
		case slices.ContainsFunc(views, func(v *replication.View) bool { return v.Role == replication.Primary }):
			return []string{"The other side is primary too, and will not receive the writes that were made here. " +
				"Afterwards this side needs a resync, and only a forced promotion can undo the demotion."}, nil
		case slices.ContainsFunc(views, (*replication.View).NeedsRepair):
			return []string{"The replica is damaged, so it cannot be promoted without force. Resync it first."}, nil
		case slices.ContainsFunc(views, func(v *replication.View) bool { return v.State == replication.NeedsResync }):
			return []string{"The replica needs a resync, so neither side can be promoted without force. " +
				"Resync it first."}, nil
		case !slices.ContainsFunc(views, func(v *replication.View) bool { return v.Resync }):
			// The status lags by a poll, so a stall may have just ended.
			warnings, err := x.stall(ctx, views)
			if warnings == nil || time.Since(began) > lastingTroubleWait {
				return warnings, err
			}
		case late && force:
			return []string{"The other side has not finished its resync, so it cannot be promoted without force."}, nil
		case late:
			return nil, refusal.New("wait for it with clade replication sync, then repeat the command",
				"the other side has not finished its resync, so it could not be promoted")
		}
		if err := polling.Pause(ctx, lookEvery); err != nil {
			return nil, err
		}
	}
}

// CheckResync checks a resync, which must not stop the only primary.
func (s *Service) CheckResync(ctx context.Context, it membership.Replicated, force bool) (warnings []string, _ error) {
	x, err := s.rehearseClosing(ctx, it, replication.OpResync)
	if err != nil {
		return nil, err
	}
	return s.askBeforeResync(ctx, force, x.volumes...)
}

// askBeforeResync allows the resync of a group if any member may be resynced.
func (s *Service) askBeforeResync(ctx context.Context, force bool, volumes ...raid.VolumeID) ([]string, error) {
	mine, err := s.local.view(ctx, volumes[0])
	if err != nil {
		return nil, err
	}
	_, views, err := s.otherSide(ctx, volumes...)
	newest := (mine.Role == replication.Primary || mine.Demoted()) && mine.State != replication.SplitBrain
	switch {
	case err != nil && newest && !force:
		return nil, refusal.New("repeat the command when clade replication status shows a split brain",
			"the volume may be the only primary, and the other side cannot be asked: %v", err)
	case err != nil:
		return []string{fmt.Sprintf("The other side cannot be asked (%v). If it is not primary, no side is; "+
			"clade replication promote --force then returns to the present contents.", err)}, ctx.Err()
	}
	err = replication.MayResync(mine, nil)
	for i := 0; i < len(views) && err != nil; i++ {
		if mine, err = s.local.view(ctx, volumes[i]); err != nil {
			return nil, err
		}
		err = replication.MayResync(mine, views[i])
	}
	switch {
	case errors.Is(err, replication.ErrOnlyPrimary):
		return nil, refusal.New("for a switchover, use clade replication demote", "%v", err)
	case err != nil:
		return nil, refusal.New("", "%v", err)
	}
	return nil, nil
}

// checkPromotion is the dry run of promoteVolume. A final point that is on its way is no obstacle.
func (s *Service) checkPromotion(ctx context.Context, vol raid.VolumeID, force bool, at string) error {
	if force {
		return s.rehearse(ctx, vol, replication.Request{Op: replication.OpPromote, Force: true, At: at})
	}
	_, err := s.switchOver(ctx, vol, replication.CheckPromotion, func() bool {
		r, err := s.local.linkStatus(ctx, vol)
		return err == nil && r.State == api.ReplicationReceiving
	})
	return err
}

func (s *Service) rehearse(ctx context.Context, vol raid.VolumeID, q replication.Request) error {
	return replication.Rehearse(s.local.owner(ctx, vol), q)
}

// linksOf returns the links of some volumes, or nil if any of them has ended.
func linksOf(st *membership.State, volumes []raid.VolumeID) (rows []*membership.Link) {
	for _, vol := range volumes {
		row := st.Replication.Link(vol)
		if row == nil || row.Stopped {
			return nil
		}
		rows = append(rows, row)
	}
	return rows
}

// otherSide asks a peer once for its views of the links of a volume, or of a group's members. Nil
// says that a link has ended.
func (s *Service) otherSide(ctx context.Context, volumes ...raid.VolumeID) (
	peer *membership.Peer, views []*replication.View, _ error) {
	st, err := s.local.State(ctx)
	if err != nil {
		return nil, nil, err
	}
	rows := linksOf(st, volumes)
	if rows == nil {
		return nil, nil, nil
	}
	peer = st.Replication.Peer(rows[0].Peer)
	theirs, err := glance(ctx, st, peer, infosOf(st, rows, nil)...)
	if err != nil {
		return peer, nil, err
	}
	for _, row := range rows {
		if far := theirs.link(row.ID); (far == nil || (far.Volume == "" && !far.Ended)) && !row.Replica {
			return peer, nil, errors.New("it has no replica yet")
		}
		view, err := theirs.viewOf(row)
		if err != nil || view == nil || view.Stopped {
			return peer, nil, err
		}
		// The replica itself notices an exhausted capacity only at its next poll.
		full := theirs.Grant != nil && theirs.Grant.UsedBytes >= theirs.Grant.CapacityBytes
		if full && !row.Replica && view.State == replication.Running {
			view.State = replication.OverCapacity
		}
		views = append(views, view)
	}
	return peer, views, nil
}

// infosOf describes links for a poll. views may be nil.
func infosOf(st *membership.State, rows []*membership.Link, views []replication.View) []linkInfo {
	infos := make([]linkInfo, len(rows))
	for i, row := range rows {
		infos[i] = infoOf(st, row)
		if views != nil {
			infos[i].View = &views[i]
		}
	}
	return infos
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

// askAbout exchanges the views of some links with their peer; mine may be nil. It allows for an
// election there, and waits longer for a peer that is only busy. views has an element for each row.
func askAbout(ctx context.Context, d *transport.Dialer, st *membership.State, rows []*membership.Link,
	mine []replication.View) (theirs *poll, views []*replication.View, err error) {
	peer, views := st.Replication.Peer(rows[0].Peer), make([]*replication.View, len(rows))
	if err := mayTalk(peer); err != nil {
		return nil, views, err
	}
	for began := time.Now(); ; {
		theirs, err = ask(ctx, d, peer, &poll{Addresses: addresses(st), Links: infosOf(st, rows, mine), Only: true})
		for i := 0; i < len(rows) && err == nil; i++ {
			views[i], err = theirs.viewOf(rows[i])
		}
		wait := stepTimeout
		if peerIsUp(err) && !errors.Is(err, errNotReady) && !errors.As(err, new(*peerRefusal)) {
			wait = busyWait // earlier releases close a connection beyond their limit without a word
		}
		if err == nil || time.Since(began) > wait || polling.Pause(ctx, lookEvery) != nil {
			return theirs, views, err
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
	peer, views, err := s.otherSide(ctx, vol)
	return peer != nil && err == nil && views == nil
}
