package service

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/membership"
)

// A replica's recovery points have no rows in the cluster metadata, so the members' owners are
// asked for them. Operators can list, clone and promote them like group snapshots.

// historyWait is how long a list waits for the owners of a group that is not replicated.
const historyWait = 3 * time.Second

// recoveryPoints lists the complete recovery points of a group that is or was a replica. g may be
// nil. Unless it is a replica, an unserved member must not hide its group snapshots.
func (s Groups) recoveryPoints(ctx context.Context, g *api.Group) ([]api.GroupSnapshot, error) {
	if g == nil || s.service.Replication == nil {
		return nil, nil
	}
	groups, id := s.service.Replication.Groups.groups, membership.GroupID(g.ID)
	if g.Replication != nil && g.Replication.Role == api.RoleReplica {
		return groups.Points(ctx, id, true)
	}
	st, err := s.cluster.status(ctx)
	unserved := func(v *report.VolumeStatus) bool { return v == nil || !v.Served() }
	if err != nil || slices.ContainsFunc(membersOf(st, g), unserved) {
		return nil, err
	}
	if g.Replication != nil {
		return groups.Points(ctx, id, false)
	}
	ctx, cancel := context.WithTimeout(ctx, historyWait)
	defer cancel()
	points, _ := groups.Points(ctx, id, false)
	return points, nil
}

// findPoint returns the recovery point GROUP@NAME, or else notFound.
func (s Groups) findPoint(ctx context.Context, name string, notFound error) (*api.GroupSnapshot, error) {
	group, rest, _ := strings.Cut(name, "@")
	g, _ := s.Get(ctx, group)
	points, err := s.recoveryPoints(ctx, g)
	if err != nil {
		return nil, err
	}
	if point := first(points, func(x *api.GroupSnapshot) bool { return x.Name == rest }); point != nil {
		return point, nil
	}
	return nil, notFound
}

// clonePoint is Clone for a recovery point. Only its owner can pin a member's point, so the clones
// are created one by one, and deleted again after a failure.
func (s Groups) clonePoint(ctx context.Context, point *api.GroupSnapshot, spec api.GroupCloneSpec) (
	g *api.Group, created bool, err error) {
	if old, _ := s.Get(ctx, spec.Name); old != nil && (spec.Exclusive || len(old.Volumes) != len(point.Members)) {
		return nil, false, fail(api.CodeExists, "choose another name", "group %s already exists", old.Name)
	}
	var clones, fresh []string
	defer func() {
		for i := 0; err != nil && i < len(fresh); i++ {
			_, failed := s.service.DeleteVolume(ctx, fresh[i], api.DeleteOptions{})
			err = errors.Join(err, failed)
		}
	}()
	for _, m := range point.Members {
		each := api.VolumeSpec{Name: cloneName(m.Volume, point, spec.Name), Access: spec.Access,
			Hosts: spec.Hosts, Class: spec.Class, Exclusive: spec.Exclusive}
		v, isNew, err := NewClones(s.service).Create(ctx, api.VolumeByID(m.VolumeID),
			api.CloneSpec{VolumeSpec: each, Snapshot: m.SnapshotID, Flatten: spec.Flatten})
		if err != nil {
			return nil, false, err
		}
		if clones = append(clones, api.VolumeByID(v.ID)); isNew {
			fresh = append(fresh, api.VolumeByID(v.ID))
		}
	}
	return s.Create(ctx, api.GroupSpec{Name: spec.Name, Volumes: clones, Exclusive: spec.Exclusive})
}
