package main

import (
	"strings"
	"testing"
)

func TestSchedulesForLabelsCoverFutureVolumesAndGroups(t *testing.T) {
	_, s, _, _ := newBackupNode(t)
	s.expect("n1", "snapshot schedule --label tier=gold --daily 7 --monthly 3", "7 daily, 3 monthly", "no volume yet")
	running("n1", "volume create thick --size 4MiB --label tier=gold",
		"volume create thin --size 4MiB --thin --label tier=gold", "volume create plain --size 4MiB --thin",
		"volume create os --size 4MiB --thin", "volume create data --size 4MiB", "group create vm os data",
		"volume label os tier=gold")(s)
	s.await("n1", "snapshot list thick", "auto-")
	s.await("n1", "snapshot list thin", "auto-")
	s.await("n1", "snapshot list data", "auto-set-")
	s.expect("n1", "snapshot list plain", "no snapshots")
	for _, show := range []string{"snapshot schedule thin", "volume show thin", "group schedule vm", "group show vm"} {
		s.expect("n1", show, "by schedules for labels", "3 monthly")
	}
	s.expect("n1", "group list", "7 daily, 3 monthly")
	s.expect("n1", "snapshot schedule --label tier=gold --daily 8 --dry-run", "os, data")
	s.expect("n1", "snapshot schedule --all --daily 9 --when-full delete --dry-run", "keep their snapshots")

	s.expect("n1", "snapshot schedule --label tier=gold --daily 1 --dry-run", "lowers the retention", "thin",
		"group vm")
	s.expect("n1", "snapshot schedule --all --weekly 2", "plain")
	s.await("n1", "snapshot list plain", "auto-")
	s.await("n1", "snapshot list db", "auto-")
	s.expect("n1", "snapshot schedule", "tier=gold keeps 7 daily", "every volume keeps 2 weekly")
	s.expect("n1", "snapshot schedule --daily 1", "--label or --all", "[exit 2]")
	s.expect("n1", "snapshot schedule thin --all --daily 1", "only one of", "[exit 2]")
	s.expect("n1", "snapshot schedule --all --off --yes", "removed")
	s.expect("n1", "snapshot list plain", "auto-")

	// The ended schedule has left snapshots, which a new one would expire.
	s.expect("n1", "snapshot schedule --all --hourly 1", "lowers the retention", "plain", "[exit 4]")
	s.expect("n1", "snapshot schedule --all --hourly 9", "future volumes")

	// The rules retain a group's snapshots too, and take over when its own schedule ends.
	s.expect("n1", "group schedule vm --weekly 1", "1 weekly")
	running("n1", "group schedule vm --hourly 24", "snapshot schedule --all --hourly 1 --yes",
		"snapshot schedule --label tier=gold --off --yes")(s)
	s.expect("n1", "group schedule vm --off", "keep only 1 hourly", "[exit 4]")
}

func TestLabelsAndGroupsLowerARetentionOnlyIfConfirmed(t *testing.T) {
	_, s, _, _ := newBackupNode(t)
	running("n1", "snapshot schedule --all --daily 1", "snapshot schedule --label gold --daily 30",
		"volume create one --size 4MiB --thin --label gold=1", "volume create os --size 4MiB --thin --label gold=1",
		"volume create data --size 4MiB --thin")(s)
	for _, volume := range []string{"one", "os", "data"} {
		s.await("n1", "volume show "+volume+" --json", `"snapshots": 1`)
	}
	running("n1", "group create vm os data", "volume label one owner=me", "volume label one gold=2")(s)
	s.await("n1", "group snapshots vm", "auto-")

	s.expect("n1", "volume label one gold=", "lowers the retention of one", "volume label one gold= ", "[exit 4]")
	s.expect("n1", "volume label os gold=", "data, group vm", "[exit 4]")
	s.expect("n1", "group remove vm os", "data, group vm", "[exit 4]")
	s.expect("n1", "group remove vm os --dry-run", "lowers the retention")
	s.expect("n1", "group delete vm --dry-run", "lowers the retention of data")
	for _, request := range []string{`PATCH /v1/volumes/one {"labels":{"gold":""}}`, `DELETE /v1/groups/vm`,
		`POST /v1/snapshot-schedules {"label":"gold","schedule":{"daily":2}}`, `DELETE /v1/volumes/os`} {
		if verdict, out := s.tryRequest("n1", request, false); verdict == "" || !strings.Contains(out, `"loss":`) {
			t.Errorf("%s is not refused for its loss: %s", request, out)
		}
	}
	err := s.answerAfter(t, "n1", "group remove vm os", "volume rename data files")
	if err == nil || !strings.Contains(err.Error(), "has changed") {
		t.Errorf("a confirmation holds for another loss: %v", err)
	}
	s.expect("n1", "volume label one gold= --yes", "warning: ", `: owner="me"`)
	if err := s.answerAfter(t, "n1", "group remove vm os"); err != nil {
		t.Error(err)
	}

	running("n1", "volume label db offsite=1", "backup schedule --label offsite --daily 30",
		"backup schedule db --daily 1")(s)
	s.await("n1", "backup schedule", "1 kept")
	s.expect("n1", "volume label db offsite=", "Backups beyond the new retention", "[exit 4]")
}
