package service

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// SnapshotRules lists the snapshot schedules for labels and for all volumes.
func (s *Service) SnapshotRules(ctx context.Context) ([]api.SnapshotRule, error) {
	state, err := s.node.State(ctx)
	if err != nil {
		return nil, err
	}
	return collect(state.Groups.Rules, func(x *membership.SnapshotRule) api.SnapshotRule {
		return api.SnapshotRule{Label: x.Label, All: x.Label == "", Schedule: api.Schedule(x.Schedule)}
	}), nil
}

// SetSnapshotRule adds, replaces or removes the snapshot schedule of a label, or of all volumes.
func (s *Service) SetSnapshotRule(ctx context.Context, x api.SnapshotRule, opt api.ActionOptions) (*api.Result, error) {
	if x.All == (x.Label != "") {
		return nil, invalid("give either a label or all")
	}
	if err := s.node.Barrier(ctx); err != nil {
		return nil, err
	}
	before, err := s.node.State(ctx)
	if err != nil {
		return nil, err
	}
	if x.Schedule, err = checkSchedule(x.Schedule, before.FeatureLevel); err != nil {
		return nil, err
	}
	c := &membership.SnapshotRule{Label: x.Label, Schedule: membership.SetSchedule(x.Schedule),
		TimeMs: time.Now().UnixMilli()}
	st, err := s.cluster.status(ctx)
	if err != nil {
		return nil, err
	}
	after, r := before.DryRun(c)
	if r.Err != nil {
		return nil, fail(string(refusal.CodeOf(r.Err)), "", "%v", r.Err)
	}
	result := newResult(opt.DryRun)
	describeRule(before, after, st.Cluster.Volumes, c, result)
	if lowered := s.loweredByRule(ctx, before, after, st.Cluster.Volumes); len(lowered) > 0 {
		result.Loss = "That lowers the retention of " + membership.ShortList(lowered) +
			". With their next snapshot, those that no schedule retains are permanently deleted."
	}
	if !opt.DryRun {
		_, err = s.cluster.propose(ctx, c)
	}
	return result, err
}

func describeRule(before, after *membership.State, volumes []report.VolumeStatus, c *membership.SnapshotRule,
	result *api.Result) {
	subject := "Every volume"
	if c.Label != "" {
		subject += " with the label " + c.Label
	}
	want := wire.Schedule(c.Schedule)
	i := slices.IndexFunc(before.Groups.Rules, func(x membership.SnapshotRule) bool { return x.Label == c.Label })
	switch {
	case want.Off() && i < 0:
		result.Effects = []string{"There is no such schedule."}
		return
	case want.Off():
		result.Effects = []string{"The schedule is removed. Its snapshots stay, unless another schedule applies."}
		return
	}
	var selected, thick, waiting []string
	for i := range volumes {
		x, v := &volumes[i], after.Volume(volumes[i].ID)
		if v == nil || !coveredBy(after, v, c.Label) {
			continue
		}
		selected = append(selected, v.Name)
		if v.Pool == nil {
			thick = append(thick, v.Name)
		}
		if want.Delete && !after.CombinedSchedule(v, ownSchedule(x)).Delete {
			waiting = append(waiting, v.Name)
		}
	}
	result.Effects = []string{subject + " " + ScheduleText(want) + ".",
		fmt.Sprintf("That covers %s, and future volumes.", cmp.Or(membership.ShortList(selected), "no volume yet"))}
	if len(thick) > 0 {
		result.Warnings = append(result.Warnings, "With snapshots, a thick volume can run out of space, and may be "+
			"lost entirely if more disks fail than its layout tolerates. This applies to: "+membership.ShortList(thick))
	}
	if len(waiting) > 0 {
		result.Warnings = append(result.Warnings, "On full disks, these keep their snapshots, because another of "+
			"their schedules lacks --when-full delete: "+membership.ShortList(waiting))
	}
}

// coveredBy reports whether a label selects a volume, or another member of its group.
func coveredBy(state *membership.State, v *membership.Volume, label string) bool {
	g := state.Groups.Of(v.ID())
	return v.SelectedBy(label) || (g != nil && slices.ContainsFunc(g.Volumes, func(id raid.VolumeID) bool {
		return state.Volume(id).SelectedBy(label)
	}))
}

func ownSchedule(v *report.VolumeStatus) membership.SetSchedule {
	if v.Space == nil {
		return membership.SetSchedule{}
	}
	return membership.SetSchedule(v.Space.Schedule)
}

// leftoversWait bounds the search for old snapshots, because some volumes may not be served.
const leftoversWait = 5 * time.Second

// loweredByRule names the volumes that a change of the rules can cost existing snapshots.
func (s *Service) loweredByRule(ctx context.Context, before, after *membership.State,
	volumes []report.VolumeStatus) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, leftoversWait)
	defer cancel()
	for i := range volumes {
		x, v := &volumes[i], before.Volume(volumes[i].ID)
		if v == nil || x.Space == nil || (x.Space.Known && x.Space.Snapshots == 0) {
			continue
		}
		old, want := before.CombinedSchedule(v, ownSchedule(x)), after.CombinedSchedule(v, ownSchedule(x))
		begins := wire.Schedule(old).Off() && !wire.Schedule(want).Off()
		if lowers(old, want) || (begins && s.expiresLeftovers(ctx, x, wire.Schedule(want))) {
			names = append(names, v.Name)
		}
	}
	return names
}

// expiresLeftovers reports whether a new schedule deletes snapshots that an ended schedule has
// left. If the snapshots cannot be listed, it assumes so.
func (s *Service) expiresLeftovers(ctx context.Context, v *report.VolumeStatus, want wire.Schedule) bool {
	has, err := s.node.Snapshots(ctx, v.ID)
	if err != nil {
		return true
	}
	var scheduled []blockmap.Snapshot
	for _, x := range has.Snapshots {
		if x.Scheduled && (x.Set != "") == (v.Group != "") { // for a member, rules take group snapshots
			scheduled = append(scheduled, blockmap.Snapshot{Name: x.Name, TimeMs: x.CreatedMs})
		}
	}
	return describeScheduleChange(v.Name, wire.Schedule{}, want, scheduled).Loss != ""
}

// atLeast raises a schedule's counts to those of another.
func atLeast(s, other wire.Schedule) wire.Schedule {
	return wire.Schedule(membership.SetSchedule(s).AtLeast(membership.SetSchedule(other)))
}

// lowers reports whether a new schedule has lower counts than the old one. Without any schedule,
// all snapshots stay.
func lowers(old, want membership.SetSchedule) bool {
	fewer := want.Hourly < old.Hourly || want.Daily < old.Daily || want.Weekly < old.Weekly
	return (fewer || want.Monthly < old.Monthly) && !wire.Schedule(want).Off()
}
