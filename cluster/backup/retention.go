package backup

import (
	"maps"
	"slices"
	"time"

	"clade/raid/clustertime"
)

const day = 24 * time.Hour

// Keep says for how many periods the first scheduled backup is kept. Weeks begin on Monday. Without
// counts, nothing expires.
type Keep struct {
	Hourly, Daily, Weekly, Monthly int

	Timezone string // in which the periods begin; empty: UTC
}

// apply returns the list, oldest first, with surplus backups marked as expired. They leave the list
// a day later, so that restores can finish, and a mistaken schedule can be corrected (B18).
func (k Keep) apply(list []Retained, clock clustertime.Clock) (out []Retained) {
	now := time.UnixMilli(clock.NowMs).UTC()
	surplus := k.surplus(list, clock)
	for _, b := range list {
		if !slices.Contains(surplus, b.Run) {
			b.Expired = time.Time{}
		} else if b.Expired.IsZero() || b.Expired.Sub(now) > day { // or the clock was set back
			b.Expired = now
		}
		inGrace := !clock.Passed(b.Expired.UnixMilli(), day.Milliseconds()-1)
		if b.Expired.IsZero() || inGrace {
			out = append(out, b)
		}
	}
	return out
}

// surplus returns the runs whose backups need not be kept.
func (k Keep) surplus(list []Retained, clock clustertime.Clock) (runs []string) {
	wanted := k.wanted(list, clock)
	// If a period's first backup is damaged, its first intact one stays too.
	intact := slices.DeleteFunc(slices.Clone(list), func(b Retained) bool { return b.Damaged })
	maps.Copy(wanted, k.wanted(intact, clock))
	keepsAll := k == Keep{Timezone: k.Timezone}
	for i, b := range list {
		if stays := keepsAll || b.Manual || b.Final || wanted[b.Run] || i == len(list)-1; !stays {
			runs = append(runs, b.Run)
		}
	}
	return runs
}

// wanted counts only periods that have backups, in run order, so a pause erases no history. It
// keeps extra periods after a jump of the clock (B23).
func (k Keep) wanted(list []Retained, clock clustertime.Clock) map[string]bool {
	wanted := map[string]bool{}
	keepFirst := func(count int, length time.Duration, period func(time.Time) int64) {
		count += clock.ExtraPeriods(count, length.Milliseconds())
		first := map[int64]string{}
		for _, b := range slices.Backward(list) {
			at := period(time.UnixMilli(clock.Local(k.Timezone, b.Time.UnixMilli(), length.Milliseconds())).UTC())
			if !b.Manual && (first[at] != "" || len(first) < count) {
				first[at] = b.Run
			}
		}
		for _, run := range first {
			wanted[run] = true
		}
	}
	keepFirst(k.Hourly, time.Hour, func(t time.Time) int64 { return t.Truncate(time.Hour).Unix() })
	keepFirst(k.Daily, day, func(t time.Time) int64 { return t.Truncate(day).Unix() })
	keepFirst(k.Weekly, 7*day, func(t time.Time) int64 { return t.Truncate(7 * day).Unix() }) // Go's epoch is a Monday
	keepFirst(k.Monthly, 31*day, func(t time.Time) int64 { return int64(t.Year())*12 + int64(t.Month()) })
	return wanted
}
