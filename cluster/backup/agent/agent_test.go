package agent

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"clade/membership"
)

var daily = membership.BackupKeep{Daily: 7}

func TestALongBackupSurvivesWrongClocks(t *testing.T) {
	simulate(t, 1, membership.MaxFeatureLevel, func(w *world) {
		w.skew[2], w.skew[3] = -time.Hour, 6*time.Minute
		w.network.partTime = 12 * time.Minute
		db := w.addVolume("db", 1)
		w.schedule(db, daily)
		if w.settle(); w.series(db).Number != 1 {
			t.Errorf("the backup has taken %d runs", w.series(db).Number)
		}
	})
}

func TestABackupWaitsForTheLeaderToApplyItsClaim(t *testing.T) {
	simulate(t, 1, membership.MaxFeatureLevel, func(w *world) {
		w.lag = 500 * time.Millisecond
		db := w.addVolume("db", 1)
		w.schedule(db, daily)
		w.await("a backup", time.Minute, func() bool { return w.series(db).Backups == 1 })
	})
}

func TestARequestedBackupStartsSoonAfterAnOutage(t *testing.T) {
	simulate(t, 1, membership.MaxFeatureLevel, func(w *world) {
		db := w.addVolume("db", 1)
		w.schedule(db, daily)
		w.settle()
		w.Must(1, &membership.BackupRequest{SeriesKey: w.series(db).SeriesKey, ID: 1,
			Stamp: membership.Stamp{TimeMs: w.nowMs(1)}})
		repository := func() membership.Repository { return w.State.Backups().Repositories[0] }
		w.network.s3Status = http.StatusForbidden
		if w.pass(time.Minute); repository().Error == "" || repository().Outage {
			t.Errorf("while requests are denied: %q", repository().Error)
		}
		w.network.s3Status = http.StatusInternalServerError
		if w.pass(12 * time.Minute); !repository().Outage {
			t.Errorf("during an outage: %q", repository().Error)
		}
		w.network.s3Status = 0
		w.await("the backup", time.Minute, func() bool { return w.series(db).Request.Begun })
	})
}

func TestAShortBackupDoesNotWaitForLongOnes(t *testing.T) {
	simulate(t, 1, membership.MaxFeatureLevel, func(w *world) {
		w.network.partTime = 3 * time.Minute
		for _, name := range []string{"a", "b", "c"} {
			w.schedule(w.addVolume(name, 768), daily)
		}
		w.pass(2 * time.Minute)
		short := w.addVolume("short", 1)
		w.schedule(short, daily)
		w.await("the short backup", 4*time.Minute, func() bool { return w.series(short).Backups == 1 })
		if parts := w.bucket.Names("/part-"); len(parts) != 1 {
			t.Errorf("a long backup has finished first: %v", parts)
		}
		w.settle()
		w.audit()
	})
}

func TestALowerRetentionFreesAFullRepository(t *testing.T) {
	simulate(t, 1, membership.MaxFeatureLevel, func(w *world) {
		db := w.addVolume("db", 1)
		w.schedule(db, daily)
		for range 4 {
			w.settle()
			w.nextDay()
		}
		w.bucket.QuotaBytes = w.bucket.UsedBytes()
		if w.pass(30 * time.Minute); !strings.Contains(w.series(db).Error, "full") || w.series(db).Backups != 4 {
			t.Errorf("in a full repository: %+v", w.series(db))
		}
		w.schedule(db, membership.BackupKeep{Daily: 2})
		w.await("a backup", 3*time.Minute, func() bool { return w.series(db).Error == "" })
		w.audit()
	})
}

func TestVerificationReadsItsShareInTurns(t *testing.T) {
	simulate(t, 1, membership.MaxFeatureLevel, func(w *world) {
		w.verifyDaily(-1)
		db := w.addVolume("db", 1)
		w.schedule(db, membership.BackupKeep{Daily: 30})
		for range 8 {
			w.settle()
			w.nextDay()
		}
		for _, name := range w.bucket.Names("/part-") {
			w.bucket.Objects[name][200]++
		}
		if w.settle(); w.series(db).HasNewDamage() {
			t.Error("data was read, although the share is 0")
		}
		w.verifyDaily(membership.VerifySlices / 2)
		w.network.partTime = 6 * time.Minute
		before := w.series(db).Verified
		for range 2 {
			w.nextDay()
			w.settle()
		}
		if x := w.series(db); x.Damage.Backups != 8 || x.Verified-before <= 2 {
			t.Errorf("%d runs have found %d damaged backups", x.Verified-before, x.Damage.Backups)
		}
	})
}

// Each listing tries to read the archived part, so the restore's two listings outlast stallMax.
func TestSlowListingsDoNotAbortARestore(t *testing.T) {
	simulate(t, 1, membership.MaxFeatureLevel, func(w *world) {
		w.verifyDaily(membership.VerifySlices)
		w.schedule(w.addVolume("db", 1), daily)
		w.settle()
		w.bucket.Archived[w.someObject("/part-")] = true
		w.nextDay()
		w.settle()
		w.network.partTime = stallMax * 2 / 3
		finish := w.restoreDB("copy")
		w.settle()
		finish(false)
	})
}

func TestDamageThatARestoreMeetsIsReportedAndRepaired(t *testing.T) {
	simulate(t, 1, membership.MaxFeatureLevel, func(w *world) {
		w.schedule(w.addVolume("db", 1), daily)
		w.settle()
		w.bucket.Objects[w.someObject("/part-")][200]++
		w.restoreDB("copy")
		w.settle()
		w.deleteVolume("copy")
		w.audit()
	})
}
