package wire

import (
	"fmt"

	"clade/cluster/api"
	"clade/membership"
	"clade/raid/blockmap"
)

// scheduledMax leaves space for the snapshot that a schedule takes before it deletes one, and for
// some that operators take.
const scheduledMax = blockmap.SnapshotsMax - 16

// Schedule says how many snapshots are taken and kept automatically. Nodes exchange it in the API's
// format. membership.SetSchedule and blockmap.Schedule are its stored formats, and convert to it.
type Schedule = api.Schedule

// WithWait is blockmap.Schedule.WithWait.
func WithWait(s Schedule) Schedule { return Schedule(blockmap.Schedule(s).WithWait()) }

// CheckSchedule returns what is wrong with a snapshot schedule.
func CheckSchedule(s Schedule) error {
	if n := int(s.Hourly) + int(s.Daily) + int(s.Weekly) + int(s.Monthly); n > scheduledMax {
		return fmt.Errorf("a schedule keeps %d snapshots at most, not %d", scheduledMax, n)
	}
	if s.Monthly > membership.MaxMonthly {
		return fmt.Errorf("a schedule keeps %d monthly snapshots at most, not %d", membership.MaxMonthly, s.Monthly)
	}
	return membership.CheckTimezone(s.Timezone)
}
