package membership

import (
	"testing"

	"clade/raid"
)

func (m *machine) request(id uint64, deletes string) Body {
	return &BackupRequest{SeriesKey: m.series(1).SeriesKey, ID: id, Delete: deletes, Stamp: backupTime}
}

func (m *machine) updateSeries(c BackupUpdate) *machine {
	c.Series, c.Stamp = m.series(1).ID, backupTime
	return m.all(&c)
}

// The series keeps daily backups. Its last backup and its last verification were an hour ago.
func TestWhichRunASeriesNeeds(t *testing.T) {
	nowMs := backupTime.TimeMs
	failed := func(x *Series, times int, agoMs int64) {
		x.ScheduledMs, x.Failures, x.AttemptMs = 0, times, nowMs-agoMs
	}
	for name, c := range map[string]struct {
		state func(*Series)
		want  RunKind
	}{
		"nothing":                    {func(*Series) {}, ""},
		"the next day's backup":      {func(x *Series) { x.ScheduledMs -= dayMs }, RunScheduled},
		"right after a long one":     {func(x *Series) { x.ScheduledMs -= dayMs; x.AttemptMs = nowMs }, ""},
		"the first, after a manual":  {func(x *Series) { failed(x, 0, 0) }, RunScheduled},
		"without a schedule":         {func(x *Series) { x.ScheduledMs, x.Keep = 0, BackupKeep{} }, ""},
		"right after a failure":      {func(x *Series) { failed(x, 1, 5000) }, ""},
		"an hour after many":         {func(x *Series) { failed(x, 20, hourMs) }, RunScheduled},
		"that met lost blocks":       {func(x *Series) { failed(x, 20, hourMs); x.NoCompact = true }, ""},
		"a damaged newest backup":    {func(x *Series) { x.Damage.Newest = true }, RunScheduled},
		"an unfinished verification": {func(x *Series) { x.Verification.Left = 3 }, RunVerify},
		"which has just failed": {func(x *Series) {
			x.VerifiedMs, x.Verification = nowMs, Verification{Left: 3, Error: "timeout"}
		}, ""},
		"nothing to verify": {func(x *Series) { x.Committed, x.VerifiedMs = "", nowMs-3*dayMs }, ""},
		"a deletion":        {func(x *Series) { x.Request = SeriesRequest{ID: 1, Delete: "1"} }, RunDelete},
		"an interrupted manual backup": {func(x *Series) {
			x.Pending, x.Request = 2, SeriesRequest{ID: 1, Begun: true}
		}, RunManual},
	} {
		lastMs := nowMs - hourMs
		x := &Series{Keep: BackupKeep{Daily: 7}, Committed: "1", ScheduledMs: lastMs, AttemptMs: lastMs,
			VerifiedMs: lastMs}
		c.state(x)
		expect(t, name, x.Due(clockAt(nowMs)), c.want)
	}
}

func TestAVerificationIsOverdueAfterTwoDays(t *testing.T) {
	expect(t, "after two days", (&Series{Committed: "1"}).VerifyOverdue(2*dayMs), false)
	expect(t, "later", (&Series{Committed: "1"}).VerifyOverdue(2*dayMs+1), true)
	expect(t, "without backups", new(Series).VerifyOverdue(3*dayMs), false)
}

func TestAgentsGetRequestsFirstAndOnlyOfTheirRepository(t *testing.T) {
	m := caredFor(t).all(addRepository("s3", "/s3", ""))
	due := func(repository string, afterMs int64) (subjects []Subject) {
		for _, x := range m.s.DueSeries(repository, clockAt(backupTime.TimeMs+afterMs)) {
			subjects = append(subjects, x.Subject)
		}
		return subjects
	}
	m.all(m.request(1, ""))
	expect(t, "now", due("nas", 0), []Subject{{Vol: 3}})
	expect(t, "the next day", due("nas", dayMs), []Subject{{Vol: 3}, {Group: 1}})
	expect(t, "another repository", due("s3", dayMs), nil)
}

func TestABackupIsNotDeletedWhileARestoreReadsIt(t *testing.T) {
	m := caredFor(t).updateSeries(BackupUpdate{Pin: "1"}).updateSeries(BackupUpdate{Pin: "1"})
	expect(t, "pins after a renewal", m.series(1).Pinned(backupTime.TimeMs), []string{"1"})
	expect(t, "pins a day later", m.series(1).Pinned(backupTime.TimeMs+PinLifeMs), nil)
	m.rejects(m.request(1, "1"), ErrInUse)
	m.updateSeries(BackupUpdate{Unpin: "1"}).all(m.request(1, "1"))
	m.tries(verdicts{
		"a repetition":    {m.request(1, "1"), nil},
		"another request": {m.request(2, ""), ErrInUse},
	})
	empty := backedUp(t)
	empty.rejects(empty.request(1, "1"), ErrNotFound)
}

func TestOnlyARequestThatHasNotBegunIsWithdrawn(t *testing.T) {
	withdrawn := SeriesRequest{ID: 1, Ended: true, Error: "the request was withdrawn"}
	for name, c := range map[string]struct {
		then   func(*machine)
		cancel uint64
		want   SeriesRequest
	}{
		"it waits":        {func(*machine) {}, 1, withdrawn},
		"another request": {func(*machine) {}, 2, SeriesRequest{ID: 1}},
		"it has begun":    {func(m *machine) { m.startRun(1, RunManual) }, 1, SeriesRequest{ID: 1, Begun: true}},
	} {
		m := caredFor(t)
		c.then(m.all(m.request(1, "")))
		expect(t, name, m.updateSeries(BackupUpdate{Cancel: c.cancel}).series(1).Request, c.want)
	}
}

func TestAFullRepositoryIsReclaimedBeforeARequestBegins(t *testing.T) {
	m := caredFor(t)
	for range 2 {
		m.series(1).Reclaim = false
		m.all(&BackupEnd{RunRef: m.startRun(1, RunScheduled).RunRef, Error: "full", NoSpace: true})
	}
	m.all(m.request(1, "")).rejects(m.nextRun(1, RunScheduled), errBackupChanged)
	reclaim := m.nextRun(1, RunReclaim)
	m.all(reclaim, &BackupCommit{RunRef: reclaim.RunRef, Run: "thinned"}, &BackupEnd{RunRef: reclaim.RunRef})
	expect(t, "the request", m.series(1).Request, SeriesRequest{ID: 1})
	expect(t, "failures that delay the next attempt", m.series(1).Failures, 1)
	m.rejects(&BackupCommit{RunRef: reclaim.RunRef, Run: "late"}, errBackupChanged)
	m.rejects(reclaim, errBackupChanged)
}

// The cluster no longer knows which backups the repository holds.
func TestADivergedSeriesDeletesNothingAndIsOnlyVerified(t *testing.T) {
	for deletes, ended := range map[string]bool{"1": true, "": false} {
		m := caredFor(t)
		old := m.nextRun(1, RunScheduled)
		m.all(m.request(1, deletes), edited(*old, func(c *BackupBegin) { c.Diverged = true }))
		expect(t, "the request has ended", m.series(1).Request.Ended, ended)
		m.rejects(old, errBackupChanged)
		x := m.s.Backups().AnySeries(old.Series)
		expect(t, "its next run", x.Due(clockAt(backupTime.TimeMs+20*minuteMs)), RunVerify)
		expect(t, "it reports a problem", x.Verification.Error != "", true)
		m.all(&BackupUpdate{Series: x.ID, Verified: true, Damage: &BackupDamage{Backups: 1, Newest: true}})
		x = m.s.Backups().AnySeries(old.Series)
		expect(t, "the problem after a full verification", x.Verification.Error, "")
		expect(t, "a repair is due", x.Damage.Newest, false)
	}
}

func TestWhichUnfinishedSetsTheNextBackupContinues(t *testing.T) {
	for name, c := range map[string]struct {
		end       BackupEnd
		then      func(*Set)
		continues bool
	}{
		"after a timeout":        {BackupEnd{}, func(*Set) {}, true},
		"a member is lost":       {BackupEnd{}, func(x *Set) { x.Members[0].Lost = true }, false},
		"its volume was swapped": {BackupEnd{}, func(x *Set) { x.Members[0].Vol = 3 }, false},
		"its blocks are lost":    {BackupEnd{Lost: true}, func(*Set) {}, false},
	} {
		m := caredFor(t)
		c.end.RunRef, c.end.Error = m.startRun(0, RunScheduled).RunRef, "failed"
		c.then(m.s.Groups.BackupSet(m.series(0), c.end.Number))
		m.all(&c.end)
		next := m.nextRun(0, RunScheduled)
		expect(t, name, m.all(next).series(0).Pending == c.end.Number, c.continues)
		m.all(&BackupEnd{RunRef: next.RunRef, Error: "failed"})
		expect(t, name+": compaction is off", m.series(0).NoCompact, c.end.Lost)
	}
}

func TestWhenANodeReleasesAClaim(t *testing.T) {
	verify := func(m *machine) { m.all(m.nextRun(1, RunVerify)) }
	restore := func(ended bool) func(*machine) {
		return func(m *machine) {
			m.all(&BackupRestore{ID: 1, Repository: "nas", Name: "r"},
				&RestoreProgress{ID: 1, Attempt: 1, Ended: ended, Stamp: backupTime})
		}
	}
	rebooted := func(m *machine) {
		verify(m)
		m.all(&NodeBoot{Node: 1, Term: 1, Proof: true, Info: infoAt(1, MaxFeatureLevel)})
	}
	for name, c := range map[string]struct {
		claim    func(*machine)
		node     raid.NodeID
		ageMs    int64
		polls    bool
		releases int
	}{
		"its agent is silent":    {verify, 1, AgentSilenceMs, false, 1},
		"for a moment":           {verify, 1, AgentSilenceMs - 1, false, 0},
		"its agent polls":        {verify, 1, AgentSilenceMs, true, 0},
		"another node's agent":   {verify, 2, AgentSilenceMs, false, 0},
		"it ended with its term": {rebooted, 2, ClaimLifeMs, false, 0},
		"a stalled restore":      {restore(false), 2, ClaimLifeMs, true, 1},
		"a running restore":      {restore(false), 2, ClaimLifeMs - 1, true, 0},
		"an ended restore":       {restore(true), 2, ClaimLifeMs, true, 0},
	} {
		m := caredFor(t)
		c.claim(m)
		var w ClaimWatch
		polls := func(string, string) bool { return c.polls }
		w.Releases(m.s, c.node, 0, polls)
		expect(t, name, len(w.Releases(m.s, c.node, c.ageMs, polls)), c.releases)
	}
}

func TestRunsWaitOnlyForTheirOwnLaneOfTheirRepository(t *testing.T) {
	m := caredFor(t)
	m.all(m.nextRun(0, RunVerify), m.nextRun(1, RunVerify))
	tomorrow, x := clockAt(backupTime.TimeMs+dayMs), m.series(0)
	expect(t, "beside two verifications", m.s.Lanes("nas", "").Next(x, tomorrow), RunScheduled)
	expect(t, "taking one of them over", m.s.Lanes("nas", x.ID).Next(x, tomorrow), RunVerify)
	expect(t, "in another repository", m.s.Lanes("s3", "").Next(x, tomorrow), RunVerify)
}

func TestTheScheduleOfADeletedGroupResumesWithItsRestoredCopy(t *testing.T) {
	m := caredFor(t)
	m.scheduleBackups(Subject{Group: 1}, "", BackupKeep{Hourly: 3})
	m.s.retireSubject(Subject{Group: 1})
	m.s.Groups.dropSubject(Subject{Group: 1})
	volume, group := m.s.Backups().Idle[0].Names(m.s)
	expect(t, "the names of its idle series", [2]string{volume, group}, [2]string{"", "vm"})
	m.s.Volume(1).Pool.CopyOf = UUID{1}
	m.all(createCmd(9, 2, 1, 64), &BackupSync{Stamp: backupTime})
	x := m.s.Backups().SeriesOf(SeriesKey{"nas", Subject{Group: 1}})
	expect(t, "counts", x.Keep, BackupKeep{Hourly: 3, Daily: 7})
}
