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
	}
	var selected, thick, lowered []string
	for _, v := range before.Volumes {
		if v.SelectedBy(c.Label) {
			selected = append(selected, v.Name)
			if v.Pool == nil {
				thick = append(thick, v.Name)
			}
		}
	}
	for i := range volumes {
		x, v := &volumes[i], before.Volume(volumes[i].ID)
		if v == nil || x.Space == nil || (x.Space.Known && x.Space.Snapshots == 0) {
			continue
		}
		own := membership.SetSchedule(x.Space.Schedule)
		if lowers(before.CombinedSchedule(v, own), after.CombinedSchedule(v, own)) {
			lowered = append(lowered, v.Name)
		}
	}
	if len(lowered) > 0 {
		result.Loss = "That lowers the retention of " + membership.ShortList(lowered) +
			". With their next snapshot, those that no schedule retains are permanently deleted."
	}
	if want.Off() {
		return
	}
	result.Effects = []string{subject + " " + ScheduleText(want) + ".",
		fmt.Sprintf("That covers %s, and future volumes.", cmp.Or(membership.ShortList(selected), "no volume yet"))}
	if len(thick) > 0 {
		result.Warnings = append(result.Warnings, "With snapshots, a thick volume can run out of space, and may be "+
			"lost entirely if more disks fail than its layout tolerates. This applies to: "+membership.ShortList(thick))
	}
}

// atLeast raises a schedule's counts to those of another.
func atLeast(s, other wire.Schedule) wire.Schedule {
	return wire.Schedule(membership.SetSchedule(s).AtLeast(membership.SetSchedule(other)))
}

// lowers reports whether a new schedule may delete what the old one retains. Without any schedule,
// all snapshots stay.
func lowers(old, want membership.SetSchedule) bool {
	fewer := want.Hourly < old.Hourly || want.Daily < old.Daily || want.Weekly < old.Weekly
	return (fewer || want.Monthly < old.Monthly) && !wire.Schedule(want).Off()
}
