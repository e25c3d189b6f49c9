package main

import "testing"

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
	s.expect("n1", "snapshot schedule thin", "by schedules for labels", "7 daily")

	s.expect("n1", "snapshot schedule --label tier=gold --daily 1 --dry-run", "lowers the retention", "thin")
	s.expect("n1", "snapshot schedule --all --weekly 2", "plain")
	s.await("n1", "snapshot list plain", "auto-")
	s.expect("n1", "snapshot schedule", "tier=gold keeps 7 daily", "every volume keeps 2 weekly")
	s.expect("n1", "snapshot schedule --daily 1", "--label or --all", "[exit 2]")
	s.expect("n1", "snapshot schedule thin --all --daily 1", "only one of", "[exit 2]")
	s.expect("n1", "snapshot schedule --all --off --yes", "removed")
	s.expect("n1", "snapshot list plain", "auto-")
}
