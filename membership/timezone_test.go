package membership

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"clade/raid/clustertime"
)

func clockAt(nowMs int64) clustertime.Clock { return clustertime.Clock{NowMs: nowMs} }

func TestBackupsFollowDaylightSaving(t *testing.T) {
	berlin, _ := time.LoadLocation("Europe/Berlin")
	clock := clustertime.Clock{Zones: func(_ string, ms int64) int64 {
		_, seconds := time.UnixMilli(ms).In(berlin).Zone()
		return int64(seconds) * 1000
	}}
	// runs lists the backups after one at noon.
	runs := func(keep BackupKeep, month time.Month, day int, length time.Duration) (times []string) {
		noon := time.Date(2027, month, day, 12, 0, 0, 0, berlin)
		x := Series{Keep: keep, SeriesStart: SeriesStart{"02:30", "Europe/Berlin"}, ScheduledMs: noon.UnixMilli()}
		for at := noon; at.Sub(noon) < length; at = at.Add(5 * time.Minute) {
			if x.backupDue(clock.At(at.UnixMilli())) {
				x.ScheduledMs = at.UnixMilli()
				times = append(times, at.Format("2 15:04-07"))
			}
		}
		return times
	}
	for want, got := range map[string][]string{
		"27 02:30+01, 28 03:00+02, 29 02:30+02": runs(BackupKeep{Daily: 7}, time.March, 26, 72*time.Hour),
		"30 02:30+02, 31 02:30+02, 1 02:30+01":  runs(BackupKeep{Daily: 7}, time.October, 29, 72*time.Hour),
		"31 02:30+02, 31 02:30+01, 31 03:30+01": runs(BackupKeep{Hourly: 7}, time.October, 30, 17*time.Hour)[14:],
	} {
		if strings.Join(got, ", ") != want {
			t.Errorf("backups at %v, want %s", got, want)
		}
	}
}

func TestTimeZonesNeedTheirFeatureLevel(t *testing.T) {
	for _, c := range []Body{&BackupSchedule{Timezone: "Asia/Tokyo"},
		&GroupSchedule{Schedule: SetSchedule{Timezone: "Asia/Tokyo"}}} {
		if FitsLevel(c, int(CapScheduleZones)-1) == nil || FitsLevel(c, int(CapScheduleZones)) != nil {
			t.Errorf("%s needs level %d", c.CommandType(), LevelOf(c))
		}
	}
	longest := strings.Repeat("x", clustertime.ZoneBytesMax)
	if CheckTimezone(longest) != nil || CheckTimezone(longest+"x") == nil || CheckTimezone("a\x00") == nil {
		t.Error("the form of a name is not checked")
	}
}
