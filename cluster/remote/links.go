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

// Start makes a volume, or all members of a group in one step, the primaries of new links. The peer
// creates the replicas at its next poll.
func (s *Service) Start(ctx context.Context, it membership.Replicated, spec api.ReplicationSpec) error {
	x, err := s.find(ctx, it)
	if err != nil {
		return err
	}
	fresh := unlinked(x.st, x.volumes)
	peer, settings, err := s.checkStart(ctx, spec, fresh...)
	if err == nil && x.group != nil && len(fresh) < len(x.volumes) {
		return x.group.unite(ctx, settings)
	}
	if err == nil && x.group != nil {
		settings.Group = membership.LinkGroup{ID: newID(), Members: uint8(len(x.volumes))}
		err = checkKnowsGroups(ctx, s, peer.ID)
	}
	if err != nil {
		return err
	}
	rows := make([]membership.Link, len(x.volumes))
	for i, vol := range x.volumes {
		rows[i] = settings
		rows[i].ID = newID()
		rows[i].Vol = vol
	}
	err = s.local.edit(ctx, func(st *membership.State) (*membership.ReplicationEdit, error) {
		return x.planStart(st, rows)
	})
	for i := 0; i < len(rows) && err == nil; i++ {
		err = s.settle(ctx, rows[i].ID)
		switch { // without a stop, the status would show a refused link as stalled
		case !errors.As(err, new(*refusal.Error)):
		case x.group != nil:
			_ = s.Stop(ctx, it)
		default:
			_ = s.stop(ctx, rows[i].ID)
		}
	}
	return err
}

// planStart returns the command that creates links, or nil if it has taken effect.
func (x *subject) planStart(st *membership.State, rows []membership.Link) (*membership.ReplicationEdit, error) {
	switch {
	case len(rows) == 0:
		return nil, refusal.New("add some with clade group add", "group %s has no volumes", x.group.row.Name)
	case st.Replication.LinkWithID(rows[0].ID) != nil:
		return nil, nil
	case st.Replication.Peer(rows[0].Peer) == nil:
		return nil, errPeerGone
	}
	for _, row := range rows {
		switch {
		case st.Volume(row.Vol) == nil:
			return nil, refusal.WithCode(refusal.NotFound, refusal.New("", "the volume does not exist"))
		case st.Replication.Link(row.Vol) != nil:
			return nil, refusal.WithCode(refusal.Exists, refusal.New("see clade replication status",
				"volume %s: %v", st.VolumeName(row.Vol), replication.ErrLinked))
		}
	}
	if x.group == nil {
		return &membership.ReplicationEdit{Link: &rows[0]}, nil
	}
	found := x.group.row
	if now := st.Groups.Group(found.ID); now == nil || now.Version != found.Version {
		return nil, refusal.New("repeat the command", "group %s has just been changed", found.Name)
	}
	return &membership.ReplicationEdit{Links: rows, GroupVersion: found.Version}, nil
}

// Stop ends the links of a volume or a group. The other side keeps its volumes, and a replica
// remains one until it is promoted by force.
func (s *Service) Stop(ctx context.Context, it membership.Replicated) error {
	if it.Group == 0 {
		return s.stopVolume(ctx, it.Vol)
	}
	x, err := s.find(ctx, it)
	if err != nil {
		return err
	}
	return x.group.stop(ctx)
}

func (s *Service) stopVolume(ctx context.Context, vol raid.VolumeID) error {
	st, err := s.local.latest(ctx)
	if err != nil {
		return err
	}
	row := st.Replication.Link(vol)
	if v := s.local.volumeStatus(ctx, vol); row != nil && v != nil && (!v.Served() || v.HasLostAllData()) {
		// The leader records the stop in the block map if that becomes writable again.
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
		return s.local.editLink(ctx, id, func(l *membership.Link) {
			l.Started = l.Started || l.Group.Members == row.Group.Members // else the group has changed again
		})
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

// Set changes this side's settings. The other side has its own.
func (s *Service) Set(ctx context.Context, it membership.Replicated, change api.ReplicationUpdate) error {
	x, err := s.find(ctx, it)
	if err != nil {
		return err
	}
	now, err := x.status(ctx)
	if err != nil {
		return err
	}
	apply := applying(change, now)
	wanted := membership.Link{IntervalSeconds: intervalMin} // a stopped replica has only a retention
	apply(&wanted)
	err = checkSettings(&wanted)
	if change.DryRun {
		return err
	}
	if err == nil && cmp.Or(change.Hourly, change.Daily, change.Weekly) != nil {
		err = x.keep(ctx, replication.Retention(wanted.Retention))
	}
	switch row := x.st.Replication.Link(it.Vol); {
	case err != nil:
		return err
	case x.group != nil:
		return x.group.editLinks(ctx, apply)
	case row != nil:
		return s.local.editLink(ctx, row.ID, apply)
	}
	return nil
}

// keep stores a retention in the block maps.
func (x *subject) keep(ctx context.Context, keep replication.Retention) error {
	if g := x.group; g != nil {
		return g.explain(ctx, g.Keep(keep))
	}
	q := replication.Request{Op: replication.OpSet, Keep: keep}
	_, err := replication.Command(x.s.local.owner(ctx, x.volumes[0]), q)
	return err
}

// replicationOf returns what a status says about a volume's link, or nil.
func replicationOf(status *report.Status, vol raid.VolumeID) *api.Replication {
	v := status.Volume(vol)
	if v == nil {
		return nil
	}
	return v.Replication
}
