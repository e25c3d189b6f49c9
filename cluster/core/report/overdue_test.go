package report

import (
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

const testDayMs = 24 * hourNs / 1e6

func TestExpiringTokensAlert(t *testing.T) {
	for _, c := range []struct {
		lifeDays, leftDays int64
		want               string
	}{
		{90, 15, ""}, {90, 14, "token ci expires in 14 days"}, {90, -1, "token ci has expired"}, {90, -15, ""},
		{14, 1, ""},
	} {
		w := &View{ClusterTime: ClusterTime{WallMs: 1e12}, State: &membership.State{}}
		endMs := w.WallMs + c.leftDays*testDayMs
		w.State.Credentials.Tokens = []membership.Token{{Name: "forever", CreatedMs: 1},
			{Name: "ci", CreatedMs: endMs - c.lifeDays*testDayMs, ExpiresMs: endMs}}
		var s Status
		w.tokenNotices(&s)
		if got := s.Alerts(); (len(got) == 0) != (c.want == "") || (len(got) > 0 && got[0].What != c.want) {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}

func TestALateScrubAlerts(t *testing.T) {
	for hours, want := range map[uint32]bool{scrubLateHours - 1: false, scrubLateHours: true} {
		v := &membership.Volume{Data: &raid.Volume{ID: 1, Owner: 1}}
		w := &View{Self: 1, State: &membership.State{Volumes: []*membership.Volume{v}},
			Volumes: []KnownVolume{{Owned: &wire.VolumeReport{Scrub: raid.ScrubStatus{LateHours: hours}}}}}
		s := Status{Volumes: []VolumeStatus{{ID: 1, Health: "healthy"}}}
		if w.overdueNotices(&s); strings.Contains(keys(s.Alerts()), "unscrubbed") != want {
			t.Errorf("%d hours late: %+v", hours, s.Notices)
		}
	}
}

func TestAVolumeThatLostItsBackupLabelAlerts(t *testing.T) {
	for _, c := range []struct {
		label   string // of the repository's schedule
		ageDays int64
		want    bool
	}{{"backup", 8, true}, {"backup", 9, false}, {"", 1, false}} {
		w := &View{ClusterTime: ClusterTime{WallMs: 1e12}, State: &membership.State{}}
		key := membership.SeriesKey{Repository: "nas", Subject: membership.Subject{Vol: 1}}
		*w.State.Backups() = membership.Backups{Repositories: []membership.Repository{{Name: "nas"}},
			Schedules: []membership.BackupSchedule{
				{SeriesKey: membership.SeriesKey{Repository: "nas"}, Label: c.label}},
			Idle: []*membership.Series{
				{SeriesKey: key, Last: membership.LastBackup{TimeMs: w.WallMs - c.ageDays*testDayMs}}}}
		s := Status{Volumes: []VolumeStatus{{ID: 1}}}
		if w.endedBackupNotices(&s); (len(s.Alerts()) > 0) != c.want {
			t.Errorf("%+v: %+v", c, s.Notices)
		}
	}
}
