//go:build linux

package main

import (
	"regexp"
	"strings"
	"testing"

	"clade/integration/manual"
)

func TestProtectAndTrashCommands(t *testing.T) {
	t.Parallel()
	n, image := newOneNode(t), make([]byte, 1<<20)
	n.ok(nil, "volume create db --size 1MiB --slot 1 --label env=test")
	n.change(1, image, 0, 8192, false)
	n.ok(nil, "snapshot create db monday")
	n.prints("volume protect db", "is protected")
	n.prints("volume show db", "every deletion fails")
	n.fails(nil, "volume delete db --yes --force", 4, "clade volume protect e7.1 off")
	n.prints("volume protect db --off", "is not protected")

	n.prints("volume trash", "is off")
	for _, bad := range []string{"7", "never", "1M", "400d", "500ms", "default", "db"} {
		n.fails(nil, "volume trash "+bad, 2, "period")
	}
	for _, step := range manual.Page(t, "docs/volumes/trash.md").Section("Undo a deletion").Steps() {
		for _, command := range step.Commands {
			n.ok(nil, strings.Replace(strings.TrimPrefix(command, "clade "), "volume delete", "volume delete --yes", 1))
		}
	}
	n.has(1, image)

	n.prints("volume delete db --yes", "stays in the trash until", "clade volume undelete trash-1-db")
	n.prints("volume list", "In the trash", "e7.1 trash-1-db db")
	n.prints("volume list --json", "[]")
	n.prints("df", "deleted volume db in the trash")
	n.prints("status", "HEALTHY", "in the trash")
	n.prints("events", "is in the trash as trash-1-db")
	n.fails(nil, "volume show db", 4, "clade volume undelete db")
	n.fails(nil, "volume delete trash-1-db --yes --force", 4, "--purge")
	n.fails(nil, "volume delete --label env=test --yes", 4, "no volume")
	n.fails(nil, "volume create other --size 1MiB --slot 1", 4, "--purge trash-1-db")
	n.fails(nil, "snapshot schedule trash-1-db --daily 1 --dry-run", 4, "is in the trash")
	n.fails(nil, "volume create large --size 10GiB", 4, "; empty the trash")

	n.ok(nil, "volume create db --size 1MiB")
	n.fails(nil, "volume undelete db", 5, "--name")
	n.ok(nil, "volume delete db --yes")
	n.fails(nil, "volume undelete db", 4, "trash-1-db, trash-2-db")
	n.ok(nil, "volume undelete trash-2-db")
	n.prints("volume undelete db --name old", "e7.1 (old) is undeleted")
	n.has(1, image)
	if names := n.names("old"); names != "monday" {
		t.Errorf("snapshots: %q", names)
	}
	n.fails(nil, "volume delete old --purge --yes", 4, "not in the trash")

	n.ok(nil, "volume clone old@monday twin")
	n.ok(nil, "volume delete old twin --yes")
	n.prints("volume trash", "while needed by its clones")
	n.fails(nil, "volume delete old --purge --yes", 4, "--purge trash-3-twin")
	n.ok(nil, "volume delete old twin --purge --yes")

	n.prints("volume trash 1s --volume db", "to the trash for 1s")
	n.ok(nil, "volume delete db --yes")
	n.untilPrints("events", "(trash-2-db) has left the trash")
}

func TestBackupsAndGroupsResumeAfterAnUndelete(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	for _, line := range []string{"volume trash 1h", "volume create db --size 1MiB",
		"backup repository add nas $WORK/nas --key-file $WORK/key", "backup create db --to nas",
		"backup schedule db --to nas --daily 3", "group create vm db", "volume delete db --yes"} {
		n.says(line)
	}
	n.says("backup restore db --from nas --dry-run", "clade volume undelete trash-1-db")
	n.says("volume undelete db", "rejoins group vm", "backups to nas resume")
	n.says("backup create db --to nas")
}

func TestReplicationAndTheTrash(t *testing.T) {
	t.Parallel()
	s := pairedSites(t, "64MiB")
	running("dr", "volume trash 1h")(s)
	running("prod", "volume trash 1h", "volume create db --size 1MiB", "volume create os --size 1MiB",
		"replication start db --to dr", "replication sync db", "replication start os --to dr", "replication sync os",
		"volume delete db --yes")(s)
	s.await("dr", "status", "the other side has stopped replication")
	s.expect("dr", "volume show db", "replica")
	s.expect("prod", "status", "HEALTHY")
	s.expect("prod", "replication start trash-1-db --to dr", "is in the trash", "[exit 4]")
	s.expect("prod", "volume undelete db", "does not resume")
	s.expect("prod", "replication start db --to dr")
	s.expect("prod", "replication sync db")

	s.expect("dr", "volume delete os --yes", "stays in the trash")
	s.await("prod", "replication status os", "stopped")
	if out := s.expect("dr", "replication status --json"); strings.Contains(out, "trash-2-os") {
		t.Errorf("a replica in the trash is listed:\n%s", out)
	}
	s.expect("dr", "peer set prod --slots 20-22")
	s.expect("prod", "replication start os --to dr")
	s.await("prod", "replication status os", "empty its trash")
	s.expect("dr", "replication promote trash-2-os --force", "is in the trash", "[exit 4]")
	s.expect("dr", "volume undelete os")
	s.expect("dr", "replication promote os --force", "is primary")
}

func TestAnUnavailableVolumeInTheTrashOnlyDegradesTheCluster(t *testing.T) {
	t.Parallel()
	s := threeNodes(t)
	running("n1", "volume trash 1h", "volume create db --size 1MiB --layout 2+1",
		"volume create scratch --size 1MiB --layout 1+0 --disks 3", "volume delete db scratch --yes",
		"disk detach 3 --yes")(s)
	s.await("n1", "status", "is degraded: it is in the trash")
	s.await("n1", "status", "(trash-2-scratch) is ")
	s.expect("n1", "status", ": DEGRADED", "[exit 4]")
}

func TestAGroupRollsBackWithoutAMemberInTheTrash(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	for _, line := range []string{"volume trash 1h", "volume create db --size 1MiB", "volume create os --size 1MiB",
		"group create vm db os", "group schedule vm --daily 3"} {
		n.says(line)
	}
	n.untilPrints("group snapshots vm", "complete")
	n.says("volume delete db --yes")
	s := sites{n.script}
	list, err := s.answering("", "group snapshots vm") // says would mask the name's time
	s.check(err)
	rollback := "group rollback " + regexp.MustCompile(`vm@\S+`).FindString(list)
	n.says(rollback+" --dry-run", "The volumes os return", "clade volume undelete trash-1-db")
	n.says("volume undelete trash-1-db")
	n.says(rollback+" --dry-run", "The volumes os, db return")
}
