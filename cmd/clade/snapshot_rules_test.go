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
	for _, show := range []string{"snapshot schedule thin", "volume show thin", "group schedule vm", "group show vm"} {
		s.expect("n1", show, "by schedules for labels", "3 monthly")
	}
	s.expect("n1", "snapshot schedule --label tier=gold --daily 8 --dry-run", "os, data")
	s.expect("n1", "snapshot schedule --all --daily 9 --when-full delete --dry-run", "keep their snapshots")

	s.expect("n1", "snapshot schedule --label tier=gold --daily 1 --dry-run", "lowers the retention", "thin")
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
