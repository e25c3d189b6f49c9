package service

import (
	"strings"
	"testing"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid/blockmap"
)

func TestAScheduleChangeNamesOnlyWhatItDeletes(t *testing.T) {
	midnight := time.Now().Add(48 * time.Hour).Truncate(24 * time.Hour)
	var hourly []blockmap.Snapshot
	for i, name := range []string{"a", "b", "c", "d"} {
		hourly = append(hourly, blockmap.Snapshot{Name: name, TimeMs: midnight.UnixMilli() + int64(i)*3600_000})
	}
	for _, c := range []struct {
		old, want wire.Schedule
		lost      string
	}{
		{wire.Schedule{Hourly: 24}, wire.Schedule{Hourly: 2}, "3 of its 4 scheduled snapshots: a, b, c."},
		{wire.Schedule{Hourly: 24}, wire.Schedule{Hourly: 4}, ": a."},
		{wire.Schedule{Hourly: 24}, wire.Schedule{Hourly: 5}, ""},
		{wire.Schedule{Hourly: 24}, wire.Schedule{Daily: 7}, ": b, c, d."},
		{wire.Schedule{Hourly: 24}, wire.Schedule{}, ""},
		{wire.Schedule{}, wire.Schedule{Hourly: 3}, ": a, b."},
		{wire.Schedule{Hourly: 4}, wire.Schedule{Hourly: 4, Wait: true}, ""}, // a would go anyway
	} {
		got := describeScheduleChange("Volume v", c.old, c.want, hourly).Loss
		if !strings.HasSuffix(got, c.lost) || (got == "") != (c.lost == "") {
			t.Errorf("from %+v to %+v: %q", c.old, c.want, got)
		}
	}
}

func TestALowerRetentionNamesTheRecoveryPointsThatItDeletes(t *testing.T) {
	f := newFakeSite(t)
	for i, name := range []string{"c", "b", "a"} { // one a day, newest first
		arrived := time.Now().Add(time.Duration(5-i) * 24 * time.Hour)
		f.history = append(f.history, replication.Listed{Name: name, Received: true, ArrivedS: uint32(arrived.Unix())})
	}
	for _, c := range []struct {
		role  string
		daily uint16
		lost  string
	}{
		{api.RoleReplica, 2, "2 of its 3 recovery points: a, b."}, {api.RoleReplica, 4, ""}, {api.RoleReplica, 40, ""},
		{api.RolePrimary, 1, "deleted 1d after the promotion"}, {api.RolePrimary, 40, ""},
	} {
		it := replicatedVolume(&report.VolumeStatus{Address: "e7.1",
			Replication: &api.Replication{Role: c.role, Retention: api.Retention{Daily: 30}}})
		got := f.service.Replication.retentionLoss(t.Context(), it, api.ReplicationUpdate{Daily: &c.daily})
		if !strings.Contains(got, c.lost) || (got == "") != (c.lost == "") {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestWhichChangesMayExpireBackups(t *testing.T) {
	old := &membership.Series{Keep: membership.BackupKeep{Daily: 30, Monthly: 12}, Backups: 6}
	for keep, want := range map[membership.BackupKeep]bool{
		{Daily: 1, Monthly: 12}: true, {Daily: 6, Monthly: 12}: true, {Daily: 7}: false, {Monthly: 12}: true,
		{Daily: 40, Monthly: 12}: false, {}: false,
	} {
		if mayExpireBackups(old, &membership.Series{Keep: keep}) != want {
			t.Errorf("%+v: want %v", keep, want)
		}
	}
}

func TestAnotherTimeZoneAloneIsNoLossOfBackups(t *testing.T) {
	old := &membership.Series{Keep: membership.BackupKeep{Daily: 7}, Backups: 7}
	for daily, want := range map[uint16]bool{7: false, 6: true} {
		next := &membership.Series{Keep: membership.BackupKeep{Daily: daily}}
		next.Timezone = "Asia/Tokyo"
		if mayExpireBackups(old, next) != want {
			t.Errorf("%d daily: want %v", daily, want)
		}
	}
}

func TestOnlyRaisingALongLockIsALoss(t *testing.T) {
	for days, want := range map[[2]uint16]bool{
		{0, longLockDays}: false, {0, longLockDays + 1}: true, {365, 3650}: true, {365, 365}: false, {365, 100}: false,
	} {
		if got := LockLoss("off", days[0], days[1]); (got != "") != want {
			t.Errorf("%v: %q", days, got)
		}
	}
}

func TestAPromotionSchedulesSnapshotsBesideAScheduleForAllVolumes(t *testing.T) {
	forVolumeAndGroup(t, "promote", func(t *testing.T, f *fakeSite, add adder) {
		ref := add("db", replica(idle))
		for _, v := range f.status.Cluster.Volumes {
			v.Space.Ruled = &wire.Schedule{Monthly: 1}
		}
		for _, schedule := range []bool{true, false} {
			opt := api.PromoteOptions{DryRun: true, Force: true, Schedule: schedule}
			result, err := f.service.Replication.Promote(t.Context(), ref, opt)
			if err != nil {
				t.Fatal(err)
			}
			text := strings.Join(append(result.Effects, result.Warnings...), " ")
			if strings.Contains(text, "24 hourly") != schedule || strings.Contains(text, "no snapshot schedule") {
				t.Errorf("with schedule %v: %s", schedule, text)
			}
		}
	})
}
