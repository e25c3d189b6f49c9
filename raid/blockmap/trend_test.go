package blockmap

import "testing"

// TestTheTrendReturnsSoonAfterRoomWasFreed, as it is after a warning. Hosts go on writing 240 blocks a day.
func TestTheTrendReturnsSoonAfterRoomWasFreed(t *testing.T) {
	m, now := &Map{known: true}, start
	m.head.taken = 9000
	grows := func(hours int) (perDay uint64) {
		for range hours {
			m.head.taken, now = m.head.taken+10, now+hourMs
			perDay = m.Trend(now)
		}
		return perDay
	}
	if got := grows(30); got != 240 {
		t.Errorf("%d blocks a day", got)
	}
	m.head.taken -= 5000
	if got := grows(3); got != 240 {
		t.Errorf("%d blocks a day, three hours after snapshots were deleted", got)
	}
}
