package remote

import (
	"cmp"
	"context"
	"errors"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// The limits of a link's settings, in seconds.
const (
	intervalMin = 10
	intervalMax = 24 * 3600
	alertMax    = 366 * 24 * 3600
)

func checkSettings(l *membership.Link) error {
	if l.IntervalSeconds < intervalMin || l.IntervalSeconds > intervalMax {
		return refusal.New("", "the interval between recovery points is from 10s to 24h")
	}
	if l.AlertSeconds < 0 || l.AlertSeconds > alertMax {
		return refusal.New("", "the alert threshold is at most a year")
	}
	if err := replication.Retention(l.Retention).Check(); err != nil {
		return refusal.New("", "%v", err)
	}
	return nil
}

var errNotReplicated = refusal.WithCode(refusal.NotFound,
	refusal.New("see clade replication status", "the volume is not replicated"))

// checkStart returns the peer and the settings for new links of some volumes.
func (s *Service) checkStart(ctx context.Context, spec api.ReplicationSpec, volumes ...raid.VolumeID) (
	peer *membership.Peer, row membership.Link, err error) {
	if peer, err = s.local.peerNamed(ctx, spec.Peer); err != nil {
		return nil, row, err
	}
	row = membership.Link{Peer: peer.ID, IntervalSeconds: spec.IntervalSeconds, AlertSeconds: spec.AlertSeconds,
		ReplicaClass: membership.DiskClass(spec.Class)}
	if spec.Retention != nil {
		row.Retention = membership.Retention(*spec.Retention)
	}
	if err := checkSettings(&row); err != nil {
		return nil, row, err
	}
	return peer, row, s.checkFits(ctx, volumes, peer, row.ReplicaClass)
}

// Start makes a volume the primary of a new link. The peer creates the replica at its next poll.
func (s *Service) Start(ctx context.Context, vol raid.VolumeID, spec api.ReplicationSpec) error {
	peer, settings, err := s.checkStart(ctx, spec, vol)
	if err != nil {
		return err
	}
	row := &settings
	row.ID, row.Vol = newID(), vol
	err = s.local.edit(ctx, func(st *membership.State) (*membership.ReplicationEdit, error) {
		switch old := st.Replication.Link(vol); {
		case old != nil && old.ID == row.ID:
			return nil, nil
		case old != nil:
			return nil, refusal.WithCode(refusal.Exists,
				refusal.New("see clade replication status", "%v", replication.ErrLinked))
		case st.Volume(vol) == nil:
			return nil, refusal.WithCode(refusal.NotFound, refusal.New("", "the volume does not exist"))
		case st.Replication.Peer(peer.ID) == nil:
			return nil, errPeerGone
		}
		return &membership.ReplicationEdit{Link: row}, nil
	})
	if err != nil {
		return err
	}
	var refused *refusal.Error
	if err = s.settle(ctx, row.ID); errors.As(err, &refused) {
		_ = s.stop(ctx, row.ID) // otherwise the status shows the link as stalled
	}
	return err
}

// Stop ends a volume's link. The other side keeps its volume, and a replica remains one.
func (s *Service) Stop(ctx context.Context, vol raid.VolumeID) error {
	st, err := s.local.latest(ctx)
	if err != nil {
		return err
	}
	row := st.Replication.Link(vol)
	if v := s.local.volumeStatus(ctx, vol); row != nil && v != nil && !v.Served() {
		// The leader tells the owner, if the volume is ever served again.
		return s.local.editLink(ctx, row.ID, func(l *membership.Link) { l.Stopped = true })
	}
	if row != nil {
		if err := s.stop(ctx, row.ID); err != nil {
			return err
		}
	}
	// After a recovery from an old backup, the volume may be in a link that the cluster lacks.
	local := s.local.owner(ctx, vol)
	mine, err := local(replication.Request{Op: replication.OpView})
	switch {
	case err != nil:
		return err
	case mine.View.Role != replication.Standalone:
		_, err = replication.Command(local, replication.Request{Op: replication.OpStop, Link: mine.View.Link})
	case row == nil:
		err = errNotReplicated
	}
	if err != nil {
		return err
	}
	return s.local.awaitLink(ctx, vol, func(r *api.Replication) bool {
		return r.State == api.ReplicationStopped && r.Next == "" // with advice, only the other side has stopped
	})
}

func (s *Service) stop(ctx context.Context, id membership.UUID) error {
	if err := s.local.editLink(ctx, id, func(l *membership.Link) { l.Stopped = true }); err != nil {
		return err
	}
	return s.settle(ctx, id)
}

// unsettled reports whether a link has begun or ended, and settle has yet to finish that.
func unsettled(st *membership.State, row *membership.Link) bool {
	if row.Vol == 0 {
		return st.Replication.Peer(row.Peer) == nil
	}
	return row.Stopped || !row.Started || st.Volume(row.Vol) == nil
}

// settle completes a start or a stop in the volume's block map, and then notes that in the link's
// row. The operator's node and the leader both do this, so it survives the death of either.
func (s *Service) settle(ctx context.Context, id membership.UUID) error {
	st, err := s.local.State(ctx)
	if err != nil {
		return err
	}
	row := st.Replication.LinkWithID(id)
	if row == nil || !unsettled(st, row) {
		return nil
	}
	q := replication.Request{Op: replication.OpStart, Link: replication.ID(id), Role: replication.Primary,
		Keep: replication.Retention(row.Retention), Group: replication.ID(row.Group.ID), Members: row.Group.Members,
		Added: row.Group.Added}
	if row.Replica {
		q.Role = replication.Replica
	}
	if row.Stopped {
		q.Op = replication.OpStop
	}
	exists := st.Volume(row.Vol) != nil
	if exists {
		if _, err := replication.Command(s.local.owner(ctx, row.Vol), q); err != nil {
			return err
		}
	}
	if exists && !row.Stopped {
		return s.local.editLink(ctx, id, func(l *membership.Link) { l.Started = true })
	}
	return s.local.edit(ctx, func(st *membership.State) (*membership.ReplicationEdit, error) {
		if now := st.Replication.LinkWithID(id); now == nil || !unsettled(st, now) {
			return nil, nil // another node was faster
		}
		if !row.Replica || st.Replication.Peer(row.Peer) == nil { // no peer can offer this link again
			return &membership.ReplicationEdit{DropLink: id}, nil
		}
		return &membership.ReplicationEdit{Link: &membership.Link{ID: id, Peer: row.Peer, Replica: true}}, nil
	})
}

// applying returns the function that makes a change in a link's row.
func applying(change api.ReplicationUpdate, now *api.Replication) func(*membership.Link) {
	return func(l *membership.Link) {
		l.IntervalSeconds = *cmp.Or(change.IntervalSeconds, &l.IntervalSeconds)
		l.AlertSeconds = *cmp.Or(change.AlertSeconds, &l.AlertSeconds)
		l.Retention = membership.Retention{Hourly: *cmp.Or(change.Hourly, &now.Retention.Hourly),
			Daily: *cmp.Or(change.Daily, &now.Retention.Daily), Weekly: *cmp.Or(change.Weekly, &now.Retention.Weekly)}
	}
}

// Set changes this side's settings of a link. The other side has its own.
func (s *Service) Set(ctx context.Context, vol raid.VolumeID, change api.ReplicationUpdate) error {
	st, err := s.local.latest(ctx)
	if err != nil {
		return err
	}
	now, err := s.local.linkStatus(ctx, vol)
	if err != nil {
		return err
	}
	apply := applying(change, now)
	row := st.Replication.Link(vol)
	wanted := *cmp.Or(row, &membership.Link{IntervalSeconds: intervalMin}) // a stopped replica has only retention
	apply(&wanted)
	if err := checkSettings(&wanted); err != nil {
		return err
	}
	if cmp.Or(change.Hourly, change.Daily, change.Weekly) != nil {
		q := replication.Request{Op: replication.OpSet, Keep: replication.Retention(wanted.Retention)}
		if _, err := replication.Command(s.local.owner(ctx, vol), q); err != nil {
			return err
		}
		err = s.local.awaitLink(ctx, vol, func(r *api.Replication) bool {
			return r.Retention == api.Retention(wanted.Retention)
		})
	}
	if err != nil || row == nil {
		return err
	}
	return s.local.editLink(ctx, row.ID, apply)
}

// replicationOf returns what a status says about a volume's link, or nil.
func replicationOf(status *report.Status, vol raid.VolumeID) *api.Replication {
	v := status.Volume(vol)
	if v == nil {
		return nil
	}
	return v.Replication
}
