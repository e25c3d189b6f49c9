//go:build linux

package main

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"clade/cluster/api"
	"clade/cmd/clade/internal/ctl"
)

// newestPoint returns the name of a group's recovery point, whose time a script's output hides.
func (s sites) newestPoint(site, group string) string {
	s.t.Helper()
	c, err := ctl.Connect(filepath.Join(s.work, site), nil, "")
	if err != nil {
		s.t.Fatal(err)
	}
	points, err := c.Groups().Snapshots(s.t.Context(), api.GroupSnapshotQuery{Group: group})
	if err != nil || len(points) == 0 {
		s.t.Fatalf("%d recovery points: %v", len(points), err)
	}
	return points[len(points)-1].Name
}

func TestGroupReplicationCommands(t *testing.T) {
	t.Parallel()
	s := pairedSites(t, "64MiB")
	for _, name := range []string{"os", "data", "alone"} {
		s.expect("prod", "volume create "+name+" --size 4MiB --thin")
	}
	s.expect("prod", "group create vm1 os data")
	s.expect("prod", "replication start os --to dr", "clade replication start --group vm1 --to dr", "[exit 4]")
	s.expect("prod", "replication start os --group vm1 --to dr", "replaces the volume", "[exit 2]")
	s.expect("prod", "replication start --group vm2 --to dr", "[exit 6]")
	s.expect("prod", "replication sync --group vm1", "group vm1 is not replicated", "[exit 6]")
	s.expect("prod", "replication start --group vm1 --to dr --every 1h --hourly 24", "replicates to group vm1 on dr")
	s.expect("prod", "replication start alone --to dr --every 1h")
	s.expect("prod", "replication sync --peer dr", "vm1: Everything written to group vm1", "alone: Everything")
	s.expect("prod", "status", "group vm1")
	s.expect("prod", "group show vm1", "its replica is group vm1 on dr")
	for _, command := range []string{"group remove vm1 os data", "group delete vm1 --yes",
		"volume delete os --yes", "replication stop os"} {
		s.expect("prod", command, "clade replication stop --group vm1", "[exit")
	}
	s.expect("dr", "replication set --group vm1 --daily 3", "24 hourly, 3 daily")
	s.expect("dr", "replication status --group vm1 --json", `"role": "replica"`, `"lag_seconds"`)
	s.expect("dr", "replication verify --group vm1", "os: ", "data: ", "are identical")
	s.expect("dr", "group snapshot vm1 now", "replica", "[exit")
	s.expect("dr", "group snapshots vm1", "vm1@point-")
	for _, command := range []string{"group snapshots", "group show vm1"} {
		s.expect("dr", command, "clade group snapshots vm1")
	}
	point := s.newestPoint("dr", "vm1")
	s.expect("dr", "snapshot delete data@"+point+" --yes", "recovery point", "[exit")
	s.expect("dr", "group delete-snapshot vm1@"+point+" --yes", "lower the retention", "[exit 8]")
	for _, command := range []string{"group rollback vm1@", "snapshot rollback data@"} {
		s.expect("dr", command+point+" --yes", "clade replication promote --group vm1 --force --at", "[exit 4]")
	}
	s.expect("dr", "volume create drill-data --size 4MiB --thin")
	s.expect("dr", "group clone vm1@"+point+" drill", "drill-data", "[exit 5]")
	s.expect("dr", "volume show drill-os", "no volume", "[exit")
	s.expect("dr", "group clone vm1@"+point+" test", "test-os", "test-data")

	s.both("dr", "replication promote --group vm1", "still the primary", "[exit 4]")
	s.both("dr", "replication promote --group vm1 --force --at x", "clade group snapshots vm1", "[exit 6]")
	s.both("dr", "replication promote --group vm1 --force --at "+point, "the data of recovery point point-",
		"clade replication resync --group vm1")
	s.expectUsableHistory(point)
	s.await("prod", "status", "split brain")
	s.expect("prod", "replication demote --group vm1 --dry-run", "The other side is primary too")
	s.expect("prod", "replication resync --peer dr", "vm1: Group vm1 is now a replica", "alone: e7.3 is skipped")
	s.await("dr", "replication sync --group vm1", "has arrived")
	s.both("dr", "replication demote --group vm1", "run on prod: clade replication promote --group vm1")
	s.both("prod", "replication promote --peer dr", "vm1: Group vm1 is primary. No writes were lost")

	s.expect("prod", "replication stop --group vm1", "no longer replicated")
	s.await("dr", "status", "clade replication promote --group vm1 --force")
	s.both("dr", "replication promote --group vm1 --force", "Group vm1 is primary")
	s.expect("dr", "volume delete test-os later-os later-data --yes")
	s.both("dr", "group delete-snapshot vm1@"+point+" --yes", "test-data", "[exit 8]")
	s.expect("dr", "volume delete test-data --yes")
	s.await("dr", "group delete-snapshot vm1@"+point+" --yes", "is deleted")
	s.expect("dr", "snapshot keep data@"+point, "[exit 6]")
	s.expect("prod", "group snapshots vm1", "vm1@diverged-")
	s.expect("dr", "group delete vm1 --yes")
	s.wait("dr", "HEALTHY")
	s.wait("prod", "HEALTHY")
}

// expectUsableHistory uses a recovery point of the promoted group vm1 on dr.
func (s sites) expectUsableHistory(point string) {
	s.expect("dr", "group clone vm1@"+point+" later", "later-os", "later-data")
	s.expect("dr", "snapshot keep data@"+point, "on all members")
	s.expect("dr", "snapshot delete os@"+point+" --yes", "clade group delete-snapshot vm1@", "[exit 8]")
	for _, command := range []string{"group rollback vm1@", "snapshot rollback data@"} {
		s.expect("dr", command+point+" --yes", "clade replication demote --group vm1", "[exit")
	}
	s.expect("dr", "replication demote --group vm1")
	s.expect("dr", "replication promote --group vm1 --force --at "+point, "Group vm1 is primary")
}

func TestAVolumeJoinsAReplicatedGroup(t *testing.T) {
	t.Parallel()
	s := pairedSites(t, "64MiB")
	s.expect("prod", "volume create log --size 4MiB") // it is older than the group's first member
	s.expect("prod", "volume create os --size 4MiB --thin")
	s.expect("prod", "group create vm1 os")
	s.expect("dr", "peer set prod --slots 20-20")
	s.expect("prod", "replication start --group vm1 --to dr --every 1h")
	s.expect("prod", "replication sync --group vm1")
	before := s.newestPoint("dr", "vm1")
	s.expect("dr", "group clone vm1@"+before+" pin")
	s.expect("dr", "group add vm1 pin-os", "is a replica", "[exit 4]")

	s.expect("prod", "group add vm1 log", "has 2 volumes", "clade replication sync --group vm1")
	s.await("prod", "replication status", "joining")
	s.both("prod", "replication demote --group vm1", "clade group remove vm1 log", "[exit 4]")
	s.expect("dr", "peer set prod --slots 20-39")
	s.await("prod", "replication sync --group vm1", "has arrived")
	s.expect("dr", "group remove vm1 log", "clade replication stop --group vm1", "[exit")
	s.expect("dr", "group clone vm1@"+s.newestPoint("dr", "vm1")+" test", "test-os", "test-log")

	s.both("dr", "replication promote --group vm1 --force --at "+before, "Volume log is not part of")
	s.expect("dr", "volume show log", "hosts cannot use it")
	s.await("prod", "status", "clade group remove vm1 e7.1")
	s.await("prod", "status", "split brain")
	s.both("prod", "replication resync --group vm1", "clade group remove vm1 log", "[exit 4]")
	s.expect("prod", "group remove vm1 log")
	s.expect("prod", "replication resync --group vm1", "is now a replica")
}

func TestAFailbackAfterADemotionThatNeverArrived(t *testing.T) {
	t.Parallel()
	s := pairedSites(t, "64MiB")
	s.expect("prod", "volume create db --size 4MiB --thin")
	s.expect("prod", "replication start db --to dr --every 1h")
	s.expect("prod", "replication sync db")
	s.expect("dr", "replication promote db --force")
	s.expect("prod", "replication demote db --force")
	s.await("prod", "replication resync --peer dr --dry-run", "clade replication resync e7.1")
	s.await("dr", "replication demote db --dry-run", "The replica needs a resync")
}

// No slot is free for another replica, so every change has to keep the existing ones.
func TestReplicatedVolumesFormJoinAndLeaveAGroup(t *testing.T) {
	t.Parallel()
	s := pairedSites(t, "64MiB")
	s.expect("dr", "peer set prod --slots 20-22")
	for _, name := range []string{"os", "data", "log"} {
		s.expect("prod", "volume create "+name+" --size 4MiB --thin")
		s.expect("prod", "replication start "+name+" --to dr --every 1h")
	}
	s.expect("prod", "replication sync --peer dr")
	s.expect("dr", "replication set data --daily 30")
	s.expect("prod", "group create vm os data", "as a group")
	s.expect("prod", "replication sync --group vm")
	s.await("dr", "replication status --group vm --json", `"daily": 30`)
	s.expect("prod", "group add vm log")
	s.expect("prod", "replication sync --group vm")
	s.expect("dr", "group clone vm@"+s.newestPoint("dr", "vm")+" test", "test-os", "test-data", "test-log")

	s.expect("prod", "group remove vm os", "e7.1 is no longer replicated")
	s.expect("prod", "replication sync --group vm")
	s.expect("prod", "replication demote --peer dr")
	s.both("dr", "replication promote --peer prod", "is skipped", "Group vm is primary. No writes were lost")
	s.await("dr", "group remove vm log", "has 1 volume")
	s.expect("dr", "replication sync --group vm")
	s.expect("prod", "volume show log", "hosts cannot use it")
}

func TestPointsFromBeforeAGroupCanBePromoted(t *testing.T) {
	t.Parallel()
	s := pairedSites(t, "64MiB")
	s.expect("prod", "volume create new --size 4MiB --thin")
	for _, name := range []string{"os", "data"} {
		s.expect("prod", "volume create "+name+" --size 4MiB --thin")
		s.expect("prod", "replication start "+name+" --to dr --every 1h")
	}
	s.expect("prod", "replication sync --peer dr")
	promote := "replication promote --peer prod --force --before " + time.Now().UTC().Format(time.RFC3339Nano)
	s.expect("prod", "group create vm new os data", "not consistent", "clade replication start --group vm --to PEER")
	s.expect("prod", "replication start --group vm --to dr --every 1h")
	s.await("prod", "replication sync --group vm", "has arrived")
	s.expect("dr", "peer remove prod")
	s.expect("dr", promote, "clade group delete vm", "[exit")
	s.expect("dr", "replication stop --group vm")
	s.expect("dr", "group delete vm --yes")
	s.expect("dr", "volume delete new --yes")
	s.both("dr", promote, "20 is primary", "21 is primary")
}

// separateReplicas returns sites that replicate os and data separately. The next transfer of data
// takes minutes, so its replica cannot follow it into a group.
func separateReplicas(t *testing.T) sites {
	s := pairedSites(t, "64MiB")
	for _, name := range []string{"os", "data"} {
		s.expect("prod", "volume create "+name+" --size 16MiB --thin")
		s.receiveRandom("prod", name, 4096, 1)
		s.expect("prod", "replication start "+name+" --to dr --every 1h")
	}
	s.expect("prod", "replication sync --peer dr")
	s.expect("dr", "peer set prod --mbps 0.05")
	s.receiveRandom("prod", "data", 16<<20, 2)
	return s
}

func TestAFailoverNamesAMemberWhoseReplicaHasNotJoined(t *testing.T) {
	t.Parallel()
	s := separateReplicas(t)
	s.expect("prod", "group create vm os")
	s.await("prod", "replication start --group vm --to dr --every 1h", "replicates to")
	s.await("prod", "replication sync --group vm", "has arrived")
	s.expect("dr", "group create other data")
	s.expect("prod", "group add vm data", "clade group remove other e9.2", "[exit 4]")
	s.expect("dr", "group remove other data")
	s.expect("prod", "group add vm data", "not consistent until")
	s.await("dr", "replication promote --group vm --force --dry-run", "had not joined the group yet")
	s.expect("dr", "peer set prod --mbps 0")
	s.await("prod", "replication sync --group vm", "has arrived")
	said := s.expect("prod", "group show vm") + s.expect("dr", "replication promote --peer prod --force")
	if strings.Contains(said, "consistent") {
		t.Error("a warning has stayed after the sync")
	}
}

func TestAFailbackAfterTheReplicasHaveMissedAGrouping(t *testing.T) {
	t.Parallel()
	s := separateReplicas(t)
	s.expect("dr", "group create one os")
	s.expect("dr", "group create other data")
	s.expect("prod", "group create vm os data", "replicated separately")
	const start = "replication start --group vm --to dr --every 1h"
	s.expect("prod", start, "belongs to group one", "[exit 4]")
	s.expect("dr", "group delete other --yes")
	s.await("prod", start, "are not a group yet")
	s.await("prod", "status --json", "not consistent until")
	s.await("dr", "replication promote data --force --dry-run", "had not joined its primary's group vm")
	s.expect("dr", "replication promote --peer prod --force", "may not be consistent")
	s.expect("prod", "replication resync --group vm")
	s.await("prod", "status --json", "group them where they are primary")
	s.expect("dr", "group add one data")
	s.await("dr", "replication start --group one --to prod --every 1h", "replicates to")
	s.await("dr", "replication sync --group one", "has arrived")
	s.expect("dr", "replication demote --group one")
	s.expect("prod", "replication promote --group vm", "No writes were lost")
}
