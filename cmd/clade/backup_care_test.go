//go:build linux

package main

import (
	"os"
	"path/filepath"
	"testing"

	"clade/cluster/api"
	"clade/cmd/clade/internal/ctl"
)

func TestALostHistoryIsReportedUntilItIsAcknowledged(t *testing.T) {
	_, s, _, _ := newBackupNode(t)
	running("n1", "backup create db", "backup create db")(s)
	dir := filepath.Join(s.objects("manifest")[0], "../..")
	id := filepath.Base(dir)
	s.check(os.RemoveAll(dir))
	running("n1", "backup create db", "backup create db")(s)
	s.until("missing (2)", func() string { return s.adviceFor("backup-damaged-series-" + id) })
	s.expect("n1", "backup schedule", "LOST")
	s.expect("n1", "backup list db", id, "damaged")
	s.expect("n1", "backup acknowledge "+id, "2 damaged backups of volume db")
	s.wait("n1", "HEALTHY")
	s.expect("n1", "backup prune --yes --series "+id, "deleted")
	s.expect("n1", "backup acknowledge "+id, "[exit")
}

func TestAgentsUseOnlyTheRepositoryThatWasAdded(t *testing.T) {
	n, s, _, _ := newBackupNode(t)
	s.expect("n1", "backup repository check nas", "1 of 1 agent")
	const addOther = "backup repository add other $WORK/other --key-file $WORK/nas.key"
	s.expect("n1", addOther, "the key file", "--create", "[exit 4]")
	s.expect("n1", addOther+" --verify-percent 0.5 --create", "created")
	s.expect("n1", "backup repository list", "3.33%", "0.5%")
	s.expect("n1", "backup repository remove other --yes")

	s.check(os.Rename(s.work+"/nas", s.work+"/away"))
	s.check(os.Rename(s.work+"/other", s.work+"/nas"))
	s.expect("n1", "backup repository check nas", "--adopt", "[exit 1]")
	s.expect("n1", "status", "cannot use repository nas")
	s.expect("n1", "backup repository check nas --adopt", "1 of 1 agent")
	n.ok(nil, "backup schedule db --daily 1 --start 02:30")
	s.expect("n1", "backup schedule db --weekly 1", "at 02:30 UTC")
	s.await("n1", "backup schedule", "1 kept")
}

func TestThePartsOfAFailedFirstBackupCanBeDeleted(t *testing.T) {
	t.Parallel()
	s := sites{newOneNode(t).script}
	running("n1", "volume create db --size 4MiB --thin", addNAS)(s)
	c, err := ctl.Connect(s.work+"/n1", nil, "")
	s.check(err)
	for _, command := range []string{"backup delete db --all --yes", "backup prune --yes"} {
		x, err := c.Backups().Request(t.Context(), api.BackupSpec{Repository: "nas", Volume: "db"})
		s.check(err)
		s.check(errorOf(c.Backups().UpdateSeries(t.Context(), x.ID, api.BackupSeriesUpdate{Cancel: x.Request.ID})))
		run := filepath.Join(s.work, "nas", x.ID, "0000000001-0123456789abcdef")
		s.check(os.MkdirAll(run, 0o700))
		s.check(os.WriteFile(run+"/part-000001", []byte("data"), 0o600))
		if s.expect("n1", command, "deleted"); len(s.objects("*")) > 0 {
			t.Errorf("%s leaves %v", command, s.objects("*"))
		}
	}
}
