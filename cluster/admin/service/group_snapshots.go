package service

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"clade/cluster/api"
	"clade/cluster/core/groups"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
)

// foundSet is a group snapshot, which package membership calls a set, and the state that has it.
type foundSet struct {
	*membership.Set
	state *membership.State
}

func (x foundSet) name() string { return x.state.Groups.SetName(x.Set) }

// described names the group snapshot in a sentence.
func (x foundSet) described() string {
	return fmt.Sprintf("%s of %s", x.name(), createdText(&wire.Snapshot{CreatedMs: x.TimeMs}))
}

func (x foundSet) resource() *api.GroupSnapshot {
	out := &api.GroupSnapshot{ID: x.ID.String(), Name: x.Name, CreatedMs: x.TimeMs, Kind: string(x.Kind),
		PauseUs: x.PauseUs, Complete: x.Complete()}
	if x.Group != 0 {
		out.Group = x.state.Groups.Name(x.Group)
	}
	out.Members = collect(x.Members, func(m *membership.SetMember) api.GroupMember {
		id := x.SnapshotID(m.Vol)
		member := api.GroupMember{VolumeID: uint64(m.Vol), SnapshotID: hex.EncodeToString(id[:]),
			SizeBytes: m.SizeBytes, Lost: m.Lost}
		if v := x.state.Volume(m.Vol); v != nil {
			member.Volume = v.Name
		}
		return member
	})
	return out
}

// findSet finds a group snapshot by its id, as GROUP@NAME, or without a group as @NAME or NAME.
func (s Groups) findSet(ctx context.Context, read func(context.Context) (*Status, error), name string) (
	*Status, foundSet, error) {
	st, err := read(ctx)
	if err != nil {
		return nil, foundSet{}, err
	}
	state, err := s.service.node.State(ctx)
	if err != nil {
		return nil, foundSet{}, err
	}
	var x *membership.Set
	next := "see: clade group snapshots"
	switch group, rest, qualified := strings.Cut(name, "@"); {
	case qualified && group != "":
		g, err := findGroup(st, group)
		if err != nil {
			return nil, foundSet{}, err
		}
		x, next = state.Groups.SetNamed(membership.GroupID(g.ID), rest), next+" "+refusal.Quote(g.Name)
		name = g.Name + "@" + rest // the caller may have given the group's id
	case qualified:
		x = state.Groups.SetNamed(0, rest)
	default:
		id, notID := membership.ParseSetID(name)
		x = state.Groups.Set(id)
		if notID != nil {
			x, next = state.Groups.SetNamed(0, name), "write GROUP@NAME; "+next
		}
	}
	if x == nil || x.Kind == membership.SetBackup {
		return nil, foundSet{}, fail(api.CodeNotFound, next, "there is no group snapshot %.300q", name)
	}
	return st, foundSet{x, state}, nil
}

// Snapshots lists the group snapshots that a query selects, oldest first.
func (s Groups) Snapshots(ctx context.Context, query api.GroupSnapshotQuery) ([]api.GroupSnapshot, error) {
	st, err := s.cluster.status(ctx)
	if err != nil {
		return nil, err
	}
	var group *api.Group
	if query.Group != "" {
		if group, err = findGroup(st, query.Group); err != nil {
			return nil, err
		}
	}
	state, err := s.service.node.State(ctx)
	if err != nil {
		return nil, err
	}
	list := []api.GroupSnapshot{}
	for _, x := range state.Groups.Sets {
		// The row of a recovery point exists only for a moment, on the primary.
		if (group == nil || uint64(x.Group) == group.ID) && !x.Kind.Internal() {
			list = append(list, *foundSet{x, state}.resource())
		}
	}
	markSuspect(st, list)
	points, err := s.listedPoints(ctx, st, group)
	if len(points) > 0 {
		list = append(list, points...)
		slices.SortStableFunc(list, func(a, b api.GroupSnapshot) int { return cmp.Compare(a.CreatedMs, b.CreatedMs) })
	}
	unwanted := func(x api.GroupSnapshot) bool { return query.Name != "" && x.Name != query.Name }
	return slices.DeleteFunc(list, unwanted), err
}

// Snapshot returns one group snapshot.
func (s Groups) Snapshot(ctx context.Context, name string) (*api.GroupSnapshot, error) {
	_, x, err := s.findSet(ctx, s.cluster.status, name)
	if rejectedAs(err, refusal.NotFound) { // another node may have taken it a moment ago
		_, x, err = s.findSet(ctx, s.cluster.latest, name)
	}
	if rejectedAs(err, refusal.NotFound) {
		return s.findPoint(ctx, name, err)
	}
	if err != nil {
		return nil, err
	}
	return x.resource(), nil
}

// CreateSnapshot takes a group snapshot, or returns the existing one of the same name and source,
// and false.
func (s Groups) CreateSnapshot(ctx context.Context, spec api.GroupSnapshotSpec) (
	_ *api.GroupSnapshot, created bool, _ error) {
	q, err := s.takeRequest(ctx, spec)
	if err != nil {
		return nil, false, err
	}
	set, err := s.take(ctx, q)
	if err == nil {
		x, err := s.Snapshot(ctx, set.ID.String())
		return x, true, err
	}
	if spec.Exclusive || !rejectedAs(err, refusal.Exists) {
		return nil, false, err
	}
	existing, missing := s.Snapshot(ctx, spec.Group+"@"+spec.Name)
	if missing != nil {
		return nil, false, err // one of the volumes has a snapshot of that name
	}
	have := collect(existing.Members, func(m *api.GroupMember) uint64 { return m.VolumeID })
	if spec.Group == "" && !sameVolumes(have, q.Volumes) {
		return nil, false, fail(api.CodeExists, "choose another name",
			"group snapshot %q already exists with other volumes", spec.Name)
	}
	return existing, false, nil
}

func (s Groups) takeRequest(ctx context.Context, spec api.GroupSnapshotSpec) (*groups.Request, error) {
	if (spec.Group == "") == (len(spec.Volumes) == 0) {
		return nil, invalid("give either a group or a list of volumes")
	}
	if err := checkSnapshotName(spec.Name); err != nil {
		return nil, err
	}
	st, err := s.cluster.latest(ctx)
	if err != nil {
		return nil, err
	}
	q := &groups.Request{Op: groups.Take, Name: spec.Name}
	if spec.Group == "" {
		q.Volumes, err = findMembers(st, spec.Volumes)
		return q, err
	}
	g, err := findGroup(st, spec.Group)
	if err != nil {
		return nil, err
	}
	q.Group = membership.GroupID(g.ID)
	return q, nil
}

// DeleteSnapshot deletes a group snapshot with all of its members.
func (s Groups) DeleteSnapshot(ctx context.Context, name string, opt api.ActionOptions) (*api.Result, error) {
	_, x, err := s.findSet(ctx, s.cluster.latest, name)
	if rejectedAs(err, refusal.NotFound) {
		return s.deletePoint(ctx, name, opt, err)
	}
	if err != nil {
		return nil, err
	}
	if x.Kind == membership.SetPoint {
		return nil, fail(api.CodeInUse, "see: clade replication status",
			"group snapshot %q is a recovery point, which only replication deletes", x.name())
	}
	result := newResult(opt.DryRun, fmt.Sprintf("Group snapshot %s will be permanently deleted.", x.described()),
		"The volumes and their other snapshots are not affected.")
	return result, s.cluster.apply(ctx, &membership.SetDelete{Set: x.ID}, result)
}

// Rollback returns all members of a group to a group snapshot. Their previous contents become
// another group snapshot.
func (s Groups) Rollback(ctx context.Context, name string, opt api.RollbackOptions) (*api.Result, error) {
	if opt.UndoPrefix != "" {
		return nil, invalid("undo_prefix applies only to the rollback of a volume")
	}
	st, x, err := s.findSet(ctx, s.cluster.latest, name)
	if rejectedAs(err, refusal.NotFound) {
		return nil, s.refusePointRollback(ctx, name, err)
	}
	if err != nil {
		return nil, err
	}
	result := newResult(opt.DryRun)
	var members []string
	if g := x.state.Groups.Group(x.Group); g != nil { // without one, the cluster refuses
		for _, vol := range g.Volumes {
			v := st.volumeByID(vol)
			if v == nil { // it is newer than the status, and its owner checks it too
				continue
			}
			members = append(members, v.Name)
			users, err := s.cluster.overriddenUsers(ctx, v, opt.Force, "group", "rollback", x.name())
			if err != nil {
				return nil, err
			}
			for _, hosts := range users {
				result.Warnings = append(result.Warnings, inUseWarning(v.Address, hosts))
			}
		}
		for _, m := range x.Members {
			if v := x.state.Volume(m.Vol); v != nil && !m.Lost && !slices.Contains(g.Volumes, m.Vol) {
				include := refusal.Command("group", "add", g.Name, v.Name)
				if v.Trash != nil {
					include = refusal.Command("volume", "undelete", v.Name)
				}
				result.Warnings = append(result.Warnings, fmt.Sprintf("Volume %s is in this group snapshot, but has "+
					"left the group, and is not rolled back. To include it: %s", v.Name, include))
			}
		}
	}
	result.Effects = []string{
		fmt.Sprintf("The volumes %s return to group snapshot %s.", strings.Join(members, ", "), x.described()),
		"Their previous contents are kept as a new group snapshot, and newer ones remain."}
	q := &groups.Request{Op: groups.Rollback, Set: x.ID, Force: opt.Force}
	reply, err := s.cluster.act(ctx, wire.AdminRequest{Kind: wire.KindGroup, Group: q}, result)
	if err != nil {
		return nil, err
	}
	if reply.Set != nil {
		result.UndoSnapshot = reply.Set.Name
	}
	return result, nil
}
