package membership

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"clade/raid"
)

// caredFor is backedUp at feature level 13, with one backup of each series.
func caredFor(t *testing.T) *machine {
	m := backedUp(t)
	m.s.FeatureLevel = int(capBackupCare)
	m.backUp(0)
	m.backUp(1)
	return m
}

func (m *machine) backUp(i int) {
	m.t.Helper()
	commit := m.startRun(i, RunScheduled)
	m.must(1, commit)
	m.must(1, &BackupEnd{RunRef: commit.RunRef})
}

// verify runs a verification of a series that ends in the given way.
func (m *machine) verify(id string, end BackupEnd) *Series {
	m.t.Helper()
	x := m.s.Backups().AnySeries(id)
	end.RunRef = RunRef{Series: id, Number: x.Number + 1, Stamp: backupTime}
	m.must(1, &BackupBegin{RunRef: end.RunRef, Committed: x.Committed, Kind: RunVerify})
	m.must(1, &end)
	return m.s.Backups().AnySeries(id)
}

func TestOnlyAVerificationClearsAFailedOne(t *testing.T) {
	m := caredFor(t)
	id := m.series(0).ID
	m.verify(id, BackupEnd{Error: "denied", SlicesRead: 40, SlicesLeft: 60})
	m.backUp(0)
	if x := m.series(0); x.Verification.Error != "denied" || x.Due(clockAt(backupTime.TimeMs+hourMs)) != RunVerify {
		t.Fatalf("after a backup: %+v", x.Verification)
	}
	if x := m.verify(id, BackupEnd{SlicesRead: 60}); x.Verification != (Verification{Next: 100, DoneMs: x.VerifiedMs}) {
		t.Errorf("after a verification: %+v", x.Verification)
	}
}

func TestIdleSeriesAreVerifiedUntilTheyArePruned(t *testing.T) {
	for name, end := range map[string]func(*machine){
		"deleted":     func(m *machine) { m.must(1, m.deletion(3)) },
		"grouped":     func(m *machine) { m.must(1, &GroupCreate{Name: "new", Volumes: []raid.VolumeID{3}}) },
		"unscheduled": func(m *machine) { m.scheduleBackups(Subject{}, "", BackupKeep{}) },
		"diverged": func(m *machine) {
			begin := m.nextRun(1, RunVerify)
			begin.Diverged = true
			m.must(1, begin)
			if m.apply(2, begin).OK() {
				t.Error("a second agent that notices it gets a claim")
			}
		},
	} {
		m := caredFor(t)
		id, volume := m.series(1).ID, m.s.Volume(3).Name
		m.refuses(&BackupAcknowledge{Series: id, Forget: true}, ErrInUse, "continues")
		end(m)
		m.must(1, &BackupSync{})
		x := m.s.Backups().AnySeries(id)
		if x == nil || x.Idle.Name != volume ||
			!slices.Contains(m.s.DueSeries("nas", clockAt(backupTime.TimeMs+dayMs)), x) {
			t.Fatalf("%s: the series is %+v", name, x)
		}
		reports := func(damaged int) bool {
			return m.verify(id, BackupEnd{Damage: &BackupDamage{damaged, true}}).HasNewDamage()
		}
		first := reports(2)
		m.must(1, &BackupAcknowledge{Series: id})
		got := []bool{first, reports(2), reports(3), reports(0), reports(1)}
		if !slices.Equal(got, []bool{true, false, true, false, true}) {
			t.Errorf("%s: damage is reported like this: %v", name, got)
		}
		if s, err := Restore(m.s.Snapshot()); err != nil || !reflect.DeepEqual(s.Backups().Idle, m.s.Backups().Idle) {
			t.Errorf("%s: the idle series are not restored: %v", name, err)
		}
		if m.must(1, &BackupAcknowledge{Series: id, Forget: true}); m.s.Backups().AnySeries(id) != nil {
			t.Errorf("%s: the series is not forgotten", name)
		}
	}
}

func TestTheOldestIntactIdleSeriesMakesWay(t *testing.T) {
	s := caredFor(t).s
	for i := range MaxIdleSeries + 1 {
		x := &Series{ID: fmt.Sprint(i), Number: 1}
		x.Damage.Backups = max(1-i, 0)
		s.Backups().addIdle(s, x)
	}
	if idle := s.Backups().Idle; len(idle) != MaxIdleSeries || idle[0].ID != "0" || idle[1].ID != "2" {
		t.Errorf("%d idle series, beginning with %s and %s", len(idle), idle[0].ID, idle[1].ID)
	}
}

func TestARestoredVolumeGetsItsScheduleBack(t *testing.T) {
	m := caredFor(t)
	m.scheduleBackups(Subject{Vol: 3}, "", BackupKeep{Monthly: 5})
	name, vol := m.s.Volume(3).Name, raid.VolumeID(3)
	for monthly, copyOf := range []UUID{{}, {1}} { // a new volume of that name, and then the restored one
		m.must(1, m.deletion(vol))
		vol = m.must(1, &Create{Slot: 9, Name: name, SizeBytes: 1 << 20, Thin: true, CopyOf: copyOf,
			Layout: raid.Layout{K: 1, UnitBytes: 64 << 10}}).Volume
		m.must(1, &BackupSync{})
		if x := m.s.Backups().SeriesOf(SeriesKey{"nas", Subject{Vol: vol}}); int(x.Keep.Monthly) != 5*monthly {
			t.Errorf("as a copy of %v, the volume keeps %+v", copyOf, x.Keep)
		}
	}
}

func TestAShortBackupPassesLongOnes(t *testing.T) {
	m := caredFor(t)
	m.scheduleBackups(Subject{Vol: 1}, "", BackupKeep{Daily: 1})
	m.scheduleBackups(Subject{Vol: 2}, "", BackupKeep{Daily: 1})
	var runs []RunRef
	for i, bytes := range []uint64{10 << 40, 10 << 40, 1 << 40, 1 << 30} {
		runs = append(runs, m.startRun(i, RunScheduled).RunRef)
		if m.must(1, &BackupAdmit{runs[i], bytes}); m.series(i).Claim.Held(m.s) == (i == 2) {
			t.Fatalf("run %d has the claim %+v", i, m.series(i).Claim)
		}
	}
	m.refuses(m.nextRun(2, RunScheduled), ErrInUse, "2 other runs")
	m.must(1, &BackupEnd{RunRef: runs[0]})
	if m.startRun(2, RunScheduled); m.series(2).Pending != runs[2].Number {
		t.Error("the queued backup has lost its set")
	}
}

func TestClaimsDoNotDependOnWallClocks(t *testing.T) {
	m := caredFor(t)
	run := m.startRun(0, RunScheduled).RunRef
	var watch ClaimWatch
	releases := func(nowMs int64) []Body {
		return watch.Releases(m.s, 2, nowMs, func(string, string) bool { return false })
	}
	for minute := range int64(20) {
		run.TimeMs -= dayMs
		if m.must(1, &BackupProgress{RunRef: run}); len(releases(minute*minuteMs)) > 0 {
			t.Fatalf("a renewed claim is released after %d minutes", minute)
		}
	}
	for _, c := range releases(19*minuteMs + ClaimLifeMs) {
		m.must(2, c)
	}
	if m.series(0).Claim.Held(m.s) {
		t.Error("an abandoned claim is not released")
	}
}

func TestBackupsStartAtTheirTime(t *testing.T) {
	m := caredFor(t) // at noon on Thursday, March 14
	schedule := func(x Subject, start TimeOfDay) *BackupSchedule {
		return &BackupSchedule{SeriesKey: SeriesKey{"nas", x}, Keep: BackupKeep{Daily: 1}, Start: start}
	}
	for _, bad := range []TimeOfDay{"24:00", "2", "02:60", "-1:00", "2:3", "02:30:00", "002:30"} {
		m.refuses(schedule(Subject{}, bad), ErrInvalid, "HH:MM")
	}
	m.must(1, schedule(Subject{Vol: 3}, "2:30"))
	m.must(1, schedule(Subject{}, "23:59"))
	for keep, hours := range map[BackupKeep]int64{{Hourly: 1}: 0, {Daily: 1}: 14, {Weekly: 1}: 3*24 + 14,
		{Monthly: 1}: 17*24 + 14} {
		x := *m.series(1)
		x.Keep = keep
		if at := backupTime.TimeMs + hours*hourMs + 30*minuteMs; x.backupDue(clockAt(at-1)) ||
			!x.backupDue(clockAt(at)) {
			t.Errorf("%+v does not start after %d.5 hours", keep, hours)
		}
	}
}

func TestAFullRepositoryIsReclaimed(t *testing.T) {
	m := caredFor(t)
	m.scheduleBackups(Subject{}, "", BackupKeep{Daily: 6})
	m.must(1, &BackupEnd{RunRef: m.startRun(0, RunScheduled).RunRef, Error: "full", NoSpace: true})
	if m.series(0).Due(clockAt(backupTime.TimeMs)) != RunReclaim || m.series(1).Reclaim {
		t.Error("not exactly the failed series is reclaimed")
	}
	m.scheduleBackups(Subject{}, "", BackupKeep{Daily: 2})
	if m.series(1).Due(clockAt(backupTime.TimeMs)) != RunReclaim {
		t.Error("a lower retention frees nothing")
	}
}
