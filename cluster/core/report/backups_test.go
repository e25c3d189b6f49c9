package report

import (
	"fmt"
	"testing"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/membership"
	"clade/raid"
)

// backUp schedules daily backups to the repository nas. The last one was taken a minute ago.
func (w *scene) backUp(subject membership.Subject) {
	b, lastMs := w.State.Backups(), w.WallMs-60_000
	key, keep := membership.SeriesKey{Repository: "nas", Subject: subject}, membership.BackupKeep{Daily: 7}
	b.Repositories = []membership.Repository{{Name: "nas"}}
	b.Schedules = []membership.BackupSchedule{{SeriesKey: key, Keep: keep}}
	b.Series = []*membership.Series{{ID: "s1", SeriesKey: key, Keep: keep, Committed: "run", Backups: 3,
		ScheduledMs: lastMs, VerifiedMs: lastMs,
		Last: membership.LastBackup{TimeMs: lastMs, Volumes: subject.Volumes(w.State)}}}
}

func backedUp(w *scene) { w.backUp(membership.Subject{Vol: 1}) }

func (w *scene) series() *membership.Series         { return w.State.Backups().Series[0] }
func (w *scene) repository() *membership.Repository { return &w.State.Backups().Repositories[0] }

// missBackups lets two days pass without a backup, but with verifications.
func (w *scene) missBackups() {
	w.WallMs += 2 * testDayMs
	w.series().VerifiedMs = w.WallMs
}

func (w *scene) runBackup(waiting string) {
	w.series().Claim = &membership.Claim{Kind: membership.RunScheduled, Node: 2, Term: 1, TimeMs: 1, DoneBytes: 1,
		TotalBytes: 4, Waiting: waiting}
}

// idleSeries adds a series of a volume that the cluster no longer continues.
func (w *scene) idleSeries(id raid.VolumeID, damaged int) {
	x := *w.series()
	x.ID, x.Vol, x.Idle, x.Damage.Backups = fmt.Sprint("old", id), id, &membership.IdleSeries{}, damaged
	w.State.Backups().Idle = append(w.State.Backups().Idle, &x)
}

// stopAgents stops the backup agents of the first nodes.
func (w *scene) stopAgents(nodes int) {
	w.State.Backups().Schedules = []membership.BackupSchedule{{Keep: w.series().Keep}}
	w.State.Backups().Schedules[0].Repository = "nas"
	for _, h := range w.Heard[:nodes] {
		h.Said.NoBackupAgent = true
	}
}

func TestBackupsThatAreLateOrFail(t *testing.T) {
	const overdue, retried = "[backup-overdue-volume-1-nas]", "|agents try again"
	check(t, reported("backup"), []situation{
		{"on time", unchanged, "[]"},
		{"no agent runs", (*scene).missBackups, overdue + "|last backup 2d ago, 3 kept ->|that an agent runs"},
		{"all agents have stopped", func(w *scene) { w.stopAgents(len(w.Heard)) }, "[backup-agents notice]"},
		{"one agent is left", func(w *scene) { w.stopAgents(len(w.Heard) - 1) }, "[]"},
		{"late after errors", func(w *scene) {
			w.missBackups()
			w.series().Error = "timeout"
		}, overdue + retried + "|attempt failed: timeout"},
		{"late, as the repository is unusable", func(w *scene) {
			w.missBackups()
			w.repository().Error = "denied"
		}, overdue + "|attempt failed: denied"},
		{"late, but running", func(w *scene) {
			w.missBackups()
			w.runBackup("")
		}, overdue + retried + "|run on n2 is at 25%"},
		{"late, and queued", func(w *scene) {
			w.missBackups()
			w.series().Lane = 1
		}, overdue + retried + "|queued"},
		{"late, and the repository is read-only", func(w *scene) {
			w.missBackups()
			w.repository().ReadOnly, w.repository().Suspended = true, true
		}, overdue + retried + "|paused: backup repository nas is read-only"},
		{"a volume that receives a copy is not expected to be backed up", func(w *scene) {
			w.missBackups()
			w.thin(1).Receiving, w.series().Error = true, "timeout"
		}, "[]"},
		{"nor is a replica", func(w *scene) {
			w.missBackups()
			w.replicate(1, replication.Replica)
		}, "[]"},
		{"a thin volume is", func(w *scene) {
			w.missBackups()
			w.thin(1)
		}, overdue},
		{"the last backup is from the future", func(w *scene) { w.WallMs -= 2 * testDayMs },
			overdue + "|in the future"},
		{"a new volume under an old schedule", func(w *scene) {
			w.State.Backups().Series, w.vol(1).CreatedMs = nil, w.WallMs
		}, "[]"},
		{"an old volume that no agent has seen", func(w *scene) { w.State.Backups().Series = nil },
			overdue + "|no backup yet"},
		{"a new group under an old schedule", func(w *scene) {
			g := w.group(1)
			w.backUp(membership.Subject{Group: g.ID})
			w.State.Backups().Series, g.CreatedMs = nil, w.WallMs
		}, "[]"},
		{"a group is reported once", func(w *scene) {
			w.another()
			w.backUp(membership.Subject{Group: w.group(1, 2).ID})
			w.missBackups()
			w.series().Damage.Backups = 1
		}, "[backup-damaged-group-1-nas, backup-overdue-group-1-nas]|group vm"},
		{"failing", func(w *scene) { w.series().Error = "timeout" }, "[backup-failing-volume-1-nas notice]|timeout"},
		{"a manual backup has failed", func(w *scene) {
			w.State.Backups().Schedules, w.series().Keep, w.series().Error = nil, membership.BackupKeep{}, "timeout"
		}, "[]"},
		{"running", func(w *scene) { w.runBackup("") }, "[]"},
		{"waiting out an outage", func(w *scene) { w.runBackup("503") }, "[backup-waiting-volume-1-nas notice]|503"},
		{"suspended by a recovery", func(w *scene) { w.repository().Suspended = true },
			"[backup-suspended-nas notice]|repository resume nas"},
		{"agents cannot use the repository", func(w *scene) {
			w.State.Backups().Checks = []membership.AgentCheck{{Repository: "nas", Node: 1},
				{Repository: "nas", Node: 2, Error: "denied"}, {Repository: "nas", Node: 2, Host: "b", Error: "denied"},
				{Repository: "other", Node: 3, Error: "denied"}, {Repository: "nas", Node: 9, Error: "denied"}}
		}, "[backup-agent-n2-nas notice]|denied"},
	}, backedUp)
}

func TestBackupsThatCannotBeTrusted(t *testing.T) {
	neglect := func(w *scene) { w.series().VerifiedMs -= 3 * testDayMs }
	check(t, reported("backup"), []situation{
		{"damaged", func(w *scene) { w.series().Damage.Backups = 2 },
			"[backup-damaged-volume-1-nas]|(2); the newest is intact|backup acknowledge s1"},
		{"the newest is damaged", func(w *scene) { w.series().Damage.Backups, w.series().Damage.Newest = 1, true },
			"so is the newest"},
		{"acknowledged", func(w *scene) { w.series().Damage.Backups, w.series().Verification.Acknowledged = 2, 2 },
			"[]"},
		{"an idle series is damaged", func(w *scene) { w.idleSeries(1, 1) },
			"[backup-damaged-series-old1]|idle series old1"},
		{"the series of an empty group is damaged", func(w *scene) {
			g := w.group(1)
			w.backUp(membership.Subject{Group: g.ID})
			g.Volumes, w.series().Damage.Backups = nil, 1
		}, "[backup-damaged-series-s1]|backups of vm"},
		{"the verification has failed", func(w *scene) { w.series().Verification.Error = "EIO" },
			"[backup-unverified-volume-1-nas]|EIO|--series s1"},
		{"no agent verifies one of two repositories", func(w *scene) {
			neglect(w)
			w.State.Backups().Repositories = []membership.Repository{{Name: "nas"}, {Name: "other"}}
		}, "[backup-verification-late-nas notice]"},
		{"the repository's error prevents the verification", func(w *scene) {
			neglect(w)
			w.repository().Error = "denied"
		}, "backup-unverified-volume-1-nas|has failed: denied"},
		{"a late verification is running", func(w *scene) {
			neglect(w)
			w.runBackup("")
			w.repository().Error = "denied"
		}, "[]"},
		{"the repository's error while nothing is due", func(w *scene) { w.repository().Error = "denied" }, "[]"},
		{"a read-only repository is not verified", func(w *scene) {
			neglect(w)
			w.repository().ReadOnly = true
		}, "[]"},
	}, backedUp)
}

func TestTheBackupsOfAVolumeInOneLine(t *testing.T) {
	check(t, func(w *scene) string {
		s := Judge(w.View)
		x := &s.Volumes[len(s.Volumes)-1].Backups[0]
		return fmt.Sprintf("%s (queued: %t)", BackupText(x, w.WallMs), x.Queued)
	}, []situation{
		{"on time", unchanged, "^last backup 1m ago, 3 kept (queued: false)"},
		{"everything is wrong", func(w *scene) {
			w.missBackups()
			w.series().Damage.Backups, w.series().Verification.Error = 2, "EIO"
		}, "OVERDUE|2 DAMAGED|VERIFICATION FAILED: EIO"},
		{"it replaces a damaged series", func(w *scene) {
			w.idleSeries(1, 2)
			w.idleSeries(9, 5)
			w.series().Restarted = true
		}, "; 2 earlier backups LOST"},
		{"it only follows a damaged series", func(w *scene) { w.idleSeries(1, 2) }, "!LOST"},
		{"a run waits in its lane", func(w *scene) {
			w.runBackup("503")
			w.series().Lane = 1
		}, "is waiting: 503 (queued: false)"},
		{"an open request", func(w *scene) { w.series().Request.ID = 1 }, "waiting for an agent"},
		{"a finished request", func(w *scene) { w.series().Request = membership.SeriesRequest{ID: 1, Ended: true} },
			"!waiting"},
		{"a member that the group's last backup lacks", func(w *scene) {
			w.another()
			w.backUp(membership.Subject{Group: w.group(1, 2).ID})
			w.series().Last.Volumes = []raid.VolumeID{1}
		}, "^no backup yet"},
	}, backedUp)
}

func TestTheTextOfABackupSchedule(t *testing.T) {
	keep := api.BackupKeep{Daily: 7, Monthly: 12}
	checkWordings(t, []wording{
		{"only counts", BackupScheduleText(keep, "", ""), "^7 daily, 12 monthly$"},
		{"a start", BackupScheduleText(keep, "02:30", ""), "at 02:30 UTC"},
		{"a zone", BackupScheduleText(keep, "", "Asia/Tokyo"), "at 00:00 Asia/Tokyo"},
	})
}

func TestVolumesThatAScheduleNoLongerSelects(t *testing.T) {
	check(t, reported("backups-ended"), []situation{
		{"one notice for several series", func(w *scene) { w.idleSeries(1, 0) }, "[volume-1-backups-ended notice]"},
		{"another schedule selects it", func(w *scene) { w.vol(1).Labels = membership.Labels{"backup": "yes"} }, "[]"},
		{"the repository is read-only", func(w *scene) { w.repository().ReadOnly = true }, "[]"},
		{"the schedule is of another repository", func(w *scene) { w.State.Backups().Schedules[0].Repository = "s3" },
			"[]"},
	}, backedUp, func(w *scene) {
		w.idleSeries(1, 0)
		schedule := &w.State.Backups().Schedules[0]
		schedule.Vol, schedule.Label = 0, "backup"
	})
}
