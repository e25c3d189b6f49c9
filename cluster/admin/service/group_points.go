package service

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
)

// A replica's recovery points have no rows in the cluster metadata, so the members' owners are
// asked for them. Operators can list, clone and promote them like group snapshots.

// historyWait is how long a request waits for a member without an owner.
const historyWait = 3 * time.Second

func allServed(st *Status, g *api.Group) bool {
	return !slices.ContainsFunc(membersOf(st, g), func(v *report.VolumeStatus) bool { return v == nil || !v.Served() })
}

// ifMemberIsLost says how a group continues without one of its members.
func ifMemberIsLost(v *report.VolumeStatus) string {
	next := refusal.Command("group", "remove", v.Group, v.Address, "--force")
	switch x := v.Replication; {
	case x == nil || x.Group == "" || x.Added:
	case x.Role == api.RolePrimary:
		next = report.LinkCommand(x, "stop") + ", then " + next
	default:
		next = report.LinkCommand(x, "stop") + ", then " + refusal.Command("group", "delete", v.Group) +
			", then promote each of the other members with --force --at the same recovery point"
	}
	return "If it is lost permanently: " + next
}

// recoveryPoints lists the complete recovery points of a group that is or was a replica. It fails
// unless every member answers.
func (s Groups) recoveryPoints(ctx context.Context, g *api.Group) ([]api.GroupSnapshot, error) {
	if s.service.Replication == nil {
		return nil, nil
	}
	members := collect(g.VolumeIDs, func(id *uint64) string { return api.VolumeByID(*id) })
	st, _, err := s.cluster.about(members...).await(ctx, historyWait, func(st *Status) bool { return allServed(st, g) })
	if err != nil {
		return nil, err
	}
	for _, v := range membersOf(st, g) {
		switch {
		case v == nil:
			return nil, fail(api.CodeConflict, "repeat the command", "group %s has just been changed", g.Name)
		case !v.Served():
			return nil, fail(api.CodeConflict, "see clade status. "+ifMemberIsLost(v),
				"the recovery points of group %s are unknown while volume %s is not served", g.Name, v.Title())
		}
	}
	points, err := s.service.Replication.links.Points(ctx, membership.GroupID(g.ID), g.IsReplica())
	markSuspect(st, points)
	return points, err
}

// markSuspect marks the group snapshots of damaged volumes. A scrub cannot tell which snapshots
// share a lost block.
func markSuspect(st *Status, list []api.GroupSnapshot) {
	damaged := map[uint64]bool{}
	for i := range st.Cluster.Volumes {
		if v := &st.Cluster.Volumes[i]; v.HasLostData() || (v.IsReplica() && v.Replication.Damaged) {
			damaged[uint64(v.ID)] = true
		}
	}
	for i, x := range list {
		list[i].Suspect = slices.ContainsFunc(x.Members, func(m api.GroupMember) bool { return damaged[m.VolumeID] })
	}
}

// listedPoints is recoveryPoints for a list, in which an unserved member must not hide the group
// snapshots of a primary. No change may be based on the result. g may be nil.
func (s Groups) listedPoints(ctx context.Context, st *Status, g *api.Group) ([]api.GroupSnapshot, error) {
	switch {
	case g == nil, !g.IsReplica() && !allServed(st, g):
		return nil, nil
	case g.Replication != nil:
		return s.recoveryPoints(ctx, g)
	}
	ctx, cancel := context.WithTimeout(ctx, historyWait)
	defer cancel()
	points, _ := s.recoveryPoints(ctx, g)
	return points, nil
}

// findPoint returns the recovery point GROUP@NAME, or else notFound.
func (s Groups) findPoint(ctx context.Context, name string, notFound error) (*api.GroupSnapshot, error) {
	group, rest, _ := strings.Cut(name, "@")
	g, err := s.Get(ctx, group)
	if err != nil && AsError(err).Refused {
		return nil, notFound
	}
	if err != nil {
		return nil, err
	}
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
			_, v, failed := lookUp(ctx, s.cluster.about(fresh[i]).latest, findVolume, fresh[i])
			if failed == nil {
				_, failed = s.service.discard(ctx, v)
			}
			err = errors.Join(err, failed)
		}
	}()
	for _, m := range point.Members {
		each := api.VolumeSpec{Name: cloneName(m.Volume, point, spec.Name), Access: spec.Access,
			Hosts: spec.Hosts, NVMe: spec.NVMe, Class: spec.Class, Exclusive: spec.Exclusive}
		v, isNew, err := s.service.Clones.Create(ctx, api.VolumeByID(m.VolumeID),
			api.CloneSpec{VolumeSpec: each, Snapshot: m.SnapshotID, Flatten: spec.Flatten})
		if err != nil {
			return nil, false, err
		}
		clones = append(clones, api.VolumeByID(v.ID))
		if isNew {
			fresh = append(fresh, api.VolumeByID(v.ID))
		}
	}
	return s.Create(ctx, api.GroupSpec{Name: spec.Name, Volumes: clones, Exclusive: spec.Exclusive})
}
