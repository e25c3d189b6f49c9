package blockmap

import "testing"

// Operators typically free space after a warning. Hosts continue writing 240 blocks a day.
func TestTheTrendReturnsSoonAfterSpaceWasFreed(t *testing.T) {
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

// The volume is thick. Its pool usage is zero without snapshots, and negative after zeros were
// written.
func TestRoutineDeletionsKeepTheTrend(t *testing.T) {
	for _, empty := range []int64{0, -800} {
		m := &Map{known: true, cfg: Config{Home: 100_000}}
		at := func(hours, taken int64) uint64 { m.head.taken = empty + taken; return m.Trend(start + hours*hourMs) }
		at(0, 100)
		at(11, 0)
		if got := at(12, 200); got != 200 {
			t.Errorf("from %d: %d blocks a day", empty, got)
		}
	}
}

func TestWhatTheTrendIsMeasuredFrom(t *testing.T) {
	type sample struct{ minutes, taken int64 }
	const hour, day = 60, 24 * 60
	for name, c := range map[string]struct {
		samples []sample
		want    uint64
	}{
		"an hour":                {[]sample{{0, 1000}, {hour, 1010}}, 240},
		"less than an hour":      {[]sample{{0, 1000}, {hour - 1, 1010}}, 0},
		"no growth":              {[]sample{{0, 1000}, {hour, 990}}, 0},
		"the last two days":      {[]sample{{0, 0}, {day, 5000}, {2 * day, 5100}}, 100},
		"the clock was set back": {[]sample{{9 * day, 1000}, {0, 1000}, {hour, 1010}}, 240},
		"the time is unknown":    {[]sample{{0, 1000}, {-start / 60_000, 1005}, {hour, 1010}}, 240},
	} {
		m, got := &Map{known: true}, uint64(0)
		for _, x := range c.samples {
			m.head.taken = x.taken
			got = m.Trend((start/60_000 + x.minutes) * 60_000)
		}
		expect(t, name, got, c.want)
	}
}
