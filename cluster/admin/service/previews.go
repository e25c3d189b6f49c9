package service

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/cluster/timetext"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
	"clade/raid/clustertime"
)

// Some changes of a setting cannot be undone. Their dry runs say so in api.Result.Loss, which the
// CLI and the web UI turn into a question. See also loss.go.

// PreviewSchedule is the dry run of SetSchedule. It applies the owner's rules itself, because an
// owner of an earlier release would take the request for real.
func (s *Service) PreviewSchedule(ctx context.Context, volume string, x api.Schedule) (*api.Result, error) {
	st, v, err := lookUp(ctx, s.cluster.about(volume).latest, findVolume, volume)
	if err != nil {
		return nil, err
	}
	if x, err = checkSchedule(x, st.Cluster.FeatureLevel); err != nil {
		return nil, err
	}
	want := x
	if err := wire.CheckSchedule(want); err != nil {
		return nil, invalid("%v", err)
	}
	if v.IsReplica() && !want.Off() {
		err = blockmap.ErrReplica
	}
	if v.Trash != nil {
		err = fmt.Errorf("it is in the trash; to use it again: %s", refusal.Command("volume", "undelete", v.Address))
	}
	if err != nil {
		code := cmp.Or(string(refusal.CodeOf(err)), api.CodeConflict)
		return nil, fail(code, "", "volume %s (%s): %v", v.Address, v.Name, err)
	}
	has, err := s.node.Snapshots(ctx, v.ID)
	if err != nil {
		return nil, err
	}
	scheduled := ownScheduled(has.Snapshots)
	old := *cmp.Or(has.Schedule, &wire.Schedule{})
	// Without a schedule of its own, a member's snapshots expire by the rules of its group.
	if v.Space != nil && v.Space.Ruled != nil && (v.Group == "" || want.Off()) {
		old, want = atLeast(old, *v.Space.Ruled), atLeast(want, *v.Space.Ruled)
	}
	result := describeScheduleChange(fmt.Sprintf("Volume %s (%s)", v.Address, v.Name), old, want, scheduled)
	if v.Space == nil && !want.Off() {
		result.Warnings = append(result.Warnings, "The space for the volume's first snapshot was not checked.")
	}
	return result, nil
}

// PreviewSchedule is the dry run of SetSchedule.
func (s Groups) PreviewSchedule(ctx context.Context, name string, x api.Schedule) (*api.Result, error) {
	g, c, err := s.scheduleCommand(ctx, name, x)
	if err != nil {
		return nil, err
	}
	have, err := s.Snapshots(ctx, api.GroupSnapshotQuery{Group: api.GroupByID(g.ID)})
	if err != nil {
		return nil, err
	}
	old, want := atLeast(g.Schedule, g.Ruled), atLeast(wire.Schedule(c.Schedule), g.Ruled)
	result := describeGroupSchedule(g.Name, old, want, have)
	return result, s.cluster.apply(ctx, c, result)
}

// describeGroupSchedule returns the effects of a group's new schedule on its snapshots.
func describeGroupSchedule(group string, old, want wire.Schedule, have []api.GroupSnapshot) *api.Result {
	var scheduled []blockmap.Snapshot
	for _, x := range have {
		if x.Kind == api.GroupSnapshotScheduled {
			scheduled = append(scheduled, blockmap.Snapshot{Name: x.Name, TimeMs: x.CreatedMs})
		}
	}
	return describeScheduleChange("Group "+group, old, want, scheduled)
}

// describeScheduleChange takes the scheduled snapshots oldest first.
func describeScheduleChange(subject string, old, want wire.Schedule, scheduled []blockmap.Snapshot) *api.Result {
	result := newResult(true, subject+" "+ScheduleText(want)+".", "No existing snapshot is past that retention.")
	if want.Off() || len(scheduled) == 0 {
		return result
	}
	// Snapshots expire when the next one is taken, so that one counts.
	next := nextPeriod(blockmap.Schedule(want), scheduled[len(scheduled)-1].TimeMs)
	scheduled = append(slices.Clip(scheduled), blockmap.Snapshot{TimeMs: next.NowMs})
	expiring := func(keep wire.Schedule) []string {
		if keep.Off() {
			return nil
		}
		return surplusNames(scheduled, blockmap.Scheduled, next, blockmap.Schedule(keep).Surplus)
	}
	lost := except(expiring(want), expiring(old))
	if len(lost) == 0 {
		return result
	}
	result.Effects[1] = "These snapshots are past that retention, and will be deleted unless they are in use: " +
		strings.Join(lost, ", ") + "."
	result.Loss = fmt.Sprintf("%s will keep only %s snapshots. With the next one, that permanently deletes %d of its "+
		"%d scheduled snapshots: %s.", subject, KeptText(want), len(lost), len(scheduled)-1, membership.ShortList(lost))
	return result
}

// nextPeriod returns when a schedule is next due. Without counts, that is now.
func nextPeriod(keep blockmap.Schedule, newestMs int64) clustertime.Clock {
	next := clustertime.Clock{NowMs: max(time.Now().UnixMilli(), newestMs), Zones: timetext.OffsetMs}
	for !keep.Off() && !keep.Due(next, newestMs, false) {
		next.NowMs += (15 * time.Minute).Milliseconds() // every zone begins its hours at such a step
	}
	return next
}

// surplusNames returns the snapshots that a retention rule deletes, one after the other.
func surplusNames(have []blockmap.Snapshot, flags uint32, clock clustertime.Clock,
	surplus func(clustertime.Clock, []blockmap.Snapshot) (uint32, bool)) (names []string) {
	left := slices.Clone(have)
	for i := range left {
		left[i].Gen = uint32(i + 1)
		left[i].Flags |= flags
	}
	for {
		gen, ok := surplus(clock, left)
		if !ok {
			return names
		}
		names = append(names, have[gen-1].Name)
		left = slices.DeleteFunc(left, func(x blockmap.Snapshot) bool { return x.Gen == gen })
	}
}

func except(names, others []string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(others, name) })
}

// KeptText lists the counts of a schedule, as in "24 hourly, 7 daily".
func KeptText(s wire.Schedule) string {
	if s.Off() {
		return ""
	}
	return report.BackupKeepText(api.BackupKeep{Hourly: s.Hourly, Daily: s.Daily, Weekly: s.Weekly,
		Monthly: s.Monthly})
}

// ScheduleText continues a sentence about a volume or a group with its schedule.
func ScheduleText(s wire.Schedule) string {
	text := "has no schedule"
	if !s.Off() {
		text = "keeps " + KeptText(s) + " snapshots"
	}
	if s.Timezone != "" {
		text += ", in the time zone " + s.Timezone
	}
	if s.Delete {
		text += "; when the disks are full, its scheduled snapshots and recovery points are deleted"
	}
	return text
}

// retentionLoss says which recovery points a change of a link's retention deletes, if any.
func (r *Replication) retentionLoss(ctx context.Context, it *replicated, change api.ReplicationUpdate) string {
	was := it.link.Retention
	old := blockmap.Schedule{Hourly: was.Hourly, Daily: was.Daily, Weekly: was.Weekly}
	want := blockmap.Schedule{Hourly: *cmp.Or(change.Hourly, &was.Hourly), Daily: *cmp.Or(change.Daily, &was.Daily),
		Weekly: *cmp.Or(change.Weekly, &was.Weekly)}
	if want.Hourly >= old.Hourly && want.Daily >= old.Daily && want.Weekly >= old.Weekly {
		return ""
	}
	lowers := fmt.Sprintf("%s will keep only %s.", it.subject(),
		cmp.Or(KeptText(wire.Schedule(want)), "the newest point"))
	history, err := r.links.History(ctx, it.id)
	if err != nil {
		return lowers + " Its recovery points cannot be listed now. Those beyond that are permanently deleted."
	}
	var points []blockmap.Snapshot
	for _, x := range slices.Backward(history) {
		if x.Received {
			points = append(points, blockmap.Snapshot{Name: x.Name, ArrivedS: x.ArrivedS})
		}
	}
	if len(points) == 0 {
		return ""
	}
	if it.link.Role != api.RoleReplica {
		if want.LongestMs() >= old.LongestMs() {
			return ""
		}
		return fmt.Sprintf("%s Its %d recovery points from before its promotion are then permanently deleted %s after "+
			"the promotion, which may be immediately.", lowers, len(points),
			report.SecondsText(float64(want.LongestMs()/1000)))
	}
	// As with snapshots, the first point of the next period counts.
	next := nextPeriod(want, int64(points[len(points)-1].ArrivedS)*1000)
	soon := append(slices.Clip(points), blockmap.Snapshot{ArrivedS: uint32(next.NowMs / 1000)})
	lost := except(surplusNames(soon, blockmap.Received, next, want.SurplusPoint),
		surplusNames(soon, blockmap.Received, next, old.SurplusPoint))
	if len(lost) == 0 {
		return ""
	}
	return fmt.Sprintf("%s That permanently deletes %d of its %d recovery points: %s.", lowers, len(lost), len(points),
		membership.ShortList(lost))
}

// mayExpireBackups reports whether a series can lose existing backups that it would have kept. Only
// agents know the backups' times, so a series is safe only if one count has space for all of them.
func mayExpireBackups(old, next *membership.Series) bool {
	if !next.Keep.Lowers(old.Keep) || old.Backups == 0 || next.Keep.Off() {
		return false
	}
	was := []uint16{old.Keep.Hourly, old.Keep.Daily, old.Keep.Weekly, old.Keep.Monthly}
	now := []uint16{next.Keep.Hourly, next.Keep.Daily, next.Keep.Weekly, next.Keep.Monthly}
	shortest := max(slices.IndexFunc(was, func(n uint16) bool { return n > 0 }), 0)
	return int(now[shortest]) <= old.Backups
}

// backupLoss says which series a change of schedules can cost backups, if any.
func backupLoss(before, after *membership.State) string {
	var parts []string
	for _, x := range before.Backups().Series {
		if next := after.Backups().SeriesByID(x.ID); next != nil && mayExpireBackups(x, next) {
			parts = append(parts, fmt.Sprintf("%s (%d now, then %s)", cmp.Or(x.Names(before)), x.Backups,
				report.BackupScheduleText(api.BackupKeep(next.Keep), "", next.Timezone)))
		}
	}
	if len(parts) == 0 {
		return ""
	}
	return "Backups beyond the new retention will be permanently deleted, of: " + membership.ShortList(parts) + "."
}

// PreviewUpdate describes what UpdateVolume cannot undo: a growth, and a lower retention.
func (s *Service) PreviewUpdate(ctx context.Context, volume string, change api.VolumeUpdate) (
	result *api.Result, err error) {
	result = newResult(true)
	if change.SizeBytes != 0 {
		result, err = s.PreviewGrowth(ctx, volume, api.GrowthSpec{SizeBytes: change.SizeBytes, Disks: change.Disks})
	}
	if err != nil || len(change.Labels) == 0 {
		return result, err
	}
	st, v, err := lookUp(ctx, s.cluster.about(volume).latest, findVolume, volume)
	if err != nil {
		return nil, err
	}
	return result, s.checkRetention(ctx, st, &membership.SetLabels{Vol: v.ID, Labels: change.Labels}, result)
}

// PreviewGrowth is the dry run of a growth.
func (s *Service) PreviewGrowth(ctx context.Context, volume string, spec api.GrowthSpec) (*api.Result, error) {
	if spec.SizeBytes == 0 {
		return nil, invalid("give the new size")
	}
	st, v, err := lookUp(ctx, s.cluster.about(volume).latest, findVolume, volume)
	if err != nil {
		return nil, err
	}
	commands, err := updateCommands(st, v, api.VolumeUpdate{SizeBytes: spec.SizeBytes, Disks: spec.Disks})
	if err != nil {
		return nil, err
	}
	size, name := wholeBlocks(spec.SizeBytes), fmt.Sprintf("Volume %s (%s)", v.Address, v.Name)
	result := newResult(true, fmt.Sprintf("%s grows from %s to %s. It cannot shrink again.", name,
		humanize.IBytes(v.SizeBytes), humanize.IBytes(size)))
	if !membership.CapGrowDryRun.At(st.Cluster.FeatureLevel) {
		result.Warnings = append(result.Warnings, partlyChecked)
	} else if err := s.cluster.apply(ctx, commands[0], result); err != nil {
		return nil, err
	}
	if size == v.SizeBytes {
		result.Effects[0] = fmt.Sprintf("%s stays at %s.", name, humanize.IBytes(size))
		return result, nil
	}
	if !v.Thin { // it is refused unless all of it fits
		return result, nil
	}
	free, err := s.cluster.freeFor(ctx, st, v)
	if err != nil {
		return nil, err
	}
	if size > v.AllocatedBytes+free {
		result.Loss = fmt.Sprintf("%s will have %s, but the cluster has capacity for %s, and a volume "+
			"cannot shrink. If hosts write more, their writes fail.", name,
			humanize.IBytes(size), estimate(ctx, "only "+humanize.IBytes(v.AllocatedBytes+free)+" of it"))
	}
	return result, nil
}

// freeFor returns the space that a volume can still allocate.
func (g gateway) freeFor(ctx context.Context, st *Status, v *report.VolumeStatus) (uint64, error) {
	spec := api.VolumeSpec{Name: "new", SizeBytes: raid.RegionBytes, Layout: v.Layout, FailureDomain: string(v.Domain)}
	if v.ClassNamed {
		spec.Class = string(v.Class)
	}
	like, err := parseSpec(spec)
	if err != nil {
		return 0, err
	}
	offer, err := g.offer(ctx, st, spec, *like)
	return offer.FreeBytes, err
}

// longLockDays is the longest object lock that needs no confirmation.
const longLockDays = 90

// LockLoss says what raising a repository's object lock commits to, if the lock is long.
func LockLoss(repository string, oldDays, days uint16) string {
	if days <= max(oldDays, longLockDays) {
		return ""
	}
	// Locks have a reserve of a quarter, so that not every backup has to renew them.
	until := time.Now().Add(time.Duration(days) * 30 * time.Hour)
	return fmt.Sprintf("Backups in repository %s will be locked for at least %d days, the next one until about %s. "+
		"Until then nobody can delete them or shorten the lock, and their storage has to be paid for.",
		repository, days, timetext.UTC(until))
}
