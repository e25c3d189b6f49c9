package service

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cluster/timetext"
)

// checkPromoteOptions returns the time that opt.Before names, or zero.
func checkPromoteOptions(opt api.PromoteOptions) (before time.Time, err error) {
	switch {
	case opt.At != "" && opt.Before != "":
		return before, invalid("give either a snapshot or a time, not both")
	case opt.At+opt.Before != "" && !opt.Force:
		return before, invalid("promoting an older recovery point discards writes, so it needs force")
	case opt.Before == "":
		return before, nil
	}
	now := time.Now().UTC()
	span, err := timetext.Parse(opt.Before, now)
	if err != nil {
		return before, invalid("%v", err)
	}
	before = span.First
	// A wrong time zone would otherwise select the very point that the operator wants to avoid.
	if before.After(now.Add(time.Minute)) {
		return before, invalid("%s is in the future; it is now %s", timetext.UTC(before), timetext.UTC(now))
	}
	return before, nil
}

// Promote makes a replica the primary. Without force, the other side must have been demoted. The
// first effect of the result says all that is known about the promoted data.
func (r *Replication) Promote(ctx context.Context, ref Ref, opt api.PromoteOptions) (*api.Result, error) {
	before, err := checkPromoteOptions(opt)
	if err != nil {
		return nil, err
	}
	it, err := r.findWithRoles(ctx, ref, "promote")
	if err != nil {
		return nil, err
	}
	schedules := opt.Schedule && !it.scheduled(opt)
	var result *api.Result
	switch {
	case !it.all(isPrimary):
		result, err = r.promote(ctx, it, opt, before)
	case opt.At != "" || opt.Before != "":
		err = fail(api.CodeConflict, "to return to a snapshot: "+it.rollback(cmp.Or(opt.At, "SNAPSHOT")),
			"%s is already primary", it)
	default:
		result = unchanged(opt.DryRun, it)
		if schedules {
			result.Effects[0] = it.subject() + " is already the primary."
		}
	}
	if err == nil && schedules {
		err = r.schedule(ctx, it, result)
	}
	return result, err
}

func (r *Replication) promote(ctx context.Context, it *replicated, opt api.PromoteOptions, before time.Time) (
	*api.Result, error) {
	p := promotion{it: it, opt: opt}
	if st, err := r.cluster.about(it.keys()...).status(ctx); err == nil {
		p.withoutSAN = !st.Cluster.HasSAN()
	}
	if opt.Force {
		if err := r.choosePoint(ctx, &p, before); err != nil {
			return nil, err
		}
	}
	chosen, err := r.links.Promote(ctx, it.id, p.opt)
	if it.group != nil {
		p.point = chosen
	}
	result := p.describe(time.Now())
	if result.DataAgeSeconds != nil {
		estimate(ctx, result.Effects[0]) // the data gets older, or a newer recovery point arrives
	}
	if opt.Force {
		result.Effects[0] += r.missedGrouping(ctx, it)
	}
	r.cluster.describeBackups(ctx, it, result)
	if opt.DryRun {
		return result, err
	}
	detail := ""
	if age := result.DataAgeSeconds; age != nil {
		detail = fmt.Sprintf("--force, with data that is %s old", report.SecondsText(*age))
	}
	if err := r.audited(ctx, it, "promote", detail, err); err != nil {
		return nil, err
	}
	// A stopped replica becomes a volume without a role.
	result.Replication, err = r.cluster.awaitLinks(ctx, it, func(x *api.Replication) bool {
		return x.Role == api.RolePrimary
	})
	return result, err
}

// missedGrouping warns of replicas that had yet to follow their primaries into a group.
func (r *Replication) missedGrouping(ctx context.Context, it *replicated) string {
	if it.link.PeerGroup == "" {
		return ""
	}
	if it.link.Group == "" {
		return fmt.Sprintf(" It had not joined its primary's group %s yet, so it may not be consistent with the "+
			"other members.", it.link.PeerGroup)
	}
	state, err := r.cluster.node.State(ctx)
	if err != nil {
		return ""
	}
	member := state.Replication.Link(it.members[0].ID)
	text := ""
	for _, l := range state.Replication.Links {
		pending := l.Vol != 0 && l.Group.Members == 0 && l.Group.PeerName == it.link.PeerGroup
		if pending && member != nil && l.Peer == member.Peer {
			text += fmt.Sprintf(" Volume %s had not joined the group yet: it needs its own promotion, and may not "+
				"be consistent with the group.", state.VolumeName(l.Vol))
		}
	}
	return text
}

// promotion is what is known about a promotion.
type promotion struct {
	it  *replicated // as it was before
	opt api.PromoteOptions

	withoutSAN bool // so no host can use a volume that is open to all

	// Only a forced promotion has these.
	point   *replication.Promotion
	history []replication.Listed // newest first
}

// choosePoint finds the snapshot of a forced promotion. A group's members choose their own set, at
// the moment of the promotion.
func (r *Replication) choosePoint(ctx context.Context, p *promotion, before time.Time) (err error) {
	// A history that cannot be listed must not prevent a failover.
	p.history, err = r.links.History(ctx, p.it.id)
	if !before.IsZero() {
		if err == nil {
			p.opt.At, err = pointBefore(p.it, p.history, before)
		}
		if err != nil {
			return err
		}
	}
	switch {
	case p.it.group != nil:
	case p.opt.At == "":
		p.point = &replication.Promotion{Listed: replication.Listed{Name: p.it.link.CurrentPoint}}
	default:
		volume := p.it.ref().Name
		_, _, x, err := r.cluster.findSnapshot(ctx, r.cluster.about(volume).status, volume, p.opt.At)
		if err != nil {
			return err
		}
		p.opt.At = x.Name // it may have been an id
		p.point = &replication.Promotion{Listed: replication.Listed{Name: x.Name, TimeMs: x.CreatedMs}}
	}
	return nil
}

// pointBefore returns the name of the newest recovery point that had arrived by a time. It goes by
// the arrival, because a compromised primary can claim any age for its points.
func pointBefore(it *replicated, history []replication.Listed, before time.Time) (string, error) {
	next := "see: clade replication status"
	for _, x := range history {
		if x.ArrivedS == 0 {
			continue
		}
		arrived := time.Unix(int64(x.ArrivedS), 0)
		if !arrived.After(before) && x.TimeMs <= before.UnixMilli() { // arrivals are rounded down
			return x.Name, nil
		}
		next = fmt.Sprintf("its oldest one arrived at %s. To use that: %s", timetext.UTC(arrived),
			it.command("promote", "--force", "--at", x.Name))
	}
	if it.group != nil {
		next += ". For points from before its volumes were grouped, run " + it.command("stop") + " and " +
			refusal.Command("group", "delete", it.group.Name) + ", and promote the volumes"
	}
	return "", fail(api.CodeNotFound, next, "%s has no recovery point from before %s", it, timetext.UTC(before))
}

func (p *promotion) describe(now time.Time) *api.Result {
	it := p.it
	result := newResult(p.opt.DryRun)
	var left []string // members that are not promoted
	switch {
	case !it.all(isReplica), p.opt.Force && p.point == nil:
		result.Effects = []string{it.subject() + " is primary: an earlier promotion is completed."}
	case p.opt.Force:
		p.describeForced(result, now)
		left = p.point.Closed
	case it.group != nil:
		result.Effects = []string{fmt.Sprintf("%s is primary. No writes were lost. Its replica is now %s.",
			it.subject(), report.FarSide(it.link))}
	default:
		result.Effects = []string{fmt.Sprintf("%s is primary. No writes were lost. %s is now its replica.",
			it.subject(), report.FarSide(it.link))}
	}
	for _, v := range it.members {
		if slices.Contains(left, v.Name) {
			result.Effects[0] += fmt.Sprintf(" Volume %s is not part of that recovery point, "+
				"because it was added later. It stays closed to hosts, and leaves the group.", v.Name)
		} else if v.Access == report.AccessNobody || (p.withoutSAN && len(v.NVMe) == 0) {
			result.Effects = append(result.Effects, fmt.Sprintf("No host may use %s yet: %s", v.Address,
				refusal.Command("volume", "attach", v.Address, "HOST")))
		}
	}
	return result
}

// describeForced says how old the promoted data is, and what it lacks.
func (p *promotion) describeForced(result *api.Result, now time.Time) {
	x := p.it.link
	age := now.Sub(time.UnixMilli(p.point.TimeMs)).Seconds()
	current := p.point.Name == x.CurrentPoint
	source := "recovery point " + p.point.Name
	switch {
	case p.it.group == nil && p.opt.At == "":
		source = "its newest recovery point"
		age = x.LagSeconds
	case current && !x.Empty: // the primary may have been unchanged since
		age = min(age, x.LagSeconds)
	}
	own := x.Own && current
	data := fmt.Sprintf("the data of %s, which is %s old.", source, report.SecondsText(age))
	if own {
		data = "the data that it had before its resync."
	} else if age < 0 {
		data = fmt.Sprintf("the data of %s. Its age is unknown, because a clock was set back.", source)
	}
	result.DataAgeSeconds = &age
	result.Effects = []string{p.it.subject() + " is primary, with " + data + p.ownData(now)}
	if x.Damaged {
		result.Warnings = append(result.Warnings,
			"The replica is damaged: some of its blocks cannot be read, or differ from the primary's.")
	}
	if !p.it.stopped() {
		result.Warnings = append(result.Warnings, otherSideWarning(x, own))
	}
	if !p.opt.Schedule && !p.it.scheduled(p.opt) {
		result.Warnings = append(result.Warnings, "It has no snapshot schedule, and gets no recovery points while "+
			"it is not replicated. To protect it: "+p.it.scheduleCommand())
	}
}

// ownData mentions the snapshot of a resync. A resync first returns to the point that both sides
// have, and the other side may be lost just then. Times cannot tell which data is newer, because
// the other side takes new points even of data that no host has changed.
func (p *promotion) ownData(now time.Time) string {
	kept := first(p.history, func(x *replication.Listed) bool {
		return x.ArrivedS == 0 && strings.HasPrefix(x.Name, replication.DivergedPrefix)
	})
	if kept == nil || p.opt.At != "" || kept.Name == p.point.Name {
		return ""
	}
	next := p.it.rollback(kept.Name)
	if p.opt.DryRun {
		next = p.it.command("promote", "--force", "--at", kept.Name)
	}
	return fmt.Sprintf(" It may lack writes that were made here before a resync %s ago, which snapshot %s keeps. "+
		"To use that instead: %s", report.SecondsText(now.Sub(time.UnixMilli(kept.TimeMs)).Seconds()), kept.Name, next)
}

// otherSideWarning says what a forced promotion means for the other side. own says that the
// promoted data is this side's own, from before its resync.
func otherSideWarning(x *api.Replication, own bool) string {
	far := report.FarSide(x)
	switch {
	case own:
		return fmt.Sprintf("If %s is primary too, status will show a split brain.", far)
	case x.State == api.ReplicationDemoted || x.State == api.ReplicationSending: // so neither side was primary
		return fmt.Sprintf("If %s has later writes, they are missing here. If status shows a split brain or asks "+
			"for a resync, run there: %s", far, report.PeerCommand(x, "resync"))
	}
	return fmt.Sprintf("Later writes to %s are missing here. Keep hosts away from it, and when %s is reachable, "+
		"run there: %s", far, x.Peer, report.PeerCommand(x, "resync"))
}

// rollback returns the commands that return a promoted volume or group to a snapshot.
func (it *replicated) rollback(snapshot string) string {
	switch {
	case it.group == nil:
		return refusal.Command("snapshot", "rollback", it.members[0].Address+"@"+snapshot)
	case it.stopped():
		return refusal.Command("snapshot", "rollback", "VOLUME@"+snapshot) + " for each member"
	}
	return it.command("demote") + ", then " + it.command("promote", "--force", "--at", snapshot)
}

// scheduled reports whether a schedule takes snapshots of all members while they are primary.
// Schedules for labels or for all volumes do not count if the promotion asks for a schedule: they
// may keep far less than the recovery points did.
func (it *replicated) scheduled(opt api.PromoteOptions) bool {
	if it.group != nil && !it.group.Schedule.Off() {
		return true
	}
	return it.all(func(v *report.VolumeStatus) bool {
		return v.Space != nil && (!v.Space.Schedule.Off() || (v.Space.Ruled != nil && !opt.Schedule))
	})
}

// standInSchedule returns the schedule that keeps as much history as the replica did.
func (it *replicated) standInSchedule() api.Schedule {
	keep := cmp.Or(it.link.Retention, defaultRetention)
	return api.Schedule{Hourly: keep.Hourly, Daily: keep.Daily, Weekly: keep.Weekly}
}

func (it *replicated) scheduleCommand() string {
	words := []any{"snapshot", "schedule", it.members[0].Address}
	if it.group != nil {
		words = []any{"group", "schedule", it.group.Name}
	}
	x := it.standInSchedule()
	return refusal.Command(append(words, "--hourly", x.Hourly, "--daily", x.Daily, "--weekly", x.Weekly)...)
}

// schedule gives a promoted volume or group its standInSchedule.
func (r *Replication) schedule(ctx context.Context, it *replicated, result *api.Result) (err error) {
	x := it.standInSchedule()
	ctx = WithConfirmation(ctx, true) // the promotion has asked for this schedule
	switch {
	case result.DryRun:
	case it.group != nil:
		_, err = NewGroups(r.service).SetSchedule(ctx, it.ref().Name, x)
	default:
		_, err = r.service.SetSchedule(ctx, it.ref().Name, x)
	}
	if err != nil {
		return fail(api.CodeUnfinished, "run: "+it.scheduleCommand(),
			"%s is primary, but its snapshots could not be scheduled: %v", it, err)
	}
	result.Effects = append(result.Effects, fmt.Sprintf("A schedule keeps %d hourly, %d daily and %d weekly snapshots.",
		x.Hourly, x.Daily, x.Weekly))
	return nil
}
