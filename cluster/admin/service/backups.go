package service

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/volref"
	"clade/cluster/refusal"
	"clade/cluster/timetext"
	"clade/membership"
	"clade/raid"
	"clade/raid/clustertime"
)

// Stamped is a command that carries the time of its proposal.
type Stamped interface {
	membership.Body
	SetTime(nowMs int64)
}

// BackupAgents is a node's connection to backup agents.
type BackupAgents interface {
	// Connected returns how many agents ask this node for work.
	Connected() int
	// Clock returns the cluster's time, which does not depend on this node's clock (B29).
	Clock(context.Context) clustertime.Clock
	// Listing has one of them list a repository. It does not wait.
	Listing(ctx context.Context, repository string, opt api.BackupListingOptions) (*api.BackupListing, error)
	// Record proposes a command that is too frequent for the audit log.
	Record(context.Context, Stamped) error
}

// Backups executes the requests about backups. It only changes the state: agents do the work.
type Backups struct {
	Agents  BackupAgents // only a node sets it
	cluster gateway
}

// latest returns a state that includes every change committed before the call.
func (s *Backups) latest(ctx context.Context) (*membership.State, error) {
	if err := s.cluster.node.Barrier(ctx); err != nil {
		return nil, err
	}
	return s.cluster.node.State(ctx)
}

// change executes a command or its dry run, and returns the resulting state.
func (s *Backups) change(ctx context.Context, state *membership.State, c membership.Body, dryRun bool) (
	*membership.State, error) {
	if stamped, ok := c.(Stamped); ok {
		stamped.SetTime(s.Agents.Clock(ctx).NowMs)
	}
	if !dryRun {
		if _, err := s.cluster.propose(ctx, c); err != nil {
			return nil, err
		}
		return s.cluster.node.State(ctx)
	}
	after, r := state.DryRun(c)
	if r.Err != nil {
		return nil, fail(string(refusal.CodeOf(r.Err)), "", "%v", r.Err)
	}
	return after, nil
}

// findSubject resolves the name of a volume or of a group. Both may be empty.
func findSubject(state *membership.State, volume, group string) (x membership.Subject, err error) {
	if group != "" {
		i := slices.IndexFunc(state.Groups.All, func(g *membership.Group) bool {
			return g.Name == group || api.GroupByID(uint64(g.ID)) == group
		})
		if i < 0 {
			return x, fail(api.CodeNotFound, listCommands["group"], "there is no group %.300q", group)
		}
		x.Group = state.Groups.All[i].ID
	}
	if volume == "" {
		return x, nil
	}
	switch found := volref.Find(volref.Parse(volume, volref.AllForms), volref.InState(state)); len(found) {
	case 0:
		return x, fail(api.CodeNotFound, listCommands["volume"], "there is no volume %.300q", volume)
	case 1:
		x.Vol = found[0].ID()
		return x, nil
	}
	return x, invalid("%q matches several volumes; give the address of one", volume)
}

// DescribeAgents describes this node's agents, and the time by which they work.
func (s *Backups) DescribeAgents(ctx context.Context) api.BackupAgents {
	clock := s.Agents.Clock(ctx)
	out := api.BackupAgents{Connected: s.Agents.Connected(), NowMs: clock.NowMs}
	if len(clock.Jumps) > 0 || clock.DoubtMs > 0 {
		out.Clock = &api.ClockHistory{DoubtMs: clock.DoubtMs,
			Jumps: collect(clock.Jumps, func(j *clustertime.Jump) api.ClockJump { return api.ClockJump(*j) })}
	}
	return out
}

// Schedules lists the schedules.
func (s *Backups) Schedules(ctx context.Context) ([]api.BackupSchedule, error) {
	state, err := s.cluster.node.State(ctx)
	if err != nil {
		return nil, err
	}
	return collect(state.Backups().Schedules, func(x *membership.BackupSchedule) api.BackupSchedule {
		out := api.BackupSchedule{Repository: x.Repository, Label: x.Label, Keep: api.BackupKeep(x.Keep),
			Start: string(x.Start), Timezone: x.Timezone}
		out.Volume, out.Group = x.Names(state)
		out.All = out.Volume+out.Group+out.Label == ""
		return out
	}), nil
}

// SetSchedule adds, replaces or removes the schedule of one selection in one repository.
func (s *Backups) SetSchedule(ctx context.Context, x api.BackupSchedule, opt api.ActionOptions) (*api.Result, error) {
	given := []bool{x.Volume != "", x.Group != "", x.Label != "", x.All}
	if len(slices.DeleteFunc(given, func(yes bool) bool { return !yes })) != 1 {
		return nil, invalid("give exactly one of: a volume, a group, a label, or all")
	}
	state, err := s.latest(ctx)
	if err != nil {
		return nil, err
	}
	c := &membership.BackupSchedule{Label: x.Label, Keep: membership.BackupKeep(x.Keep)}
	c.Repository, c.Start = x.Repository, membership.TimeOfDay(x.Start)
	if c.Timezone, err = checkTimezone(x.Timezone, state.FeatureLevel); err != nil {
		return nil, err
	}
	if c.Subject, err = findSubject(state, x.Volume, x.Group); err != nil {
		return nil, err
	}
	preview := func() (*api.Result, error) { return s.SetSchedule(ctx, x, api.ActionOptions{DryRun: true}) }
	if !opt.DryRun {
		if err := checkLoss(ctx, preview); err != nil {
			return nil, err
		}
	}
	after, err := s.change(ctx, state, c, opt.DryRun)
	if err != nil {
		return nil, err
	}
	result := newResult(opt.DryRun)
	switch {
	case !c.Keep.Off():
		describeSchedule(state, after, c, result)
	case len(after.Backups().Schedules) < len(state.Backups().Schedules):
		result.Effects = []string{"The schedule is removed."}
	default:
		result.Effects = []string{"There is no such schedule."}
	}
	result.Blockers = []string{}
	if c.Keep.Off() && after.Backups().SeriesOf(c.SeriesKey) != nil {
		result.Blockers = []string{"Another schedule still backs it up. See: clade backup schedule"}
		result.Warnings = append(result.Warnings, result.Blockers...)
	}
	if !c.Keep.Off() && s.Agents.Connected() == 0 {
		result.Warnings = append(result.Warnings, "No backup agent runs on this node. Unless another node has one, "+
			"nothing is backed up. To start it: systemctl start clade-backup-agent, or: clade backup agent")
	}
	describeEndedSeries(state, after, result)
	warnOfExpiry(state, after, result)
	if opt.DryRun {
		result.Loss = backupLoss(state, after)
	}
	return result, nil
}

func warnOfExpiry(before, after *membership.State, result *api.Result) {
	var names []string
	for _, x := range before.Backups().Series {
		if cmp.Or(after.Backups().SeriesByID(x.ID), x).Keep.Lowers(x.Keep) {
			names = append(names, cmp.Or(x.Names(before)))
		}
	}
	if len(names) > 0 {
		result.Warnings = append(result.Warnings, "Fewer backups are kept of "+membership.ShortList(names)+
			". The others expire with the next backup, and are deleted a day later. "+
			"In a full repository, they are deleted immediately.")
	}
}

func describeSchedule(before, after *membership.State, c *membership.BackupSchedule, result *api.Result) {
	var volumes []raid.VolumeID
	for _, subject := range c.Subjects(before) {
		volumes = append(volumes, subject.Volumes(before)...)
	}
	slices.Sort(volumes)
	var names, thick []string
	for _, id := range slices.Compact(volumes) {
		v := before.Volume(id)
		names = append(names, v.Name)
		if v.Pool == nil {
			thick = append(thick, v.Name)
		}
	}
	result.Effects = []string{fmt.Sprintf("Scheduled backups to %s (%s) of: %s.", c.Repository,
		report.BackupScheduleText(api.BackupKeep(c.Keep), string(c.Start), c.Timezone),
		cmp.Or(membership.ShortList(names), "no volume yet"))}
	if c.Subject == (membership.Subject{}) {
		result.Effects = append(result.Effects, "The schedule also covers future volumes that match it.")
	}
	if x := after.Backups().SeriesOf(c.SeriesKey); x != nil && x.Keep != c.Keep {
		result.Effects = append(result.Effects,
			"Together with other schedules, that makes "+report.BackupKeepText(api.BackupKeep(x.Keep))+".")
	}
	if g := before.Groups.Of(c.Vol); g != nil {
		result.Warnings = append(result.Warnings, "The volume is backed up without the other members of its "+
			"group. For consistent backups of all, use --group "+g.Name)
	}
	if r, err := after.Backups().Repository(c.Repository); err == nil && r.LockDays > 0 && c.Keep.Outlasts(r.LockDays) {
		result.Warnings = append(result.Warnings, "Each backup renews the object locks, so these may end before "+
			"the next one. Back up more often, or raise the repository's --lock.")
	}
	if len(thick) > 0 {
		result.Warnings = append(result.Warnings, "Backups keep a snapshot. With one, a thick volume can run out of "+
			"space, and may be lost entirely if more disks fail than its layout tolerates. This applies to: "+
			membership.ShortList(thick))
	}
}

func describeEndedSeries(before, after *membership.State, result *api.Result) {
	var names []string
	for _, x := range before.Backups().Series {
		if after.Backups().SeriesByID(x.ID) == nil {
			names = append(names, cmp.Or(x.Names(before)))
		}
	}
	if len(names) > 0 {
		result.Effects = append(result.Effects, "The backups of "+membership.ShortList(names)+" stay in the "+
			"repository until they are pruned. Their base snapshots are deleted, so a later backup is a full one.")
	}
}

// Series lists the series that this cluster writes.
func (s *Backups) Series(ctx context.Context) ([]api.BackupSeries, error) {
	st, err := s.cluster.status(ctx)
	if err != nil {
		return nil, err
	}
	state, err := s.cluster.node.State(ctx)
	if err != nil {
		return nil, err
	}
	list := []api.BackupSeries{}
	clock := s.Agents.Clock(ctx)
	for _, x := range state.Backups().Series {
		list = append(list, st.Cluster.SeriesOf(state, x, clock))
	}
	return list, nil
}

// IdleSeries lists the series that this cluster only verifies.
func (s *Backups) IdleSeries(ctx context.Context) ([]api.BackupSeries, error) {
	state, err := s.cluster.node.State(ctx)
	if err != nil {
		return nil, err
	}
	list := []api.BackupSeries{}
	clock := s.Agents.Clock(ctx)
	for _, x := range state.Backups().Idle {
		list = append(list, report.SeriesOf(state, x, clock))
	}
	return list, nil
}

// ForgetSeries ends the verification of an idle series.
func (s *Backups) ForgetSeries(ctx context.Context, id string, opt api.ActionOptions) (*api.Result, error) {
	state, err := s.latest(ctx)
	if err != nil {
		return nil, err
	}
	_, err = s.change(ctx, state, &membership.BackupAcknowledge{Series: id, Forget: true}, opt.DryRun)
	return newResult(opt.DryRun, "The series is no longer verified. Its backups stay in the repository."), err
}

// OneSeries returns the series with an id, or the one that has the request with that id.
func (s *Backups) OneSeries(ctx context.Context, id string) (*api.BackupSeries, error) {
	state, err := s.cluster.node.State(ctx)
	if err != nil {
		return nil, err
	}
	for _, x := range state.Backups().AllSeries() {
		if x.ID == id || (x.Request.ID != 0 && fmt.Sprint(x.Request.ID) == id) {
			return s.describe(ctx, state, x)
		}
	}
	return nil, fail(api.CodeNotFound, "see: clade backup schedule", "there is no backup series or request %.80q", id)
}

func (s *Backups) describe(ctx context.Context, state *membership.State, x *membership.Series) (
	*api.BackupSeries, error) {
	st, err := s.cluster.about(report.Keys(x.Volumes(state))...).status(ctx)
	if err != nil {
		return nil, err
	}
	return new(st.Cluster.SeriesOf(state, x, s.Agents.Clock(ctx))), nil
}

// UpdateSeries records a pin, damage or its acknowledgement, or the withdrawal of a request.
func (s *Backups) UpdateSeries(ctx context.Context, id string, u api.BackupSeriesUpdate) (*api.BackupSeries, error) {
	c := &membership.BackupUpdate{Series: id, Pin: u.Pin, Unpin: u.Unpin, Cancel: u.Cancel,
		Damage: (*membership.BackupDamage)(u.Damage)}
	c.Verified = u.Damage != nil && !u.Partial
	err := s.Agents.Record(ctx, c)
	if err == nil && u.Acknowledge {
		_, err = s.cluster.propose(ctx, &membership.BackupAcknowledge{Series: id})
	}
	if err != nil {
		return nil, err
	}
	return s.OneSeries(ctx, id)
}

// newRequestID returns a number that JavaScript can represent.
func newRequestID() uint64 { return 1 + rand.Uint64N(1<<52) }

// Request asks the agents for a run. The result's Request shows how that proceeds.
func (s *Backups) Request(ctx context.Context, spec api.BackupSpec) (*api.BackupSeries, error) {
	state, err := s.latest(ctx)
	if err != nil {
		return nil, err
	}
	c := &membership.BackupRequest{ID: newRequestID(), Full: spec.Full, Delete: spec.Delete}
	c.Repository = spec.Repository
	if c.Subject, err = findSubject(state, spec.Volume, spec.Group); err != nil {
		return nil, err
	}
	if x := state.Backups().SeriesOf(c.SeriesKey); x != nil {
		waiting := membership.SeriesRequest{ID: x.Request.ID, Full: c.Full, Delete: c.Delete}
		if x.Request.Open() && x.Request == waiting { // one run serves both callers
			c.ID = x.Request.ID
		}
	}
	after, err := s.change(ctx, state, c, true)
	if err != nil {
		return nil, err
	}
	out, err := s.describe(ctx, after, after.Backups().SeriesOf(c.SeriesKey))
	switch {
	case err == nil && out.Paused != "" && spec.Delete == "":
		return nil, fail(api.CodeConflict, "", "%s", out.Paused)
	case err != nil || spec.DryRun:
		return out, err
	}
	if _, err := s.change(ctx, state, c, false); err != nil {
		return nil, err
	}
	return s.OneSeries(ctx, fmt.Sprint(c.ID))
}

func restoreOf(state *membership.State, x *membership.BackupRestore) api.BackupRestore {
	out := api.BackupRestore{ID: x.ID, Repository: x.Repository, Volume: x.Volume, Name: x.Name, CreatedMs: x.TimeMs,
		Group: x.Group, Time: x.Chosen, Ended: x.Ended, Error: x.Error}
	if !x.Ended {
		out.Running = report.RunOf(state, x.Claim)
	}
	return out
}

// Restores lists the recent restores that agents were asked for, oldest first.
func (s *Backups) Restores(ctx context.Context) ([]api.BackupRestore, error) {
	state, err := s.cluster.node.State(ctx)
	if err != nil {
		return nil, err
	}
	return collect(state.Backups().Restores,
		func(x *membership.BackupRestore) api.BackupRestore { return restoreOf(state, x) }), nil
}

// Restore asks the agents to restore a backup into a new volume or group.
func (s *Backups) Restore(ctx context.Context, spec api.BackupRestoreSpec) (*api.BackupRestore, error) {
	if (spec.Volume == "") == (spec.Group == "") {
		return nil, invalid("name either a volume or a group")
	}
	state, err := s.latest(ctx)
	if err != nil {
		return nil, err
	}
	c := &membership.BackupRestore{ID: newRequestID(), Repository: spec.Repository, Series: spec.Series,
		Volume: spec.Volume, Group: spec.Group, Time: spec.Time, Name: spec.Name}
	// An age must not move while the request waits for an agent.
	now := time.UnixMilli(s.Agents.Clock(ctx).NowMs).UTC()
	if span, err := timetext.Parse(spec.Time, now); err == nil && span.Relative {
		c.Time = timetext.Exact(span.Last)
	}
	if x := state.Backups().SeriesByID(spec.Series); x != nil {
		for _, id := range x.Last.Volumes {
			if v := state.Volume(id); v != nil && v.Name == spec.Volume {
				c.Serial = v.Identity.Serial
			}
		}
	}
	if _, err := s.change(ctx, state, c, false); err != nil {
		return nil, err
	}
	return new(restoreOf(state, c)), nil
}

// describeBackups adds to a promotion's result whether the volumes will be backed up. It is silent
// in a cluster that does not use backups.
func (g gateway) describeBackups(ctx context.Context, it *replicated, result *api.Result) {
	state, err := g.node.State(ctx)
	if err != nil || len(state.Backups().Repositories) == 0 {
		return
	}
	rows, _ := state.WantedSeries()
	for _, v := range it.members {
		if !slices.ContainsFunc(rows, func(x *membership.Series) bool {
			scheduled := !x.Keep.Off() && state.Backups().Writable(x.Repository) == nil
			return scheduled && slices.Contains(x.Volumes(state), v.ID)
		}) {
			result.Warnings = append(result.Warnings, "Volume "+v.Name+" will not be backed up here: "+
				"each site needs its own schedule. See: clade backup schedule --help")
			return
		}
	}
	result.Effects = append(result.Effects, "This site's backup schedule now applies to it.")
}
