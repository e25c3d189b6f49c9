//go:build linux

package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/ctl"
	"clade/integration/wait"
)

const addNAS = "backup repository add nas $WORK/nas --key-file $WORK/nas.key"

var backupStages = []stage{
	{at: "n1", prepare: running("n1", "volume create db --size 4MiB --thin", addNAS, "backup create db"),
		actions: []action{
			refused("backup schedule db --to off --daily 1",
				`POST /v1/backup-schedules {"repository":"off","volume":"db","keep":{"daily":1}}`),
			accepted("backup schedule --all --daily 1",
				`POST /v1/backup-schedules {"repository":"nas","all":true,"keep":{"daily":1}}`),
			refused("backup delete db --all --yes", ""),
			accepted("backup schedule db --daily 1", ""),
			refused("backup repository set off --mbps 5", `PATCH /v1/backup-repositories/off {"mbps":5}`),
			accepted("backup repository set nas --mbps 500", `PATCH /v1/backup-repositories/nas {"mbps":500}`),
			refused("backup repository add nas $WORK/other --key-file $WORK/other.key", ""),
			accepted("backup schedule --all --off", ""),
			accepted("backup delete db --all --yes", ""),
		}},
	{at: "n1", prepare: running("n1", "backup create db"),
		actions: []action{
			refused("", "DELETE /v1/backup-idle-series/$SERIES"),
			accepted("backup schedule db --off", ""),
			accepted("", "DELETE /v1/backup-idle-series/$SERIES"),
			accepted("backup repository remove nas --yes", "DELETE /v1/backup-repositories/nas"),
			refused("backup repository remove nas --yes", "DELETE /v1/backup-repositories/nas"),
			accepted(addNAS, ""),
		}},
}

// startAgent runs the backup agent of a node until the test ends. It returns the node's API.
func (s sites) startAgent(node string, flags ...string) client.Backups {
	dir := filepath.Join(s.work, node)
	ctx, stop := context.WithCancel(context.Background())
	var log outputBuffer
	root := newRootCommand()
	root.SetErr(&log)
	root.SetArgs(append([]string{"backup", "agent", "--dir", dir}, flags...))
	ended := make(chan error)
	go func() { ended <- root.ExecuteContext(ctx) }()
	s.t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil || s.t.Failed() || strings.Contains(log.String(), "SECRET") {
			s.t.Errorf("the agent of %s: %v\n%s", node, err, log.String())
		}
	})
	c, err := ctl.Connect(dir, nil, "")
	s.check(err)
	wait.Until(s.t, "the agent polls", func() bool {
		agents, _ := c.Backups().Agents(ctx)
		return agents.Connected > 0
	})
	return c.Backups()
}

func (s sites) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// objects returns the files of the repository nas whose names match a pattern, oldest run first.
func (s sites) objects(pattern string) []string {
	files, _ := filepath.Glob(s.work + "/nas/*/*/" + pattern)
	return files
}

// newBackupNode has an agent, the repository nas, and the thick volume db with 1 MiB of data.
func newBackupNode(t *testing.T) (*oneNode, sites, client.Backups, []byte) {
	if testing.Short() {
		t.Skip("waits for an agent")
	}
	t.Parallel()
	n := newOneNode(t)
	s := sites{n.script}
	running("n1", "volume create db --size 16MiB", addNAS)(s)
	image := make([]byte, 16<<20)
	n.change(1, image, 0, 1<<20, false)
	return n, s, s.startAgent("n1"), image
}

func TestBackupsFollowAVolumeThroughItsLife(t *testing.T) {
	n, s, backups, image := newBackupNode(t)
	afterTheTest := time.Now().UTC().Add(12 * time.Hour).Format("15:04")
	s.expect("n1", "backup schedule db --daily 7 --start "+afterTheTest, "7 daily", "thick volume")
	s.expect("n1", "backup schedule db --monthly 2", "7 daily, 2 monthly")
	s.await("n1", "volume show db", "1 kept")
	s.expect("n1", "snapshot create db before")
	n.change(1, bytes.Clone(image), 4096, 12288, true)
	second := string(n.ok(nil, "backup create db"))
	if !strings.Contains(second, "incremental, 8.0 KiB read") {
		t.Error(second)
	}
	second = strings.Fields(second)[2]
	n.fails(nil, "backup delete --yes "+second, 8, "newest")
	running("n1", "snapshot rollback db@before --yes --force", "volume grow db --size 20MiB", "backup create db",
		"backup delete --yes "+second, "volume rename db renamed")(s)
	s.expect("n1", "backup schedule", "volume renamed", "2 kept")

	list, err := backups.Series(t.Context())
	s.check(err)
	s.check(errorOf(backups.Restore(t.Context(),
		api.BackupRestoreSpec{Repository: "nas", Series: list[0].ID, Volume: "renamed", Name: "again"})))
	wait.Until(t, "the restore has ended", func() bool {
		restores, err := backups.Restores(t.Context())
		return err == nil && restores[0].Ended
	})
	n.has(2, image[:2<<20])
	// Unwritten space is skipped, except when the disks are slow to say where it is.
	s.await("n1", "backup create renamed --full", "full, 1.0 MiB read")

	bundle, err := gzip.NewReader(bytes.NewReader(n.ok(nil, "support --output -")))
	s.check(err)
	if text, err := io.ReadAll(bundle); err != nil || bytes.Contains(text, []byte("AGE-SECRET")) {
		t.Errorf("the support bundle has the key, or: %v", err)
	}
	s.expect("n1", "volume delete renamed --yes --force")
	s.expect("n1", "backup list", "idle")
}

func TestAgentsNameAndRepairFaultsOfARepository(t *testing.T) {
	n, s, _, image := newBackupNode(t)
	first := strings.Fields(string(n.ok(nil, "backup create db")))[2]
	s.check(os.Rename(s.work+"/nas", s.work+"/away"))
	n.fails(nil, "backup create db", refusal.Failed, "mounted")
	s.await("n1", "events --kind backup", "cannot be used")
	s.check(os.Rename(s.work+"/away", s.work+"/nas"))

	s.check(os.Truncate(s.objects("part-*")[0], 100))
	s.expect("n1", "backup verify", "damaged", "[exit")
	s.until("the newest is intact", func() string { return s.adviceFor("backup-damaged-volume-1-nas") })
	running("n1", "backup restore db db2", "backup delete --yes "+first)(s)
	n.has(2, image[:2<<20])
	s.wait("n1", "HEALTHY")

	// This is how a repository looks to a cluster that was restored from machine images.
	newer := filepath.Join(s.objects("manifest")[0], "../../0000000099-0123456789abcdef/manifest")
	s.check(os.Mkdir(filepath.Dir(newer), 0o700))
	s.check(os.WriteFile(newer, nil, 0o600))
	s.expect("n1", "backup create db", "full")
	s.await("n1", "events --kind backup", "starts over")
	s.check(errorOf(os.Stat(newer)))
}

func TestAHungRepositoryDelaysNothingElse(t *testing.T) {
	n, s, backups, image := newBackupNode(t)
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		requests.Add(1)
		<-t.Context().Done()
	}))
	t.Cleanup(server.Close)
	secrets, err := backups.Secrets(t.Context(), "nas")
	s.check(err)
	s.check(errorOf(backups.AddRepository(t.Context(), api.BackupRepositorySpec{Name: "hung", URL: "s3://bucket",
		Key: secrets.Key, Settings: api.BackupRepositoryUpdate{Endpoint: &server.URL, Region: new("us-east-1"),
			AccessKey: new("id"), SecretKey: new("SECRET")}})))
	s.expect("n1", "backup schedule db --to hung --hourly 1")
	wait.Until(t, "the agent hangs", func() bool { return requests.Load() > 0 })
	n.change(1, image, 0, 4096, false)
	running("n1", "backup create db --to nas", "backup repository remove hung --yes")(s)
	if requests.Load() != 1 {
		t.Errorf("the hung run was started %d times", requests.Load())
	}
}

func TestAReplicaIsBackedUpAfterItsPromotion(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for an agent")
	}
	t.Parallel()
	s := pairedSites(t, "64MiB")
	running("prod", "volume create db --size 4MiB --thin", "replication start db --to dr", "replication sync db",
		addNAS, "backup create db")(s)
	running("dr", addNAS, "backup schedule --all --daily 1")(s)
	s.startAgent("dr")
	s.await("dr", "backup schedule", "paused")
	s.expect("dr", "backup create db", "replica", "[exit 4]")
	s.expect("prod", "replication demote db")
	s.expect("dr", "replication promote db", "backup schedule")
	s.await("dr", "backup schedule", "1 kept")
	running("dr", "replication sync db", "replication demote db")(s)
	s.expect("prod", "replication promote db", "will not be backed up")
	s.expect("prod", "backup create db", "incremental")
}

func TestARepositoryThatNoAgentCanUseIsNotAdded(t *testing.T) {
	t.Parallel()
	s := sites{newOneNode(t).script}
	s.startAgent("n1", "--secrets", t.TempDir())
	s.expect("n1", addNAS, "node n1", "was not added", "[exit 1]")
	s.expect("n1", "backup repository list", "no repositories")
}
