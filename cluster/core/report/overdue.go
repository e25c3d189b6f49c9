package report

import (
	"fmt"
	"slices"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// This file reports work that has silently stopped, and whatever is about to expire. Backups,
// replication and the schedules of groups have older checks of their own.

// The note, and the advice, for a cluster whose alerts have no target.
const (
	NoAlertsText   = "alerts have no target, so nobody is told of a failure"
	NoAlertsAdvice = "clade alert set --webhook URL; for mail, see clade alert set --help"
)

// expiryWarnMs is how long before its expiry a credential is reported.
const expiryWarnMs = 14 * 24 * hourNs / 1e6

// scheduleError says why a volume takes no scheduled snapshots, or returns "".
func (w *View) scheduleError(v *membership.Volume, r *wire.VolumeReport) string {
	var none membership.SetSchedule
	if r.Pool != nil {
		return r.Pool.ScheduleError
	}
	if s := w.State; v.Pool == nil && v.Growth == nil && s.VolumeSchedule(v, none) != none {
		if _, err := v.NextPoolPart(s, s.Working(), membership.UnboundedMiB); err != nil {
			return err.Error()
		}
	}
	return ""
}

func (w *View) overdueNotices(out *Status) {
	for i := range out.Volumes {
		v, r := &out.Volumes[i], w.ownerReport(i)
		if r == nil {
			continue
		}
		if why := w.scheduleError(w.State.Volumes[i], r); why != "" {
			out.notice(volumeKey(v.ID)+"-schedule", "it is retried. If there are too many snapshots or too little "+
				"space, delete some: "+refusal.Command("snapshot", "list", v.Address),
				"volume %s (%s) takes no scheduled snapshots: %s", v.Address, v.Name, why).
				among("volumes take no scheduled snapshots", v.Address)
		}
		if hours := r.Scrub.LateHours; hours >= scrubLateHours && v.Health == "healthy" {
			out.notice(volumeKey(v.ID)+"-unscrubbed", "see whether its disks are saturated (clade top), then: "+
				refusal.Command("volume", "scrub", v.Address),
				"the scrub of volume %s (%s) is %s behind its schedule", v.Address, v.Name,
				RoughDuration(int64(hours)*hourNs)).among("volumes are not being scrubbed", v.Address).after(hourNs)
		}
	}
	w.tokenNotices(out)
	w.endedBackupNotices(out)
	out.unmonitoredNotice()
}

// endedBackupMs is how long after its last backup a volume is reported to get no more. It covers
// a weekly schedule.
const endedBackupMs = 8 * 24 * hourNs / 1e6

// endedBackupNotices reports volumes that a schedule by label may have stopped selecting, because
// the label was removed.
func (w *View) endedBackupNotices(out *Status) {
	b := w.State.Backups()
	reported := map[raid.VolumeID]bool{}
	for _, x := range b.Idle {
		byLabel := func(c membership.BackupSchedule) bool { return c.Repository == x.Repository && c.Label != "" }
		i := slices.IndexFunc(out.Volumes, func(v VolumeStatus) bool { return v.ID == x.Vol })
		if i < 0 || len(out.Volumes[i].Backups) > 0 || w.WallMs-x.Last.TimeMs > endedBackupMs || reported[x.Vol] ||
			b.Writable(x.Repository) != nil || !slices.ContainsFunc(b.Schedules, byLabel) {
			continue
		}
		v := &out.Volumes[i]
		reported[v.ID] = true
		out.notice(volumeKey(v.ID)+"-backups-ended", "unless that is intended, restore its label; "+
			"to see the schedules: clade backup schedule",
			"volume %s (%s) is no longer backed up: no schedule of repository %s selects it any more",
			v.Address, v.Name, x.Repository).among("volumes are no longer backed up", v.Address)
	}
}

// unmonitoredNotice reports drives whose health nobody asks for. A disk that is a file has no
// serial number.
func (s *Status) unmonitoredNotice() {
	var disks raid.DiskSet
	for i := range s.Disks {
		if d := &s.Disks[i]; d.State == "ok" && d.Serial != "" && d.Smart == nil {
			disks = append(disks, d.ID)
		}
	}
	if len(disks) > 0 {
		s.choice("smart-missing", "unless the drives are virtual, install smartmontools on their machines",
			"the SMART health of %s is not monitored, because smartctl is missing", disks.Text())
	}
}

// scrubLateHours allows for the rebuilds and migrations to which a scrub yields.
const scrubLateHours = 7 * 24

// tokenNotices reports tokens of the admin API that expire soon. A token that was created for only
// a short time is meant to expire.
func (w *View) tokenNotices(out *Status) {
	for _, t := range w.State.Credentials.Tokens {
		leftMs := t.ExpiresMs - w.WallMs
		if t.ExpiresMs-t.CreatedMs <= expiryWarnMs || w.WallMs == 0 || leftMs > expiryWarnMs || leftMs < -expiryWarnMs {
			continue
		}
		when := "has expired"
		if leftMs > 0 {
			when = "expires in " + RoughDuration(leftMs*1e6)
		}
		out.notice("token-"+t.Name, fmt.Sprintf("give its users a new one (%s), then: %s",
			refusal.Command("token", "create", "NAME", "--role", t.Role),
			refusal.Command("token", "revoke", t.Name)), "token %s %s", t.Name, when).
			among("tokens are expiring", t.Name)
	}
}
