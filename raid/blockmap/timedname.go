package blockmap

import "fmt"

// TimedName returns a name with the time in UTC that is not taken.
func TimedName(prefix string, nowMs int64, taken func(name string) bool) string {
	base := prefix + stamp(nowMs)
	name := base
	for i := 2; taken(name); i++ {
		name = fmt.Sprintf("%s-%d", base, i)
	}
	return name
}

// TimeText writes a Unix time as 2026-12-25T18:30:00Z, like package timetext.
func TimeText(ms int64) string { return formatTime("%d-%02d-%02dT%02d:%02d:%02dZ", ms) }

// stamp writes a time in ms since 1970 as 20261225-183000, in UTC.
func stamp(ms int64) string { return formatTime("%d%02d%02d-%02d%02d%02d", ms) }

// formatTime prints the fields from year to second. Pure code cannot import package time.
func formatTime(format string, ms int64) string {
	days, secs := max(ms, 0)/dayMs, max(ms, 0)%dayMs/1000
	for year := 1970; ; year++ {
		lengths := [...]int64{31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31}
		if year%4 == 0 && (year%100 != 0 || year%400 == 0) {
			lengths[1]++
		}
		for month, n := range lengths {
			if days < n {
				return fmt.Sprintf(format, year, month+1, days+1, secs/3600, secs/60%60, secs%60)
			}
			days -= n
		}
	}
}
