package service

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
)

// withRoles finds a replicated group, once the owners of all members are reporting.
func (s GroupReplication) withRoles(ctx context.Context, group string) (*api.Group, []*report.VolumeStatus, error) {
	st, g, err := lookUp(ctx, s.r.ready, findReplicatedGroup, group)
	for i := 0; err == nil && i < len(g.VolumeIDs); i++ {
		st, err = s.r.awaitReported(ctx, raid.VolumeID(g.VolumeIDs[i]))
	}
	if err == nil {
		g, err = findReplicatedGroup(st, api.GroupByID(g.ID))
	}
	if err != nil {
		return nil, nil, err
	}
	return g, membersOf(st, g), nil
}

func allHave(role string, members []*report.VolumeStatus) bool {
	return !slices.ContainsFunc(members, func(v *report.VolumeStatus) bool {
		return v.IsReplica() != (role == api.RoleReplica)
	})
}

// checkClosed refuses a command while hosts use any member.
func (s GroupReplication) checkClosed(ctx context.Context, members []*report.VolumeStatus, force bool,
	result *api.Result, verb string) error {
	for _, v := range members {
		if err := s.r.cluster.checkClosed(ctx, v, force, result, "replication", verb, "--group", v.Group); err != nil {
			return err
		}
	}
	return nil
}

// Demote makes all members replicas, after a final recovery point. Repeating it changes nothing.
func (s GroupReplication) Demote(ctx context.Context, group string, opt api.DemoteOptions) (*api.Result, error) {
	g, members, err := s.withRoles(ctx, group)
	if err != nil {
		return nil, err
	}
	x := g.Replication
	if allHave(api.RoleReplica, members) {
		return unchanged(opt.DryRun, x), nil
	}
	result := demotion(opt.DryRun, x)
	if err := s.checkClosed(ctx, members, opt.Force, result, "demote"); err != nil {
		return nil, err
	}
	warnings, err := s.groups.Demote(ctx, membership.GroupID(g.ID), opt)
	result.Warnings = append(result.Warnings, warnings...)
	if opt.DryRun {
		return result, err
	}
	if s.audit(ctx, "demote", g, "", err); err != nil {
		return nil, err
	}
	result.Replication, err = s.await(ctx, g, func(x *api.Replication) bool {
		return x == nil || x.Role == api.RoleReplica
	})
	return result, err
}

// Promote makes a group the primary, with one consistent recovery point.
func (s GroupReplication) Promote(ctx context.Context, group string, opt api.PromoteOptions) (*api.Result, error) {
	if opt.At != "" && !opt.Force {
		return nil, invalid("promoting an older recovery point discards writes, so it needs force")
	}
	g, members, err := s.withRoles(ctx, group)
	if err != nil {
		return nil, err
	}
	x := g.Replication
	switch primary := allHave(api.RolePrimary, members); {
	case primary && opt.At != "":
		return nil, fail(api.CodeConflict, returnTo(x, opt.At), "group %s is already primary", g.Name)
	case primary:
		return unchanged(opt.DryRun, x), nil
	}
	chosen, err := s.groups.Promote(ctx, membership.GroupID(g.ID), opt)
	result := newResult(opt.DryRun,
		fmt.Sprintf("Group %s is primary. No writes were lost. Its replica is now %s.", g.Name, report.FarSide(x)))
	detail := ""
	switch {
	case !allHave(api.RoleReplica, members), opt.Force && chosen == nil:
		result.Effects[0] = fmt.Sprintf("Group %s is primary: an earlier promotion is completed.", g.Name)
	case opt.Force:
		name, age := chosen.Name, time.Since(time.UnixMilli(chosen.TimeMs)).Seconds()
		if name == x.CurrentPoint && !x.Empty { // the primary may have been unchanged since
			age = min(age, x.LagSeconds)
		}
		describeForcedPoint(result, x, "recovery point "+name, age, x.Own && name == x.CurrentPoint)
		detail = fmt.Sprintf(" --force, with data that is %s old", report.SecondsText(age))
		for _, volume := range chosen.Closed {
			result.Effects[0] += fmt.Sprintf(" Volume %s is not part of that recovery point, "+
				"because it was added later. It stays closed to hosts, and leaves the group.", volume)
			members = slices.DeleteFunc(members, func(v *report.VolumeStatus) bool { return v.Name == volume })
		}
	}
	closed := slices.DeleteFunc(members, func(v *report.VolumeStatus) bool { return v.Access != report.AccessNobody })
	if len(closed) > 0 {
		result.Effects = append(result.Effects, "No host may use these yet (see clade volume attach): "+
			strings.Join(collect(closed, func(v **report.VolumeStatus) string { return (*v).Address }), ", "))
	}
	if opt.DryRun {
		return result, err
	}
	if s.audit(ctx, "promote", g, detail, err); err != nil {
		return nil, err
	}
	// Stopped replicas become volumes without a role.
	result.Replication, err = s.await(ctx, g, func(x *api.Replication) bool {
		return x == nil || x.Role == api.RolePrimary || x.Group == ""
	})
	return result, err
}

// Resync keeps the members' contents as snapshots, and makes the group a replica of the other side.
func (s GroupReplication) Resync(ctx context.Context, group string, opt api.DemoteOptions) (*api.Result, error) {
	g, members, err := s.withRoles(ctx, group)
	if err != nil {
		return nil, err
	}
	result := newResult(opt.DryRun, fmt.Sprintf("Group %s becomes a replica, and receives the contents of %s. "+
		"The present contents of its volumes are kept as snapshots.", g.Name, report.FarSide(g.Replication)))
	// The peer is asked first, so that nobody unmounts the only primary in vain.
	id, trial := membership.GroupID(g.ID), api.DemoteOptions{DryRun: true, Force: opt.Force}
	_, warnings, err := s.groups.Resync(ctx, id, trial, true)
	if err != nil {
		return nil, err
	}
	result.Warnings = append(result.Warnings, warnings...)
	despiteHosts := opt.Force
	for i, v := range members {
		gone := openOnlyBeforeOutage(v)
		if err := s.checkClosed(ctx, members[i:i+1], opt.Force || gone, result, "resync"); err != nil {
			return nil, err
		}
		despiteHosts = despiteHosts || gone
	}
	if opt.DryRun {
		return result, nil
	}
	result.UndoSnapshot, _, err = s.groups.Resync(ctx, id, opt, despiteHosts)
	if s.audit(ctx, "resync", g, "", err); err != nil {
		return nil, err
	}
	x, err := s.await(ctx, g, func(x *api.Replication) bool { return x == nil || following(x) })
	if err != nil || x == nil {
		return result, err
	}
	kept := ""
	if result.UndoSnapshot != "" {
		kept = " The previous contents of its volumes are kept as the snapshots " + result.UndoSnapshot + "."
	}
	describeResync(result, kept, g.Replication, x)
	return result, nil
}
