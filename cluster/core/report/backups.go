package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"clade/cluster/api"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// SeriesOf describes a series.
func (s *Status) SeriesOf(state *membership.State, x *membership.Series, nowMs int64) api.BackupSeries {
	out := seriesOf(state, x, nowMs)
	if why := s.BackupPause(x.Volumes(state)); why != "" {
		out.Paused = why
		out.Overdue = false
	}
	return out
}

func seriesOf(s *membership.State, x *membership.Series, nowMs int64) api.BackupSeries {
	out := api.BackupSeries{ID: x.ID, Repository: x.Repository, Keep: api.BackupKeep(x.Keep), Backups: x.Backups,
		LastMs: x.Last.TimeMs, LastRun: x.Committed, ReadBytes: x.Last.ReadBytes, UploadedBytes: x.Last.UploadedBytes,
		Full: x.Last.Full, Overdue: x.Overdue(nowMs), Damage: api.BackupDamage(x.Damage), Error: x.Error,
		Running: RunOf(s, x.Claim, nowMs), Restoring: len(x.Pinned(nowMs)) > 0}
	var createdMs int64
	if v := s.Volume(x.Vol); v != nil {
		out.Volume, createdMs = v.Name, v.CreatedMs
	} else if g := s.Groups.Group(x.Group); g != nil {
		out.Group, createdMs = g.Name, g.CreatedMs
	}
	if x.ID == "" { // its schedule may be much older than its subject
		out.Overdue = (&membership.Series{Keep: x.Keep, SinceMs: max(x.SinceMs, createdMs)}).Overdue(nowMs)
	}
	if r := x.Request; r.ID != 0 {
		out.Request = &api.BackupRequest{ID: r.ID, Begun: r.Begun, Ended: r.Ended, Error: r.Error}
	}
	if err := s.Backups().Writable(x.Repository); err != nil {
		out.Paused = err.Error()
	} else if r, _ := s.Backups().Repository(x.Repository); out.Running == nil && x.Due(nowMs) != "" {
		out.Error = cmp.Or(r.Error, out.Error)
	}
	return out
}

// RunOf describes a claim. It returns nil unless the claim is live.
func RunOf(s *membership.State, c *membership.Claim, nowMs int64) *api.BackupRun {
	if !c.Live(s, nowMs) {
		return nil
	}
	return &api.BackupRun{Kind: string(c.Kind), Node: nodeName(s, c.Node), DoneBytes: c.DoneBytes,
		TotalBytes: c.TotalBytes}
}

// BackupPause says why volumes are not expected to be backed up now, or returns "". Only their
// owners know that, so the state does not tell. A group with a writable member is not paused: its
// backups fail, and become overdue.
func (s *Status) BackupPause(volumes []raid.VolumeID) string {
	why := "the group has no volumes"
	for _, id := range volumes {
		switch v := cmp.Or(s.sortedVolume(id), &VolumeStatus{}); {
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

// sortedVolume is Volume for a status whose volumes are still sorted by id.
func (s *Status) sortedVolume(id raid.VolumeID) *VolumeStatus {
	i, found := slices.BinarySearchFunc(s.Volumes, id,
		func(v VolumeStatus, id raid.VolumeID) int { return cmp.Compare(v.ID, id) })
	if !found {
		return nil
	}
	return &s.Volumes[i]
}

// addBackups tells each volume the series that it is in.
func addBackups(w *View, out *Status) {
	rows, _ := w.State.WantedSeries()
	for _, x := range rows {
		volumes := x.Volumes(w.State)
		if len(volumes) == 0 {
			continue
		}
		series := out.SeriesOf(w.State, x, w.WallMs)
		for _, id := range volumes {
			own := series
			if !slices.Contains(x.Last.Volumes, id) { // it has joined the group since
				own.LastMs = 0
			}
			v := out.sortedVolume(id)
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
	switch r := x.Running; {
	case r != nil:
		parts = append(parts, fmt.Sprintf("a %s run on %s is at %d%%",
			r.Kind, r.Node, 100*r.DoneBytes/max(r.TotalBytes, r.DoneBytes, 1)))
	case x.Paused != "":
		parts = append(parts, "paused: "+x.Paused)
	case x.Error != "":
		parts = append(parts, "the last attempt failed: "+x.Error)
	case x.Request != nil && !x.Request.Ended:
		parts = append(parts, "a request is waiting for an agent")
	}
	return strings.Join(parts, "; ")
}

// backupProblems reports backups that are overdue (B14), damaged or failing.
func backupProblems(w *View, out *Status) {
	for _, r := range w.State.Backups().Repositories {
		if r.Suspended && !r.ReadOnly {
			out.notice("backup-suspended-"+r.Name,
				"unless this is a drill: "+refusal.Command("backup", "repository", "resume", r.Name),
				"no backups are written to repository %s, because the cluster was recovered", r.Name)
		}
	}
	for i := range out.Volumes {
		v := &out.Volumes[i]
		for k := range v.Backups {
			x := &v.Backups[k]
			if g := w.State.Groups.Of(v.ID); x.Group == "" {
				seriesProblems(out, x, fmt.Sprint("volume-", uint64(v.ID)), "volume "+x.Volume, w.WallMs)
			} else if g.Volumes[0] == v.ID {
				seriesProblems(out, x, fmt.Sprint("group-", g.ID), "group "+x.Group, w.WallMs)
			}
		}
	}
}

func seriesProblems(out *Status, x *api.BackupSeries, id, subject string, nowMs int64) {
	key := id + "-" + x.Repository
	name := cmp.Or(x.Volume, x.Group)
	do := "agents try again automatically; for all series and their errors: clade backup schedule"
	if x.Error == "" && x.Paused == "" && x.Running == nil {
		do = "check the nodes' clocks, and that an agent runs: systemctl status clade-backup-agent"
	}
	switch {
	case x.Overdue:
		known := *x
		known.Overdue = false
		out.add("backup-overdue-"+key, do, "backup overdue for %s in repository %s: %s",
			subject, x.Repository, BackupText(&known, nowMs)).among("backups to "+x.Repository+" are overdue", name)
	case x.Error != "" && x.Paused == "" && x.Keep != api.BackupKeep{}:
		out.notice("backup-failing-"+key, do, "the backup of %s to repository %s is failing: %s",
			subject, x.Repository, x.Error).among("backups to "+x.Repository+" are failing", name)
	}
	if x.Damage.Backups == 0 {
		return
	}
	newest := "the newest is intact"
	if x.Damage.Newest {
		newest = "so is the newest, which an agent will replace"
	}
	out.add("backup-damaged-"+key, "check the repository's storage, then delete the damaged backups; to see them: "+
		refusal.Command("backup", "list", "--from", x.Repository),
		"backups of %s in repository %s are damaged (%d); %s", subject, x.Repository, x.Damage.Backups, newest).
		among("series in "+x.Repository+" have damaged backups", name)
}
