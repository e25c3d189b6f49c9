package admin

import (
	"testing"
	"testing/synctest"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
)

func TestAListingSurvivesItsAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l backupListings
		get := func(refresh bool) *api.BackupListing {
			return l.get("nas", api.BackupListingOptions{Refresh: refresh})
		}
		send := func(job lowlevel.ListingJob, offset, count int, more bool) bool {
			_, err := l.receive(t.Context(), &lowlevel.ListingPage{ID: job.ID, Offset: offset,
				BackupListing: api.BackupListing{Pending: more, Backups: make([]api.ListedBackup, count)}})
			return err == nil
		}
		get(false)
		dead := l.assign(&lowlevel.BackupPoll{Agent: "dead"})[0]
		other := &lowlevel.BackupPoll{Agent: "other"}
		if !send(dead, 0, 1, true) || len(get(true).Backups) > 0 || len(l.assign(other)) > 0 {
			t.Fatal("an unfinished listing is shown, or started again")
		}
		time.Sleep(2 * agentSilenceMax)
		job := l.assign(other)[0]
		if !send(job, 0, 1, true) || send(dead, 1, 1, false) || send(job, 1, api.MaxListedBackups, false) {
			t.Fatal("the wrong pages are accepted")
		}
		if send(job, 1, api.MaxListedBackups-1, false); len(get(false).Backups) != api.MaxListedBackups {
			t.Error("the listing is incomplete")
		}
		if !get(true).Pending {
			t.Error("the listing is not refreshed")
		}
	})
}
