package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"clade/cluster/api"
	"clade/membership"
	"clade/raid"
	"clade/raid/clustertime"
)

// SeriesOf describes a series.
func (s *Status) SeriesOf(state *membership.State, x *membership.Series, clock clustertime.Clock) api.BackupSeries {
	out := SeriesOf(state, x, clock)
	if why := s.BackupPause(x.Volumes(state)); why != "" && x.Idle == nil {
		out.Paused = why
		out.Overdue = false
	}
	return out
}

// SeriesOf describes a series as far as the state tells, which is complete for an idle one.
func SeriesOf(s *membership.State, x *membership.Series, clock clustertime.Clock) api.BackupSeries {
	nowMs := clock.NowMs
	out := api.BackupSeries{ID: x.ID, Repository: x.Repository, Keep: api.BackupKeep(x.Keep), Backups: x.Backups,
		LastMs: x.Last.TimeMs, LastRun: x.Committed, ReadBytes: x.Last.ReadBytes, UploadedBytes: x.Last.UploadedBytes,
		Full: x.Last.Full, Overdue: x.Overdue(nowMs), Damage: api.BackupDamage(x.Damage), Error: x.Error,
		Running: RunOf(s, x.Claim), Restoring: len(x.Pinned(nowMs)) > 0, Queued: x.Lane > 0 && x.Claim == nil,
		Idle: x.Idle != nil, Start: string(x.Start), Timezone: x.Timezone, VerifiedMs: x.Verification.DoneMs,
		VerifyError: x.Verification.Error, Acknowledged: x.Verification.Acknowledged, Lost: lostBefore(s, x)}
	out.Volume, out.Group = x.Names(s)
	var createdMs int64
	if v := s.Volume(x.Vol); v != nil {
		createdMs = v.CreatedMs
	} else if g := s.Groups.Group(x.Group); g != nil {
		createdMs = g.CreatedMs
	}
	if x.ID == "" { // its schedule may be much older than its subject
		out.Overdue = (&membership.Series{Keep: x.Keep, SinceMs: max(x.SinceMs, createdMs)}).Overdue(nowMs)
	}
	if r := x.Request; r.ID != 0 {
		out.Request = &api.BackupRequest{ID: r.ID, Begun: r.Begun, Ended: r.Ended, Error: r.Error}
	}
	if err := s.Backups().Writable(x.Repository); err != nil {
		out.Paused = err.Error()
	} else if r, _ := s.Backups().Repository(x.Repository); out.Running == nil && x.Due(clock) != "" {
		out.Error = cmp.Or(r.Error, out.Error)
		if x.VerifyOverdue(nowMs) {
			out.VerifyError = cmp.Or(r.Error, out.VerifyError)
		}
	}
	return out
}

// lostBefore counts the unacknowledged damage of the series that x has replaced.
func lostBefore(s *membership.State, x *membership.Series) (lost int) {
	if !x.Restarted {
		return 0
	}
	for _, old := range s.Backups().Idle {
		if old.SeriesKey == x.SeriesKey {
			lost += old.Damage.Backups - old.Verification.Acknowledged
		}
	}
	return lost
}

// RepositoryChecks lists the checks of a repository by the agents of the present nodes.
func RepositoryChecks(s *membership.State, repository string) []api.BackupRepositoryCheck {
	list := []api.BackupRepositoryCheck{}
	for _, x := range s.Backups().Checks {
		if n := s.Node(x.Node); n != nil && x.Repository == repository {
			list = append(list, api.BackupRepositoryCheck{Node: n.Name, Host: x.Host, Done: x.Done, Error: x.Error})
		}
	}
	slices.SortStableFunc(list, func(a, b api.BackupRepositoryCheck) int { return cmp.Compare(a.Node, b.Node) })
	return list
}

// RunOf describes a claim. It returns nil unless the claim is held.
func RunOf(s *membership.State, c *membership.Claim) *api.BackupRun {
	if !c.Held(s) {
		return nil
	}
	return &api.BackupRun{Kind: string(c.Kind), Node: nodeName(s, c.Node), DoneBytes: c.DoneBytes,
		TotalBytes: c.TotalBytes, Waiting: c.Waiting}
}

// BackupPause says why volumes are not expected to be backed up now, or returns "". Only their
// owners know that, so the state does not tell. A group with a writable member is not paused: its
// backups fail, and become overdue.
func (s *Status) BackupPause(volumes []raid.VolumeID) string {
	why := "the group has no volumes"
	for _, id := range volumes {
		switch v := cmp.Or(s.Volume(id), &VolumeStatus{}); {
		case v.IsReplica():
			why = "volume " + v.Name + " is a replica, which is backed up only after its promotion"
		case v.Space != nil && v.Space.Receiving:
			why = "volume " + v.Name + " is receiving a copy"
		default:
			return ""
		}
	}
	return why
}

// addBackups tells each volume the series that it is in.
func addBackups(w *View, out *Status) {
	rows, _ := w.State.WantedSeries()
	for _, x := range rows {
		volumes := x.Volumes(w.State)
		if len(volumes) == 0 {
			continue
		}
		series := out.SeriesOf(w.State, x, w.clock())
		for _, id := range volumes {
			own := series
			if !slices.Contains(x.Last.Volumes, id) { // it has joined the group since
				own.LastMs = 0
			}
			v := out.Volume(id)
			v.Backups = append(v.Backups, own)
		}
	}
}

// BackupKeepText lists the counts of a schedule, as in "7 daily, 12 monthly".
func BackupKeepText(k api.BackupKeep) string {
	var parts []string
	for i, n := range []uint16{k.Hourly, k.Daily, k.Weekly, k.Monthly} {
		if n > 0 {
			parts = append(parts, fmt.Sprint(n, []string{" hourly", " daily", " weekly", " monthly"}[i]))
		}
	}
	return cmp.Or(strings.Join(parts, ", "), "no schedule")
}

// BackupScheduleText is BackupKeepText with the start time and its zone, which may be empty.
func BackupScheduleText(k api.BackupKeep, start, timezone string) string {
	if start == "" && timezone == "" {
		return BackupKeepText(k)
	}
	return BackupKeepText(k) + ", at " + cmp.Or(start, "00:00") + " " + cmp.Or(timezone, "UTC")
}

// BackupText sums a series up in one line.
func BackupText(x *api.BackupSeries, nowMs int64) string {
	parts := []string{"no backup yet"}
	if age := float64(nowMs-x.LastMs) / 1000; age < -60 {
		parts[0] = "the last backup is dated " + SecondsText(-age) + " in the future"
	} else if x.LastMs != 0 {
		parts[0] = fmt.Sprintf("last backup %s ago, %d kept", SecondsText(max(age, 0)), x.Backups)
	}
	if x.Overdue {
		parts = append(parts, "OVERDUE")
	}
	if x.Damage.Backups > 0 {
		parts = append(parts, fmt.Sprintf("%d DAMAGED", x.Damage.Backups))
	}
	if x.Lost > 0 {
		parts = append(parts, fmt.Sprintf("%d earlier backups LOST", x.Lost))
	}
	if x.VerifyError != "" {
		parts = append(parts, "VERIFICATION FAILED: "+x.VerifyError)
	}
	switch r := x.Running; {
	case r != nil && r.Waiting != "":
		parts = append(parts, fmt.Sprintf("a %s run on %s is waiting: %s", r.Kind, r.Node, r.Waiting))
	case r != nil:
		parts = append(parts, fmt.Sprintf("a %s run on %s is at %d%%",
			r.Kind, r.Node, 100*r.DoneBytes/max(r.TotalBytes, r.DoneBytes, 1)))
	case x.Paused != "":
		parts = append(parts, "paused: "+x.Paused)
	case x.Error != "":
		parts = append(parts, "the last attempt failed: "+x.Error)
	case x.Queued:
		parts = append(parts, "queued behind backups of a similar size")
	case x.Request != nil && !x.Request.Ended:
		parts = append(parts, "a request is waiting for an agent")
	}
	return strings.Join(parts, "; ")
}
