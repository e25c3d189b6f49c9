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
	result.Loss = s.snapshotLoss(ctx, before, after, st.Cluster.Volumes)
	if opt.DryRun {
		return result, nil
	}
	if err = refuseLoss(ctx, result.Loss); err == nil {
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

// atLeast raises a schedule's counts to those of another.
func atLeast(s, other wire.Schedule) wire.Schedule {
	return wire.Schedule(membership.SetSchedule(s).AtLeast(membership.SetSchedule(other)))
}
