package membership

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"clade/raid"
)

var backupTime = Stamp{time.Date(2030, 3, 14, 12, 0, 0, 0, time.UTC).UnixMilli()}

// backedUp is grouped, with a daily schedule for all. Row 0 is the group's, and row 1 volume 3's.
func backedUp(t *testing.T) *machine {
	m := grouped(t)
	add := &RepositorySet{Repository: Repository{Name: "nas", URL: "/nas", Secrets: RepositorySecrets{Key: "k"}}}
	m.refuses(add, ErrFeature, "clade upgrade finish")
	m.s.FeatureLevel = int(capBackups)
	m.must(1, add)
	m.scheduleBackups(Subject{}, "", BackupKeep{Daily: 7})
	return m
}

func (m *machine) scheduleBackups(x Subject, label string, keep BackupKeep) {
	m.t.Helper()
	m.must(1, &BackupSchedule{SeriesKey: SeriesKey{"nas", x}, Label: label, Keep: keep, Stamp: backupTime})
}

func (m *machine) series(i int) *Series { return m.s.Backups().Series[i] }

func (m *machine) nextRun(i int, kind RunKind) *BackupBegin {
	x := m.series(i)
	return &BackupBegin{RunRef: RunRef{Series: x.ID, Number: x.Number + 1, Stamp: backupTime},
		Committed: x.Committed, Kind: kind}
}

// startRun claims a series, and takes its set if necessary. It returns the run's commit.
func (m *machine) startRun(i int, kind RunKind) *BackupCommit {
	m.t.Helper()
	begin := m.nextRun(i, kind)
	m.must(1, begin)
	if x := m.series(i); m.s.Groups.BackupSet(x, x.Pending) == nil {
		m.must(1, &SetBegin{Volumes: x.Volumes(m.s), Name: x.SetName(x.Pending), Kind: SetBackup})
		m.must(1, &SetCommit{Set: m.s.Groups.Taking[0].ID,
			Members: slices.Repeat([]SealedMember{{Epoch: 1}}, len(x.Volumes(m.s)))})
	}
	return &BackupCommit{RunRef: begin.RunRef, Run: fmt.Sprint(begin.Number),
		Backup: &LastBackup{TimeMs: backupTime.TimeMs}}
}

// hasSetsOf checks that exactly these runs of the first series still have their sets.
func (m *machine) hasSetsOf(runs ...uint64) {
	m.t.Helper()
	taken := func(set *Set, run uint64) bool { return set.Name == m.series(0).SetName(run) }
	if !slices.EqualFunc(m.s.Groups.Sets, runs, taken) {
		m.t.Errorf("the %d sets are not those of the runs %v", len(m.s.Groups.Sets), runs)
	}
}

func TestOnlyTheLatestRunCommits(t *testing.T) {
	m := backedUp(t)
	frozen := m.startRun(0, RunScheduled)
	successor := m.startRun(0, RunScheduled)
	m.refuses(frozen, errBackupChanged, "")
	m.refuses(&BackupEnd{RunRef: frozen.RunRef}, errBackupChanged, "")
	late := m.nextRun(0, RunScheduled)
	m.must(1, successor)
	m.must(1, successor) // a repetition must not drop the base
	m.hasSetsOf(1)
	m.refuses(late, errBackupChanged, "")
	if s, err := Restore(m.s.Snapshot()); err != nil || !reflect.DeepEqual(s.Groups, m.s.Groups) {
		t.Errorf("the series are not restored: %v", err)
	}
}

func TestASeriesKeepsOnlyTheSetsThatItNeeds(t *testing.T) {
	m := backedUp(t)
	m.refuses(&SetBegin{Volumes: []raid.VolumeID{3}, Name: "stray", Kind: SetBackup}, ErrInvalid, "kind")
	m.must(1, m.startRun(0, RunScheduled))
	m.must(1, &BackupEnd{RunRef: m.startRun(0, RunScheduled).RunRef, Error: "timeout"})
	third := m.startRun(0, RunScheduled)
	m.hasSetsOf(1, 2)
	m.must(1, &BackupEnd{RunRef: third.RunRef, Error: "lost blocks", Lost: true})
	m.hasSetsOf(1)

	m.startRun(0, RunScheduled)
	m.must(1, &BackupRequest{SeriesKey: m.series(0).SeriesKey, ID: 1, Full: true})
	m.startRun(0, RunManual)
	m.startRun(0, RunManual)
	m.hasSetsOf(1, 5)
	m.must(1, m.deletion(2))
	m.must(1, m.startRun(0, RunManual))
	m.hasSetsOf(7)
	m.must(1, &GroupDelete{Group: 1})
	m.hasSetsOf()
}

func TestARequestLetsAnInterruptedBackupFinishFirst(t *testing.T) {
	m := backedUp(t)
	m.startRun(0, RunScheduled)
	m.must(1, &BackupRequest{SeriesKey: m.series(0).SeriesKey, ID: 1})
	m.refuses(m.nextRun(0, RunManual), errBackupChanged, "")
	m.must(1, &BackupEnd{RunRef: m.startRun(0, RunScheduled).RunRef, Error: "timeout"})
	if r := m.series(0).Request; r.Open() || r.Error != "timeout" {
		t.Fatalf("after a failure, the request is %+v", r)
	}
	m.must(1, &BackupRequest{SeriesKey: m.series(0).SeriesKey, ID: 2})
	for _, set := range []uint64{1, 4} {
		commit := m.startRun(0, m.series(0).Due(clockAt(backupTime.TimeMs)))
		m.must(1, commit)
		m.must(1, &BackupEnd{RunRef: commit.RunRef})
		m.hasSetsOf(set)
	}
	if r := m.series(0).Request; r.Open() || r.Error != "" {
		t.Errorf("after both backups, the request is %+v", r)
	}
}

func TestADivergedSeriesIsLeftAlone(t *testing.T) {
	m := backedUp(t)
	commit := m.startRun(0, RunScheduled)
	m.must(1, commit)
	restart := m.nextRun(0, RunScheduled)
	restart.Diverged = true
	m.must(1, restart)
	m.hasSetsOf()
	m.refuses(commit, ErrNotFound, "series")
	if x := m.series(0); x.Committed != "" || x.Due(clockAt(backupTime.TimeMs)) != RunScheduled {
		t.Errorf("the new series is %+v", x)
	}
}

func TestRecoverySuspendsBackups(t *testing.T) {
	m := backedUp(t)
	m.must(1, m.startRun(0, RunScheduled))
	s := mustRecover(t, m.s, &Recovery{Cluster: UUID{9}, Nodes: []RecoveryNode{{Name: "n9", Info: testInfo(9)}}})
	s.syncSeries(backupTime.TimeMs)
	if len(s.DueSeries("nas", clockAt(backupTime.TimeMs)))+len(s.Groups.Sets) > 0 ||
		m.s.Backups().Writable("nas") != nil {
		t.Fatalf("after a recovery: %+v", s.Backups())
	}
	s, _ = s.DryRun(&RepositorySet{Repository: m.s.Backups().Repositories[0]})
	if due := s.DueSeries("nas", clockAt(backupTime.TimeMs)); len(due) != 2 || due[0].ID == m.series(0).ID {
		t.Errorf("after resuming: %+v", due)
	}
}

func TestSeriesFollowTheSchedules(t *testing.T) {
	m := backedUp(t)
	expect := func(want map[Subject]BackupKeep) {
		t.Helper()
		m.must(1, &BackupSync{})
		got := map[Subject]BackupKeep{}
		for _, x := range m.s.Backups().Series {
			got[x.Subject] = x.Keep
		}
		if _, differs := m.s.WantedSeries(); differs || !reflect.DeepEqual(got, want) {
			t.Errorf("the series are %v, not %v", got, want)
		}
	}
	m.scheduleBackups(Subject{}, "tier=gold", BackupKeep{Daily: 2, Monthly: 3})
	m.must(1, &SetLabels{Vol: 2, Labels: Labels{"tier": "gold"}})
	m.must(1, &SetLabels{Vol: 3, Labels: Labels{"tier": "tin"}})
	expect(map[Subject]BackupKeep{{Group: 1}: {Daily: 7, Monthly: 3}, {Vol: 3}: {Daily: 7}})
	m.must(1, &BackupRequest{SeriesKey: SeriesKey{"nas", Subject{Vol: 1}}, ID: 1})
	m.scheduleBackups(Subject{}, "", BackupKeep{})
	m.must(1, &GroupRemove{Group: 1, Volumes: []raid.VolumeID{2}})
	expect(map[Subject]BackupKeep{{Vol: 1}: {}, {Vol: 2}: {Daily: 2, Monthly: 3}})
	m.scheduleBackups(Subject{Vol: 1}, "", BackupKeep{})
	m.must(1, m.deletion(2))
	expect(map[Subject]BackupKeep{})
}

func TestSchedulesSkipSnapshotViews(t *testing.T) {
	m := backedUp(t)
	m.must(1, &SetLabels{Vol: 3, Labels: Labels{LabelSnapshotView: "lab-vm"}})
	for level, want := range map[Capability]bool{capBackups: true, CapSnapshotRules: false} {
		m.s.FeatureLevel = int(level)
		if got := slices.Contains(m.s.Backups().Schedules[0].Subjects(m.s), Subject{Vol: 3}); got != want {
			t.Errorf("at level %d, the view is selected: %t", level, got)
		}
	}
}

func TestRunsTakeTurns(t *testing.T) {
	m := backedUp(t)
	m.scheduleBackups(Subject{Vol: 1}, "", BackupKeep{Daily: 1})
	failing := m.startRun(0, RunScheduled)
	m.startRun(1, RunScheduled)
	m.refuses(m.nextRun(2, RunScheduled), ErrInUse, "2 other runs")
	m.must(1, &BackupEnd{RunRef: failing.RunRef, Error: "timeout"})
	if due := m.s.DueSeries("nas", clockAt(backupTime.TimeMs+minuteMs)); len(due) != 3 || due[2] != m.series(0) {
		t.Error("the failing series is not the last")
	}
	if c := m.series(1).Claim; !c.Live(m.s, c.TimeMs+minuteMs) || c.Live(m.s, c.TimeMs+ClaimLifeMs) {
		t.Error("the claim does not last five minutes")
	}
}

func TestWhenBackupsAreDueAndOverdue(t *testing.T) {
	noon := backupTime.TimeMs
	for _, c := range []struct {
		keep    BackupKeep
		hours   int64
		due     RunKind
		overdue bool
	}{
		{BackupKeep{Daily: 1}, 11, "", false}, {BackupKeep{Daily: 1}, 12, RunScheduled, false},
		{BackupKeep{Daily: 1}, 37, RunVerify, true}, {BackupKeep{Daily: 1}, -2, RunScheduled, true},
		{BackupKeep{Hourly: 1, Monthly: 1}, 3, RunScheduled, true},
		{BackupKeep{Weekly: 1}, 25, RunVerify, false}, {BackupKeep{}, 9999, RunVerify, false},
	} {
		x := &Series{Keep: c.keep, Committed: "1", SinceMs: noon, ScheduledMs: noon, Last: LastBackup{TimeMs: noon}}
		if now := noon + c.hours*hourMs; x.Due(clockAt(now)) != c.due || x.Overdue(now) != c.overdue {
			t.Errorf("%+v: due %q, overdue %v", c, x.Due(clockAt(now)), x.Overdue(now))
		}
	}
	for at := time.UnixMilli(noon).UTC(); at.Year() < 2105; at = at.AddDate(0, 0, 1) {
		month, _ := BackupKeep{Monthly: 1}.period(at.UnixMilli())
		week, _ := BackupKeep{Weekly: 1}.period(at.UnixMilli())
		if month != time.Date(at.Year(), at.Month(), 1, 0, 0, 0, 0, time.UTC).UnixMilli() ||
			week != at.Truncate(7*24*time.Hour).UnixMilli() {
			t.Fatalf("at %v, the month begins at %d and the week at %d", at, month, week)
		}
	}
}

// The space for metadata grows by 2 MiB for each TiB of a disk, and is at least 1 MiB.
func TestTheSeriesOfAllVolumesFitAMetadataBackup(t *testing.T) {
	s := backedUp(t).s
	random := rand.New(rand.NewPCG(1, 2))
	someTime := func() int64 { return backupTime.TimeMs + random.Int64N(dayMs) }
	for vol := range raid.VolumeID(MaxVolumes) {
		n := 2 + random.Uint64N(1000)
		x := &Series{ID: fmt.Sprintf("%016x", random.Uint64()), SeriesKey: SeriesKey{"nas", Subject{Vol: vol}},
			Keep: BackupKeep{Daily: 7}, Number: n, Committed: fmt.Sprintf("%010d-%016x", n, random.Uint64()),
			Base: n - 1, Pending: n, SinceMs: someTime(), ScheduledMs: someTime(), AttemptMs: someTime(),
			VerifiedMs: someTime()}
		x.Last = LastBackup{TimeMs: x.ScheduledMs, Volumes: []raid.VolumeID{vol}, ReadBytes: random.Uint64N(1 << 34),
			UploadedBytes: random.Uint64N(1 << 33)}
		s.Backups().Series = append(s.Backups().Series, x)
		for _, name := range x.setNames() {
			var nonce Nonce
			for i := range nonce {
				nonce[i] = byte(random.Uint32())
			}
			s.Groups.Sets = append(s.Groups.Sets, &Set{ID: s.Groups.nextSetID(nonce, 0), Name: name, Kind: SetBackup,
				TimeMs: someTime(), Request: random.Uint64(), Members: []SetMember{{Vol: vol, SizeBytes: 1 << 34}}})
		}
	}
	encoded, err := (&Backup{State: s}).Encode()
	t.Logf("%d series with two sets each take %d KiB", MaxVolumes, len(encoded)>>10)
	if err != nil || len(encoded) > 1<<20 {
		t.Errorf("that is too much: %v", err)
	}
}
