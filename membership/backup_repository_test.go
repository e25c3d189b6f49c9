package membership

import (
	"fmt"
	"testing"
)

// repository returns the command that changes the repository "nas".
func (m *machine) repository(change func(*Repository)) Body {
	return &RepositorySet{*edited(m.s.Backups().Repositories[0], change)}
}

func addRepository(name, url, endpoint string) Body {
	return &RepositorySet{Repository{Name: name, URL: url, Endpoint: endpoint, Secrets: RepositorySecrets{Key: "k"}}}
}

func TestWhichRepositorySettingsAreAccepted(t *testing.T) {
	m := caredFor(t)
	m.tries(verdicts{
		"another location":        {addRepository("s3", "/s3", ""), nil},
		"another server":          {addRepository("s3", "/nas", "s3.example"), nil},
		"the same location":       {addRepository("s3", "/nas", ""), ErrExists},
		"the same name":           {addRepository("nas", "/s3", ""), ErrExists},
		"a name with a space":     {addRepository("s 3", "/s3", ""), ErrInvalid},
		"no location":             {addRepository("s3", "", ""), ErrInvalid},
		"no key":                  {m.repository(func(r *Repository) { r.Secrets.Key = "" }), ErrInvalid},
		"an edit of a removed":    {m.repository(func(r *Repository) { r.Name, r.URL = "s3", "/s3" }), ErrNotFound},
		"an edit of old settings": {m.repository(func(r *Repository) { r.Version-- }), errBackupChanged},
		"a long error":            {&RepositoryFail{Name: "nas", Error: tooLong}, ErrInvalid},
	})
	for i := 1; i < MaxRepositories; i++ {
		m.all(addRepository(fmt.Sprint("r", i), fmt.Sprint("/", i), ""))
	}
	m.tries(verdicts{
		"one too many":     {addRepository("s3", "/s3", ""), ErrNoSpace},
		"an edit of those": {m.repository(func(*Repository) {}), nil},
	})
}

func TestNothingIsWrittenToAReadOnlyRepository(t *testing.T) {
	m := caredFor(t)
	m.all(m.repository(func(r *Repository) { r.ReadOnly = true }))
	key := m.series(1).SeriesKey
	m.refusesWith(&BackupSchedule{SeriesKey: key, Keep: BackupKeep{Daily: 1}}, "read-only")
	m.refusesWith(&BackupRequest{SeriesKey: key, ID: 1, Delete: "1"}, "read-only")
	m.refusesWith(m.nextRun(1, RunScheduled), "read-only")
	m.scheduleBackups(Subject{}, "", BackupKeep{})
}

func TestARunThatBeginsShowsThatItsRepositoryWorks(t *testing.T) {
	m := caredFor(t).all(&RepositoryFail{Name: "nas", Error: "timeout"})
	m.all(m.nextRun(0, RunVerify))
	expect(t, "error", m.s.Backups().Repositories[0].Error, "")
	m.all(edited(*m.nextRun(1, RunVerify), func(c *BackupBegin) { c.RepositoryID = "found" }))
	expect(t, "id", m.s.Backups().Repositories[0].ID, "found")
}

func TestAnAgentsCheckOfARepositoryStandsUntilTheNextHasEnded(t *testing.T) {
	m := caredFor(t).all(addRepository("s3", "/s3", ""))
	report := func(done bool, text string) *RepositoryCheck {
		return &RepositoryCheck{Check: AgentCheck{Repository: "nas", Host: "a", Done: done, Error: text},
			Version: m.s.Backups().Repositories[0].Version}
	}
	b := m.all(report(true, "refused"), report(false, "")).s.Backups()
	expect(t, "during the next check", b.Check("nas", 1, "a").Error, "refused")
	expect(t, "after it", m.all(report(true, "")).s.Backups().Check("nas", 1, "a").Error, "")
	expect(t, "another repository", b.Check("s3", 1, "a"), nil)
	expect(t, "another node", b.Check("nas", 2, "a"), nil)
	expect(t, "another host", b.Check("nas", 1, "b"), nil)
	late := report(true, "")
	m.all(m.repository(func(*Repository) {})).rejects(late, errBackupChanged)
}

func TestWhichSchedulesAreAccepted(t *testing.T) {
	schedule := func(x Subject, label string, daily uint16) *BackupSchedule {
		return &BackupSchedule{SeriesKey: SeriesKey{"nas", x}, Label: label, Keep: BackupKeep{Daily: daily}}
	}
	change := func(f func(*BackupSchedule)) Body { return edited(*schedule(Subject{}, "", 1), f) }
	caredFor(t).tries(verdicts{
		"the most backups":     {schedule(Subject{}, "", MaxScheduledBackups), nil},
		"too many":             {schedule(Subject{}, "", MaxScheduledBackups+1), ErrInvalid},
		"a name and a label":   {schedule(Subject{Vol: 3}, "a", 1), ErrInvalid},
		"a malformed label":    {schedule(Subject{}, tooLong, 1), ErrInvalid},
		"a volume and a group": {schedule(Subject{Vol: 3, Group: 1}, "", 1), ErrInvalid},
		"a deleted volume":     {schedule(Subject{Vol: 9}, "", 1), ErrNotFound},
		"off for that":         {schedule(Subject{Vol: 9}, "", 0), nil},
		"no such repository":   {change(func(c *BackupSchedule) { c.Repository = "s3" }), ErrNotFound},
		"a malformed start":    {change(func(c *BackupSchedule) { c.Start = "10:xx" }), ErrInvalid},
	})
}

func TestTheMostSpecificScheduleSetsTheStart(t *testing.T) {
	m := caredFor(t).upgraded()
	m.s.Volume(3).Labels = Labels{"tier": "gold"}
	schedule := func(label string, start SeriesStart) Body {
		return &BackupSchedule{SeriesKey: SeriesKey{Repository: "nas"}, Label: label, Keep: BackupKeep{Daily: 7},
			Start: start.Start, Timezone: start.Timezone}
	}
	byLabel, forAll := SeriesStart{Timezone: "Asia/Tokyo"}, SeriesStart{Start: "02:00"}
	m.all(schedule("tier", byLabel), schedule("", forAll))
	expect(t, "the volume with the label", m.series(1).SeriesStart, byLabel)
	expect(t, "the group without it", m.series(0).SeriesStart, forAll)
}

// A reclaim deletes backups before a new one exists, so only an operator's change may start one.
func TestOnlyALowerRetentionReclaimsARepositoryThatIsFullNow(t *testing.T) {
	was := BackupKeep{2, 7, 2, 2}
	for name, c := range map[string]struct {
		keep     BackupKeep
		afterMs  int64
		reclaims bool
	}{
		"fewer hourly":  {BackupKeep{1, 7, 2, 2}, 0, true},
		"fewer weekly":  {BackupKeep{2, 7, 1, 2}, 0, true},
		"fewer monthly": {BackupKeep{2, 7, 2, 1}, 0, true},
		"more daily":    {BackupKeep{2, 8, 2, 2}, 0, false},
		"a day later":   {BackupKeep{1, 7, 2, 2}, dayMs, false},
	} {
		m := caredFor(t)
		m.scheduleBackups(Subject{}, "", was)
		m.all(&BackupEnd{RunRef: m.startRun(0, RunScheduled).RunRef, Error: "full", NoSpace: true})
		m.all(&BackupSchedule{SeriesKey: SeriesKey{Repository: "nas"}, Keep: c.keep,
			Stamp: Stamp{backupTime.TimeMs + c.afterMs}})
		expect(t, name, m.series(1).Reclaim, c.reclaims)
	}
}

func TestWhichRestoresAreAccepted(t *testing.T) {
	restore := func(id uint64, name, group string) Body {
		return &BackupRestore{ID: id, Repository: "nas", Name: name, Group: group}
	}
	end := func(id uint64) Body { return &RestoreProgress{ID: id, Attempt: 1, Ended: true} }
	m := caredFor(t).upgraded().all(restore(1, "running", ""), restore(2, "failed", ""), end(2))
	m.tries(verdicts{
		"a repetition":              {restore(1, "running", ""), nil},
		"over a volume":             {restore(3, "v3", ""), ErrExists},
		"over a group":              {restore(3, "vm", "g"), ErrExists},
		"a group named as a volume": {restore(3, "v3", "g"), nil},
		"over a running restore":    {restore(3, "running", ""), ErrExists},
		"after one has ended":       {restore(3, "failed", ""), nil},
		"a name with a space":       {restore(3, "a b", ""), ErrInvalid},
	})
	for id := uint64(3); id <= maxRestores+1; id++ {
		m.all(restore(id, fmt.Sprint("r", id), ""))
		expect(t, "the ended restore is still listed", m.s.Backups().Restore(2) != nil, id <= maxRestores)
	}
	m.rejects(restore(99, "more", ""), ErrNoSpace)
}

func TestOnlyOneAgentContinuesAnAttemptOfARestore(t *testing.T) {
	progress := func(id, attempt uint64, agent string) *RestoreProgress {
		return &RestoreProgress{ID: id, Attempt: attempt, Claim: Claim{Agent: agent}}
	}
	m := caredFor(t).all(&BackupRestore{ID: 1, Repository: "nas", Name: "r"}, progress(1, 1, "a"), progress(1, 2, "a"))
	m.tries(verdicts{
		"its agent":          {progress(1, 2, "a"), nil},
		"another agent":      {progress(1, 2, "b"), errBackupChanged},
		"the next attempt":   {progress(1, 3, "b"), nil},
		"an earlier attempt": {progress(1, 1, "a"), errBackupChanged},
		"another restore":    {progress(9, 1, "a"), errBackupChanged},
		"a long name":        {progress(1, 3, tooLong), ErrInvalid},
	})
	m.all(&RestoreProgress{ID: 1, Attempt: 3, Ended: true}).rejects(progress(1, 4, "a"), errBackupChanged)
}
