package remote

import (
	"bytes"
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
	"clade/cluster/snapcopy"
	"clade/membership"
	"clade/raid"
)

// verification compares the two sides of a link, range by range. A busy link replaces its points
// faster than a large volume can be read, so each range is compared in the point that is then the
// newest common one. Every point is its predecessor plus changes, so that covers all stored data.
type verification struct {
	s      *Service
	st     *membership.State
	row    *membership.Link
	dialer transport.Dialer

	point   replication.Point
	replica bool // the local volume is the replica
}

// Verify compares the newest recovery point that both sides have by hashes, and records on the
// replica whether it is damaged. It returns the bytes compared, or what is wrong.
func (s *Service) Verify(ctx context.Context, vol raid.VolumeID) (uint64, error) {
	st, err := s.local.latest(ctx)
	if err != nil {
		return 0, err
	}
	x := &verification{s: s, st: st, row: st.Replication.Link(vol)}
	if x.row == nil || x.row.Stopped {
		return 0, errStopped
	}
	if err := x.agree(ctx); err != nil {
		return 0, err
	}
	for at := uint64(0); at < x.point.SizeBytes; {
		mine, theirs, err := x.hashBoth(ctx, at)
		switch {
		case err != nil:
		case mine.Gone || theirs.Gone:
			err = x.agree(ctx)
		case mine.Lost || theirs.Lost || !bytes.Equal(mine.Sum, theirs.Sum):
			err = x.reject(ctx, at, mine, theirs)
		default:
			at = mine.ToBytes
		}
		if errors.Is(err, errOutdated) {
			err = x.agree(ctx)
		}
		if err != nil {
			return 0, err
		}
	}
	return x.point.SizeBytes, x.record(ctx, false)
}

var errStopped = refusal.New("see clade replication status", "replication has been stopped")

// errOutdated says that the replica has ignored a verdict, so the check must be repeated.
var errOutdated = errors.New("the damaged point is no longer the replica's current one")

// agree finds the newest common point.
func (x *verification) agree(ctx context.Context) error {
	peer := x.st.Replication.Peer(x.row.Peer)
	for began := time.Now(); ; {
		mine, err := x.s.local.view(ctx, x.row.Vol)
		if err != nil {
			return err
		}
		theirs, views, err := askAbout(ctx, &x.dialer, x.st, []*membership.Link{x.row}, nil)
		if err != nil {
			return unanswered(peer, err)
		}
		view := views[0]
		switch {
		case view == nil:
			return errStopped
		case !theirs.Verifies:
			return refusal.New("upgrade that cluster first", "peer %s runs a release that cannot verify", peer.Name)
		case mine.Resync || view.Resync:
			return refusal.New("wait for it with clade replication sync", "a resync is in progress")
		}
		x.point, err = replication.CommonPoint(mine, view)
		x.replica = mine.Role == replication.Replica && (!mine.Demoted() || view.Role == replication.Primary)
		if err == nil {
			return nil
		}
		if time.Since(began) > pollEvery { // a point may have arrived between the two views
			return refusal.New("see clade replication status", "nothing can be compared: %v", err)
		}
		if err := polling.Pause(ctx, lookEvery); err != nil {
			return err
		}
	}
}

// hashBoth hashes the same range on both sides. It begins at from, and each side can shorten it.
func (x *verification) hashBoth(ctx context.Context, from uint64) (mine, theirs *hashed, err error) {
	q := &verifyRequest{Link: replication.ID(x.row.ID), Point: x.point.ID, FromBytes: from, ToBytes: x.point.SizeBytes}
	for {
		if mine == nil || mine.ToBytes > q.ToBytes {
			mine, err = x.s.hash(ctx, x.row.Vol, q)
			if err != nil || mine.Lost || mine.Gone {
				return mine, &hashed{}, err
			}
			q.ToBytes = mine.ToBytes
		}
		if theirs == nil || theirs.ToBytes > q.ToBytes {
			theirs, err = x.call(ctx, q)
			if err != nil || theirs.Lost || theirs.Gone {
				return mine, theirs, err
			}
			if theirs.ToBytes <= from || theirs.ToBytes > q.ToBytes {
				return nil, nil, refusal.New("", "the peer has hashed another range than the one that was requested")
			}
			q.ToBytes = theirs.ToBytes
		}
		if mine.ToBytes == theirs.ToBytes {
			return mine, theirs, nil
		}
	}
}

func (x *verification) call(ctx context.Context, q *verifyRequest) (*hashed, error) {
	peer := x.st.Replication.Peer(x.row.Peer)
	out, err := call(ctx, &x.dialer, peer, &request{Verify: q})
	if err != nil {
		return nil, unanswered(peer, err)
	}
	return cmp.Or(out.Hashed, &hashed{}), nil
}

// reject returns the error for a range that is not the same on both sides.
func (x *verification) reject(ctx context.Context, at uint64, mine, theirs *hashed) error {
	replica, primary := mine, theirs
	info := infoOf(x.st, x.row)
	resync := replication.CommandLine("resync", info.Volume, cmp.Or(info.Group, &groupOffer{}).Name)
	if !x.replica {
		replica, primary = theirs, mine
		resync = fmt.Sprintf("on %s: %s", x.st.Replication.Peer(x.row.Peer).Name,
			replication.CommandLine("resync", cmp.Or(x.row.PeerVolume, "VOLUME"), x.row.Group.PeerName))
	}
	if primary.Lost {
		return refusal.New("see clade volume scrub there, and restore that data from a clone of the replica",
			"the primary has lost blocks after byte %d", max(at, primary.ToBytes))
	}
	if err := x.record(ctx, true); err != nil {
		return err
	}
	if replica.Lost {
		return refusal.New("to repair it, run "+resync, "the replica is damaged: it has lost blocks after byte %d",
			max(at, replica.ToBytes))
	}
	return refusal.New("to repair it, run "+resync,
		"the replica is damaged: it differs from the primary between bytes %d and %d", at, mine.ToBytes)
}

// record tells the replica the verdict.
func (x *verification) record(ctx context.Context, damaged bool) (err error) {
	if x.replica {
		err = x.s.recordVerdict(ctx, x.row, x.point.ID, damaged)
	} else {
		var answer *hashed
		answer, err = x.call(ctx, &verifyRequest{Link: replication.ID(x.row.ID), Point: x.point.ID, Damaged: &damaged})
		if err == nil && answer.Gone {
			err = errOutdated
		}
	}
	if err != nil {
		return err
	}
	return x.s.local.awaitLink(ctx, x.row.Vol, func(r *api.Replication) bool { return r.Damaged == damaged })
}

func (s *Service) recordVerdict(ctx context.Context, row *membership.Link, point replication.ID, damaged bool) error {
	q := replication.Request{Op: replication.OpVerdict, Link: replication.ID(row.ID), Damaged: damaged}
	if damaged {
		q.Point = point
	}
	reply, err := replication.Command(s.local.owner(ctx, row.Vol), q)
	if err == nil && damaged && !reply.View.Damaged && !reply.View.Shows(q.Link, point) {
		return errOutdated
	}
	return err
}

// hash hashes a range of a local point.
func (s *Service) hash(ctx context.Context, vol raid.VolumeID, q *verifyRequest) (*hashed, error) {
	digest, err := s.data.Digest(ctx, vol, q.Point, q.FromBytes, q.ToBytes)
	lost, isLost := errors.AsType[*snapcopy.Lost](err)
	out := &hashed{Digest: digest, Lost: isLost, Gone: refusal.CodeOf(err) == refusal.NotFound}
	if isLost && len(lost.Spans) > 0 {
		out.ToBytes = lost.Spans[0].Offset
	}
	if out.Lost || out.Gone {
		return out, nil
	}
	return out, err
}

// answerVerify is the other side's part of a verification.
func (p *session) answerVerify(ctx context.Context, st *membership.State, q *verifyRequest) (reply, error) {
	row := st.Replication.LinkWithID(membership.UUID(q.Link))
	if !p.running(st, row) {
		return reply{}, errNoSuchLink
	}
	if q.Damaged != nil {
		err := p.s.recordVerdict(ctx, row, q.Point, *q.Damaged)
		if errors.Is(err, errOutdated) {
			return reply{Hashed: &hashed{Gone: true}}, nil
		}
		return reply{}, err
	}
	mine, err := p.s.local.view(ctx, row.Vol)
	switch {
	case err != nil:
		return reply{}, err
	case q.FromBytes%raid.BlockBytes != 0 || q.ToBytes > mine.SizeBytes:
		return reply{}, errors.New("the range is not within the volume")
	case !mine.Shows(q.Link, q.Point):
		return reply{Hashed: &hashed{Gone: true}}, nil
	}
	out, err := p.s.hash(ctx, row.Vol, q)
	return reply{Hashed: out}, err
}

// checkReadable reads a replica's current point, and records if it has lost blocks. A scrub cannot
// tell that: what it finds may belong to an older point, or to none.
func (s *Service) checkReadable(ctx context.Context, row *membership.Link) error {
	for at := uint64(0); ; {
		mine, err := s.local.view(ctx, row.Vol)
		if err != nil || mine.Role != replication.Replica || mine.Damaged || mine.Resync ||
			mine.Current == (replication.ID{}) || at >= mine.SizeBytes {
			return err
		}
		read, err := s.hash(ctx, row.Vol, &verifyRequest{Point: mine.Current, FromBytes: at, ToBytes: mine.SizeBytes})
		switch {
		case err != nil:
			return err
		case read.Lost:
			if err := s.recordVerdict(ctx, row, mine.Current, true); !errors.Is(err, errOutdated) {
				return err
			}
		case !read.Gone:
			at = read.ToBytes
		}
	}
}

// checkScrubbed starts checkReadable for the replicas in which a scrub has found more lost blocks.
func (p *session) checkScrubbed(st *membership.State) {
	links := st.Replication.Index()
	for _, v := range p.s.status.Load().Volumes {
		row, found := links.ByVolume[v.ID], raid.ScrubStatus{Lost: v.LostRows(), Asked: v.Scrub.Asked}
		if found.Lost == 0 || !v.IsReplica() || !p.running(st, row) {
			continue
		}
		p.with(row.ID, func(l *linkState) {
			if l.checking || l.checked == found || l.mine.Resync || l.mine.Role != replication.Replica {
				return
			}
			l.checking = true
			p.work.Go(func() {
				err := p.s.checkReadable(p.ctx, row)
				p.with(row.ID, func(l *linkState) {
					l.checking = false
					if err == nil {
						l.checked = found
					}
				})
			})
		})
	}
}
