package service

import (
	"cmp"
	"context"
	"strings"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid/blockmap"
)

// A retention can fall directly, or through the labels and groups that decide which schedules
// apply. Either way, the change needs a confirmation if it can cost existing history.

type unconfirmedKey struct{}

// WithConfirmation returns the context of a request that has confirmed its loss, or has not.
func WithConfirmation(ctx context.Context, confirmed bool) context.Context {
	return context.WithValue(ctx, unconfirmedKey{}, !confirmed)
}

func lacksConfirmation(ctx context.Context) bool {
	lacks, _ := ctx.Value(unconfirmedKey{}).(bool)
	return lacks
}

// refuseLoss returns the error of an unconfirmed change with a loss. An empty text is no loss.
func refuseLoss(ctx context.Context, loss string) error {
	if loss == "" || !lacksConfirmation(ctx) {
		return nil
	}
	refused := AsError(fail(api.CodeConflict, "to confirm, send the header "+api.HeaderAcceptLoss+": true"+
		", or use the clade program of this release",
		"%s Nothing was changed", loss))
	refused.Loss = loss
	return refused
}

// checkLoss is refuseLoss for a change with a preview.
func checkLoss(ctx context.Context, preview func() (*api.Result, error)) error {
	if !lacksConfirmation(ctx) {
		return nil
	}
	planned, err := preview()
	if err != nil {
		return err
	}
	return refuseLoss(ctx, planned.Loss)
}

// checkRetention is refuseLoss for a command that changes labels or groups. A dry run gets a
// warning instead.
func (s *Service) checkRetention(ctx context.Context, st *Status, c membership.Body, result *api.Result) error {
	loss, err := s.retentionLoss(ctx, st, c)
	if loss != "" && result.DryRun {
		result.Warnings = append(result.Warnings, loss)
		return nil
	}
	return cmp.Or(err, refuseLoss(ctx, loss))
}

// retentionLoss says whose snapshots and backups a command puts under a lower retention, if any.
// st describes the command's volumes, and the members of their groups.
func (s *Service) retentionLoss(ctx context.Context, st *Status, c membership.Body) (string, error) {
	before, err := s.node.State(ctx)
	if err != nil || len(before.Groups.Rules)+len(before.Backups().Schedules) == 0 {
		return "", err
	}
	after, r := before.DryRun(c)
	if r.Err != nil {
		return "", nil //nolint:nilerr // the proposal reports it
	}
	loss := s.snapshotLoss(ctx, before, after, st.Cluster.Volumes)
	if len(before.Backups().Schedules) > 1 { // otherwise no lower one can take over
		before, _ = before.DryRun(&membership.BackupSync{})
		after, _ = after.DryRun(&membership.BackupSync{})
		loss += " " + backupLoss(before, after)
	}
	return strings.TrimSpace(loss), nil
}

// leftoversWait bounds the search for old snapshots, because some volumes may not be served.
const leftoversWait = 5 * time.Second

// snapshotLoss names the volumes and groups that a change of the state can cost snapshots, if any.
func (s *Service) snapshotLoss(ctx context.Context, before, after *membership.State,
	volumes []report.VolumeStatus) string {
	ctx, cancel := context.WithTimeout(ctx, leftoversWait)
	defer cancel()
	var names []string
	for i := range volumes {
		if s.lowersVolume(ctx, before, after, &volumes[i]) {
			names = append(names, volumes[i].Name)
		}
	}
	for _, g := range after.Groups.All {
		if was := before.Groups.Group(g.ID); was != nil && lowersGroup(before, was, after.ScheduleOf(g)) {
			names = append(names, "group "+g.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "That lowers the retention of " + membership.ShortList(names) +
		". With their next snapshot, those that no schedule retains are permanently deleted."
}

// lowersVolume judges a volume's own snapshots. If they cannot be listed, it assumes the worst.
func (s *Service) lowersVolume(ctx context.Context, before, after *membership.State, x *report.VolumeStatus) bool {
	was, v := before.Volume(x.ID), after.Volume(x.ID)
	if was == nil || v == nil || v.Trash != nil || x.Space == nil || (x.Space.Known && x.Space.Snapshots == 0) {
		return false
	}
	old, want := before.RuledSchedule(was).AtLeast(ownSchedule(x)), after.RuledSchedule(v).AtLeast(ownSchedule(x))
	if !x.Space.Known { // so is its own schedule
		return old != want
	}
	return lowers(old, want, func() ([]blockmap.Snapshot, error) {
		has, err := s.node.Snapshots(ctx, x.ID)
		if err != nil {
			return nil, err
		}
		return ownScheduled(has.Snapshots), nil
	})
}

// ownScheduled returns the snapshots that a volume's schedule may delete.
func ownScheduled(have []wire.Snapshot) (scheduled []blockmap.Snapshot) {
	for _, x := range have {
		if x.Scheduled && x.Set == "" && len(x.PinnedBy) == 0 {
			scheduled = append(scheduled, blockmap.Snapshot{Name: x.Name, TimeMs: x.CreatedMs})
		}
	}
	return scheduled
}

func lowersGroup(before *membership.State, g *membership.Group, want membership.SetSchedule) bool {
	return lowers(before.ScheduleOf(g), want, func() (scheduled []blockmap.Snapshot, _ error) {
		for _, x := range before.Groups.SetsOf(g.ID) {
			if x.Kind == membership.SetScheduled {
				scheduled = append(scheduled, blockmap.Snapshot{Name: x.Name, TimeMs: x.TimeMs})
			}
		}
		return scheduled, nil
	})
}

// lowers reports whether a new schedule has lower counts for existing snapshots, or deletes those
// that an ended schedule has left. Without any schedule, all snapshots stay.
func lowers(old, want membership.SetSchedule, list func() ([]blockmap.Snapshot, error)) bool {
	fewer, begins := want.AtLeast(old) != want, wire.Schedule(old).Off()
	if wire.Schedule(want).Off() || (!fewer && !begins) {
		return false
	}
	scheduled, err := list()
	if err != nil || (fewer && len(scheduled) > 0) {
		return true
	}
	return describeScheduleChange("", wire.Schedule{}, wire.Schedule(want), scheduled).Loss != ""
}
