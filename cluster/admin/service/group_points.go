package service

import (
	"context"
	"errors"
	"strings"

	"clade/cluster/api"
	"clade/membership"
)

// A replica's recovery points have no rows in the cluster metadata, so the members' owners are
// asked for them. Operators can list, clone and promote them like group snapshots.

// recoveryPoints lists the complete recovery points of a replica. g may be nil.
func (s Groups) recoveryPoints(ctx context.Context, g *api.Group) ([]api.GroupSnapshot, error) {
	if g == nil || g.Replication == nil || g.Replication.Role != api.RoleReplica {
		return nil, nil
	}
	return s.service.Replication.Groups.groups.Points(ctx, membership.GroupID(g.ID))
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
