package service

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// Groups executes the requests about volume groups and their snapshots.
type Groups struct {
	service *Service
	cluster gateway
}

// NewGroups returns the part of a service that deals with groups.
func NewGroups(s *Service) Groups { return Groups{s, s.cluster} }

// findGroup finds a group by name or id.
func findGroup(st *Status, name string) (*api.Group, error) {
	return orNotFound(first(st.Cluster.Groups, func(g *api.Group) bool {
		return g.Name == name || api.GroupByID(g.ID) == name
	}), "group", name)
}

// findMembers finds the volumes of a new group or of a group snapshot. Each counts once.
func findMembers(st *Status, names []string) (ids []raid.VolumeID, _ error) {
	if len(names) == 0 {
		return nil, invalid("name at least one volume")
	}
	for _, name := range names {
		v, err := findVolume(st, name)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(ids, v.ID) {
			ids = append(ids, v.ID)
		}
	}
	return ids, nil
}

// sameVolumes reports whether two lists without duplicates have the same volumes, in any order.
func sameVolumes(have []uint64, want []raid.VolumeID) bool {
	lacks := func(id raid.VolumeID) bool { return !slices.Contains(have, uint64(id)) }
	return len(have) == len(want) && !slices.ContainsFunc(want, lacks)
}

// List lists the groups by name.
func (s Groups) List(ctx context.Context) ([]api.Group, error) {
	st, err := s.cluster.status(ctx)
	if err != nil {
		return nil, err
	}
	return append([]api.Group{}, st.Cluster.Groups...), nil
}

// Get returns one group.
func (s Groups) Get(ctx context.Context, name string) (*api.Group, error) {
	_, it, err := s.cluster.read(ctx, Ref{Name: name, Group: true})
	if rejectedAs(err, refusal.NotFound) { // another node may have created it a moment ago
		return s.latest(ctx, name)
	}
	if err != nil {
		return nil, err
	}
	return it.group, nil
}

// latest is Get for a change.
func (s Groups) latest(ctx context.Context, name string) (*api.Group, error) {
	if err := s.cluster.node.Barrier(ctx); err != nil {
		return nil, err
	}
	_, it, err := s.cluster.read(ctx, Ref{Name: name, Group: true})
	if err != nil {
		return nil, err
	}
	return it.group, nil
}

// Create creates a group, or returns the existing one with the same name and members, and false.
func (s Groups) Create(ctx context.Context, spec api.GroupSpec) (_ *api.Group, created bool, _ error) {
	c, err := s.createCommand(ctx, spec, newResult(false))
	if err != nil {
		return nil, false, err
	}
	_, err = s.cluster.propose(ctx, c)
	created = err == nil
	if !created && (spec.Exclusive || !rejectedAs(err, refusal.Exists)) {
		return nil, false, err
	}
	if created && s.service.Replication != nil {
		s.service.Replication.unite(ctx, spec.Name)
	}
	g, err := s.Get(ctx, spec.Name)
	if err == nil && !created && !sameVolumes(g.VolumeIDs, c.Volumes) {
		return nil, false, fail(api.CodeExists, "choose another name",
			"group %s already exists with other members: %s", g.Name, membership.ShortList(g.Volumes))
	}
	return g, created, err
}

// PreviewCreate describes the retention that Create would lower.
func (s Groups) PreviewCreate(ctx context.Context, spec api.GroupSpec) (*api.Result, error) {
	result := newResult(true)
	_, err := s.createCommand(ctx, spec, result)
	return result, err
}

func (s Groups) createCommand(ctx context.Context, spec api.GroupSpec, result *api.Result) (
	*membership.GroupCreate, error) {
	if err := checkGroupName(spec.Name); err != nil {
		return nil, err
	}
	st, err := s.cluster.about(spec.Volumes...).latest(ctx)
	if err != nil {
		return nil, err
	}
	c := &membership.GroupCreate{Name: spec.Name, CreatedMs: time.Now().UnixMilli()}
	if c.Volumes, err = findMembers(st, spec.Volumes); err != nil {
		return nil, err
	}
	return c, s.service.checkRetention(ctx, st, c, result)
}

// checkGroupName rejects the names that the cluster would accept, but that no path can contain.
func checkGroupName(name string) error {
	if name == "." || name == ".." {
		return invalid("the name %q would be mistaken for a path", name)
	}
	return nil
}

// Update adds or removes members.
func (s Groups) Update(ctx context.Context, name string, change api.GroupUpdate) (*api.Group, error) {
	switch {
	case len(change.Add) > 0 && len(change.Remove) > 0:
		return nil, invalid("give either add or remove")
	case change.Force && len(change.Remove) == 0:
		return nil, invalid("force is an option of remove")
	case change.DryRun && len(change.Remove) == 0:
		return nil, invalid("dry_run is an option of remove")
	}
	st, g, err := lookUp(ctx, s.cluster.latest, findGroup, name)
	if err != nil {
		return nil, err
	}
	c, volumes, err := memberCommand(st, g, change)
	if err != nil {
		return nil, err
	}
	var warnings []string
	planned := newResult(change.DryRun)
	switch err = s.service.checkRetention(ctx, st, c, planned); {
	case err != nil:
	case g.Closed == "" && len(change.Remove) > 0 && shrinkable(st, g, volumes):
		warnings, err = s.service.Replication.removeMembers(ctx, st, g, volumes, change.DryRun)
	case len(change.Remove) > 0:
		if err = checkRemovable(st, g, volumes); err == nil || change.Force {
			err = s.cluster.apply(ctx, c, planned)
		}
	case g.Replication != nil:
		warnings, err = s.service.Replication.addMembers(ctx, st, g, volumes)
	default:
		_, err = s.cluster.propose(ctx, c)
		if err == nil && s.service.Replication != nil {
			s.service.Replication.unite(ctx, g.Name)
		}
	}
	if err != nil {
		return nil, err
	}
	if g, err = s.Get(ctx, api.GroupByID(g.ID)); err != nil {
		return nil, err
	}
	changed := *g // the status is shared
	changed.Warnings = slices.Concat(g.Warnings, warnings, planned.Warnings)
	return &changed, nil
}

// PreviewUpdate describes the retention that Update would lower.
func (s Groups) PreviewUpdate(ctx context.Context, name string, change api.GroupUpdate) (*api.Result, error) {
	st, g, err := lookUp(ctx, s.cluster.latest, findGroup, name)
	if err != nil {
		return nil, err
	}
	c, _, err := memberCommand(st, g, change)
	if err != nil {
		return nil, err
	}
	result := newResult(true)
	return result, s.service.checkRetention(ctx, st, c, result)
}

// memberCommand returns the command of a change, and the volumes that it adds or removes.
func memberCommand(st *Status, g *api.Group, change api.GroupUpdate) (membership.Body, []raid.VolumeID, error) {
	volumes, err := findMembers(st, slices.Concat(change.Add, change.Remove))
	id := membership.GroupID(g.ID)
	if len(change.Remove) > 0 {
		return &membership.GroupRemove{Group: id, Volumes: volumes, Force: change.Force}, volumes, err
	}
	return &membership.GroupAdd{Group: id, Volumes: volumes}, volumes, err
}

// Delete deletes a group and its group snapshots.
func (s Groups) Delete(ctx context.Context, name string, opt api.ActionOptions) (*api.Result, error) {
	st, g, err := lookUp(ctx, s.cluster.latest, findGroup, name)
	if err != nil {
		return nil, err
	}
	result := newResult(opt.DryRun,
		fmt.Sprintf("Group %s will be deleted. Its volumes and their own snapshots are kept.", g.Name))
	have, err := s.Snapshots(ctx, api.GroupSnapshotQuery{Group: api.GroupByID(g.ID)})
	if err != nil {
		return nil, err
	}
	manual := map[string]string{}
	for _, x := range have {
		if x.Kind == api.GroupSnapshotManual || x.Kind == api.GroupSnapshotUndo {
			manual[x.ID] = x.Name
		}
	}
	if len(have) > 0 {
		result.Effects = append(result.Effects,
			describeSnapshots(ctx, "group snapshots", len(have), "will be permanently deleted", manual))
	}
	c := &membership.GroupDelete{Group: membership.GroupID(g.ID), Sets: true}
	if len(manual) > 0 && lacksConfirmation(ctx) {
		next := "to delete them too, add delete_snapshots=true, or run: " + refusal.Command("group", "delete", g.Name)
		return nil, cmp.Or(s.cluster.apply(ctx, c, newResult(true)), // no option overrides these refusals
			fail(api.CodeInUse, next, "group %s has manual group snapshots", g.Name))
	}
	if err := s.service.checkRetention(ctx, st, c, result); err != nil {
		return nil, err
	}
	return result, s.cluster.apply(ctx, c, result)
}

// SetSchedule replaces a group's snapshot schedule.
func (s Groups) SetSchedule(ctx context.Context, name string, x api.Schedule) (*api.Schedule, error) {
	g, c, err := s.scheduleCommand(ctx, name, x)
	if err != nil {
		return nil, err
	}
	preview := func() (*api.Result, error) { return s.PreviewSchedule(ctx, api.GroupByID(g.ID), x) }
	if err := checkLoss(ctx, preview); err != nil {
		return nil, err
	}
	if _, err := s.cluster.propose(ctx, c); err != nil {
		return nil, err
	}
	if g, err = s.Get(ctx, api.GroupByID(g.ID)); err != nil {
		return nil, err
	}
	return &g.Schedule, nil
}

// scheduleCommand finds a group, and checks its new schedule.
func (s Groups) scheduleCommand(ctx context.Context, name string, x api.Schedule) (
	*api.Group, *membership.GroupSchedule, error) {
	g, err := s.latest(ctx, name)
	if err != nil {
		return nil, nil, err
	}
	state, err := s.service.node.State(ctx)
	if err != nil {
		return nil, nil, err
	}
	x, err = checkSchedule(x, state.FeatureLevel)
	return g, &membership.GroupSchedule{Group: membership.GroupID(g.ID), Schedule: membership.SetSchedule(x),
		TimeMs: time.Now().UnixMilli()}, err
}

// checkLeavesGroups returns why groups keep a volume from being deleted. Otherwise it adds the
// effects on them to the result.
func (s *Service) checkLeavesGroups(ctx context.Context, v *report.VolumeStatus, result *api.Result) error {
	state, err := s.node.State(ctx)
	if err != nil {
		return err
	}
	if err := (&membership.Delete{Vol: v.ID}).CheckGroups(state); err != nil {
		return fail(api.CodeInUse, "", "%v", err)
	}
	if v.Group != "" {
		result.Effects = append(result.Effects, fmt.Sprintf("It leaves group %s.", v.Group))
	}
	breaks := func(x *membership.Set) bool { return x.Kind == membership.SetScheduled && x.Member(v.ID) != nil }
	if slices.ContainsFunc(state.Groups.Sets, breaks) {
		result.Warnings = append(result.Warnings, "The scheduled group snapshots that contain it become incomplete.")
	}
	return nil
}
