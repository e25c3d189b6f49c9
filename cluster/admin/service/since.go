package service

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// ParseSince parses the start of a period that ends now: an age, a time, or Unix milliseconds. A
// time without a zone is in that of now, and one without a date is the last such time of day.
func ParseSince(text string, now time.Time) (time.Time, error) {
	day := now.Format(time.DateOnly)
	switch text {
	case "today":
		text = day
	case "yesterday":
		text = now.AddDate(0, 0, -1).Format(time.DateOnly)
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, strings.Replace(text, " ", "T", 1), now.Location()); err == nil {
			return t, nil
		}
		if t, err := time.ParseInLocation(layout, day+"T"+text, now.Location()); err == nil && t.After(now) {
			return t.AddDate(0, 0, -1), nil
		} else if err == nil {
			return t, nil
		}
	}
	// A small number is an age without its unit, or Unix seconds, and would select everything.
	const earliestMs = 1e11
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil && ms >= earliestMs {
		return time.UnixMilli(ms), nil
	}
	if age, ok := parseAge(text); ok {
		return now.Add(-age), nil
	}
	return now, fmt.Errorf("%.40q is neither an age, such as 90m or 7d, nor a time, such as %s",
		text, now.Format(time.RFC3339))
}

// parseAge is time.ParseDuration with days, and without negative results.
func parseAge(text string) (time.Duration, bool) {
	days, rest, hasDays := strings.Cut(text, "d")
	if !hasDays {
		days, rest = "0", text
	}
	n, errDays := strconv.ParseUint(days, 10, 16)
	age, err := time.ParseDuration(cmp.Or(rest, "0"))
	return time.Duration(n)*24*time.Hour + age, errDays == nil && err == nil && age >= 0
}
