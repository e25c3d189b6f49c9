package backup

import (
	"maps"
	"slices"
	"time"
)

const day = 24 * time.Hour

// Keep says for how many periods the first scheduled backup is kept. Periods are in UTC, and weeks
// begin on Monday. With the zero value, nothing expires.
type Keep struct{ Hourly, Daily, Weekly, Monthly int }

// apply returns the list, oldest first, with surplus backups marked as expired. They leave the list
// a day later, so that restores can finish, and a mistaken schedule can be corrected (B18).
func (k Keep) apply(list []Retained, now time.Time) (out []Retained) {
	surplus := k.surplus(list)
	for _, b := range list {
		if !slices.Contains(surplus, b.Run) {
			b.Expired = time.Time{}
		} else if b.Expired.IsZero() {
			b.Expired = now
		}
		inGrace := now.Sub(b.Expired).Abs() < day
		if b.Expired.IsZero() || inGrace {
			out = append(out, b)
		}
	}
	return out
}

// surplus returns the runs whose backups need not be kept.
func (k Keep) surplus(list []Retained) (runs []string) {
	wanted := k.wanted(list)
	// If a period's first backup is damaged, its first intact one stays too.
	maps.Copy(wanted, k.wanted(slices.DeleteFunc(slices.Clone(list), func(b Retained) bool { return b.Damaged })))
	for i, b := range list {
		if stays := (k == Keep{}) || b.Manual || b.Final || wanted[b.Run] || i == len(list)-1; !stays {
			runs = append(runs, b.Run)
		}
	}
	return runs
}

// wanted counts only periods that have backups, in run order, so neither a pause nor a clock jump
// erases the history (B23).
func (k Keep) wanted(list []Retained) map[string]bool {
	wanted := map[string]bool{}
	keepFirst := func(count int, period func(time.Time) int64) {
		first := map[int64]string{}
		for _, b := range slices.Backward(list) {
			at := period(b.Time.UTC())
			if !b.Manual && (first[at] != "" || len(first) < count) {
				first[at] = b.Run
			}
		}
		for _, run := range first {
			wanted[run] = true
		}
	}
	keepFirst(k.Hourly, func(t time.Time) int64 { return t.Truncate(time.Hour).Unix() })
	keepFirst(k.Daily, func(t time.Time) int64 { return t.Truncate(day).Unix() })
	keepFirst(k.Weekly, func(t time.Time) int64 { return t.Truncate(7 * day).Unix() }) // Go's epoch is a Monday
	keepFirst(k.Monthly, func(t time.Time) int64 { return int64(t.Year())*12 + int64(t.Month()) })
	return wanted
}
