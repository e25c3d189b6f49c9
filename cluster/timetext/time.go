// Package timetext prints and parses the times and durations that people read and type.
//
// A printed time is one word in the form of RFC 3339, with its zone, so it means the same in every
// command. The web UI follows the same rules in format.js.
package timetext

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const withMilliseconds = "2006-01-02T15:04:05.000Z07:00"

// Local prints a Unix time in this machine's zone, as in 2026-12-24T18:30:00+01:00.
func Local(unixMs int64) string { return time.UnixMilli(unixMs).Format(time.RFC3339) }

// UTC prints a time for a reader whose zone is unknown, as in 2026-12-24T17:30:00Z.
func UTC(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// Exact prints a time in its own zone, to the millisecond.
func Exact(t time.Time) string { return t.Format(withMilliseconds) }

// Span is the time that a text stands for: a date covers its whole day, and 14:30 a whole minute.
type Span struct {
	First, Last time.Time
	Zoneless    bool // the text means another time in another zone
	Relative    bool // the text means another time tomorrow
}

// Parse reads a date, a time, a time of day, today, yesterday, Unix milliseconds, or an age. A text
// without a zone is read in that of now. A time of day is the last such time.
func Parse(text string, now time.Time) (Span, error) {
	text = strings.TrimSpace(text)
	if span, ok := parseCalendar(text, now); ok {
		span.Zoneless = true
		return span, nil
	}
	if rest, zone := cutZone(text); zone != nil {
		if span, ok := parseCalendar(rest, now.In(zone)); ok {
			return span, nil
		}
	}
	// A small number is an age without its unit, or Unix seconds, and would select everything.
	const earliestMs = 1e11
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil && ms >= earliestMs {
		return lasting(time.UnixMilli(ms), time.Millisecond), nil
	}
	ageText := strings.TrimSuffix(text, " ago")
	if MonthNote(ageText) != "" {
		return Span{}, fmt.Errorf("%.40q is ambiguous: write m for minutes, or 30d for a month", text)
	}
	if age, err := ParseDuration(ageText); err == nil && age >= 0 {
		return Span{First: now.Add(-age), Last: now.Add(-age), Relative: true}, nil
	}
	return Span{}, fmt.Errorf("%.40q is neither an age, such as 90m or 7d, nor a time, such as %s",
		text, now.Format(time.RFC3339))
}

func lasting(first time.Time, length time.Duration) Span {
	return Span{First: first, Last: first.Add(length - time.Nanosecond)}
}

// parseCalendar reads a text without a zone.
func parseCalendar(text string, now time.Time) (Span, bool) {
	day, clock, _ := strings.Cut(strings.Replace(text, " ", "T", 1), "T")
	switch {
	case day == "today":
		day = now.Format(time.DateOnly)
	case day == "yesterday":
		day = now.AddDate(0, 0, -1).Format(time.DateOnly)
	case strings.Contains(day, ":"):
		span, ok := parseCalendar("today "+text, now)
		if span.First.After(now) {
			return parseCalendar("yesterday "+text, now)
		}
		return span, ok
	}
	span, ok := parseDayAndClock(day, strings.TrimSpace(clock), now.Location())
	span.Relative = !strings.HasPrefix(text, day)
	return span, ok
}

func parseDayAndClock(day, clock string, zone *time.Location) (Span, bool) {
	if clock == "" {
		first, err := time.ParseInLocation(time.DateOnly, day, zone)
		return lasting(first, first.AddDate(0, 0, 1).Sub(first)), err == nil
	}
	layout, length := "15:04:05", time.Second
	if strings.Count(clock, ":") == 1 {
		layout, length = "15:04", time.Minute
	} else if strings.Contains(clock, ".") {
		length = time.Millisecond
	}
	first, err := time.ParseInLocation(time.DateOnly+" "+layout, day+" "+clock, zone)
	return lasting(first, length), err == nil
}

// zoneSuffix leaves out abbreviations such as CST, which stand for several zones.
var zoneSuffix = regexp.MustCompile(`^(.+?) ?(Z|UTC|GMT|[+-]\d\d:?\d\d|[A-Z][a-z]+/[\w/+-]+)$`)

// cutZone splits the zone off the end of a text. The zone is nil if there is none.
func cutZone(text string) (rest string, zone *time.Location) {
	m := zoneSuffix.FindStringSubmatch(text)
	if m == nil {
		return text, nil
	}
	rest, name := m[1], m[2]
	switch {
	case name == "Z" || name == "UTC" || name == "GMT":
		return rest, time.UTC
	case strings.Contains(name, "/"):
		zone, _ = LoadZone(name) // an unknown zone makes the whole text invalid
		return rest, zone
	case !strings.Contains(text, ":"): // 2026-12-24-1800 is not meant as an offset
		return text, nil
	}
	t, err := time.Parse("-0700", strings.Replace(name, ":", "", 1))
	if err != nil {
		return text, nil
	}
	_, offset := t.Zone()
	return rest, time.FixedZone("", offset)
}
