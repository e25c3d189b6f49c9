package service

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/raid"
)

// A group's recovery point is kept, deleted, or returned to, only as a whole.

// pointWith returns the complete recovery point of a group that contains a snapshot, or nil.
func (s Groups) pointWith(ctx context.Context, st *Status, v *report.VolumeStatus, x *wire.Snapshot) (
	*api.GroupSnapshot, error) {
	if v.Group == "" || x.Set != "" || !x.History {
		return nil, nil
	}
	g, err := findGroup(st, v.Group)
	if err != nil {
		return nil, err
	}
	points, err := s.recoveryPoints(ctx, g)
	return first(points, func(point *api.GroupSnapshot) bool {
		return first(point.Members, func(m *api.GroupMember) bool { return m.SnapshotID == x.ID }) != nil
	}), err
}

// ProtectPoint precedes a low-level request, which reaches only one volume's owner. It refuses to
// delete or restore part of a recovery point. For a request to keep such a part, it keeps the
// snapshots of the other members, and returns them.
func (s Groups) ProtectPoint(ctx context.Context, vol raid.VolumeID, q *wire.SnapshotRequest) ([]wire.Snapshot, error) {
	if q == nil || !slices.Contains([]string{wire.SnapshotDelete, wire.SnapshotRollback, wire.SnapshotKeep}, q.Op) {
		return nil, nil
	}
	if state, err := s.service.node.State(ctx); err != nil || state.Groups.Of(vol) == nil {
		return nil, err
	}
	st, v, x, err := s.cluster.findSnapshot(ctx, s.cluster.latest, api.VolumeByID(uint64(vol)), cmp.Or(q.ID, q.Name))
	switch {
	case rejectedAs(err, refusal.NotFound): // the owner decides whether that is an error
		return nil, nil
	case err != nil:
		return nil, err
	case q.Op == wire.SnapshotDelete:
		return nil, s.checkDeletesNoPoint(ctx, st, v, x)
	case q.Op == wire.SnapshotRollback:
		return nil, s.checkRestoresNoPoint(ctx, st, v, x)
	}
	return s.keepRestOfPoint(ctx, st, v, x)
}

func (s Groups) keepRestOfPoint(ctx context.Context, st *Status, v *report.VolumeStatus, x *wire.Snapshot) (
	kept []wire.Snapshot, _ error) {
	point, err := s.pointWith(ctx, st, v, x)
	if point == nil {
		return nil, err
	}
	for _, m := range point.Members {
		other, err := findVolume(st, api.VolumeByID(m.VolumeID))
		if err != nil {
			return nil, err
		}
		if other.ID == v.ID {
			continue
		}
		part, err := s.cluster.askOwner(ctx, other, wire.SnapshotRequest{Op: wire.SnapshotKeep, ID: m.SnapshotID})
		if err != nil {
			return nil, err
		}
		kept = append(kept, part)
	}
	return kept, nil
}

// checkDeletesNoPoint refuses to delete one member's snapshot of a recovery point. The owner itself
// refuses that for the points that a replica's retention keeps.
func (s Groups) checkDeletesNoPoint(ctx context.Context, st *Status, v *report.VolumeStatus, x *wire.Snapshot) error {
	if x.Received && v.IsConfirmedReplica() && v.Replication.State != api.ReplicationStopped {
		return nil
	}
	point, err := s.pointWith(ctx, st, v, x)
	if point == nil {
		return err
	}
	return fail(api.CodeInUse, "use: "+refusal.Command("group", "delete-snapshot", point.Group+"@"+point.Name),
		"snapshot %q is part of a recovery point of group %s, and cannot be deleted alone", x.Name, point.Group)
}

// checkRestoresNoPoint refuses to roll one member of a replicated group back to a recovery point.
func (s Groups) checkRestoresNoPoint(ctx context.Context, st *Status, v *report.VolumeStatus, x *wire.Snapshot) error {
	if v.Replication == nil {
		return nil
	}
	point, err := s.pointWith(ctx, st, v, x)
	if point == nil {
		return err
	}
	return fail(api.CodeInUse, returnTo(v.Replication, point.Name),
		"snapshot %q is part of a recovery point of group %s, and cannot be rolled back alone", x.Name, point.Group)
}

// returnTo says how a group gets the contents of a recovery point. x is nil without replication.
func returnTo(x *api.Replication, point string) string {
	if x == nil {
		return "clone it with clade group clone, or run clade snapshot rollback for each member"
	}
	next := "to return the group to it: "
	if x.Role == api.RolePrimary {
		next += report.LinkCommand(x, "demote") + ", then "
	}
	return next + report.LinkCommand(x, "promote", "--force", "--at", point)
}

// refusePointRollback returns why Rollback does not take a recovery point, or else notFound.
func (s Groups) refusePointRollback(ctx context.Context, name string, notFound error) error {
	point, err := s.findPoint(ctx, name, notFound)
	if err != nil {
		return err
	}
	g, err := s.Get(ctx, point.Group)
	if err != nil {
		return err
	}
	return fail(api.CodeConflict, returnTo(g.Replication, point.Name),
		"%s@%s is a recovery point, which cannot be the target of a group rollback", g.Name, point.Name)
}

// deletePoint is DeleteSnapshot for a recovery point. It checks all members before it deletes the
// first one's snapshot. If it is interrupted, the rest are ordinary snapshots.
func (s Groups) deletePoint(ctx context.Context, name string, opt api.ActionOptions, notFound error) (
	*api.Result, error) {
	point, err := s.findPoint(ctx, name, notFound)
	if err != nil {
		return nil, err
	}
	deleteAll := func(opt api.ActionOptions) error {
		for _, m := range point.Members {
			st, v, x, err := s.cluster.findSnapshot(ctx, s.cluster.status, api.VolumeByID(m.VolumeID), m.SnapshotID)
			if err == nil {
				_, err = deleteSnapshot(ctx, s.cluster, st, v, x, opt)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
	if err = deleteAll(api.ActionOptions{DryRun: true}); err == nil && !opt.DryRun {
		err = deleteAll(opt)
	}
	return newResult(opt.DryRun,
		fmt.Sprintf("Recovery point %s@%s will be permanently deleted.", point.Group, point.Name),
		"The volumes and their other snapshots are not affected."), err
}
