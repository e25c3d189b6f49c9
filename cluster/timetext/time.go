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

	shift time.Duration // if the clocks change at that time, it may also mean this much later
}

// Parse reads a date, a time, a time of day, today, yesterday, Unix milliseconds, or an age. A text
// without a zone is read in that of now. A time of day is the last such time. A time that
// daylight saving repeats or skips is an error.
func Parse(text string, now time.Time) (Span, error) {
	all, err := Readings(text, now)
	switch {
	case err != nil:
		return Span{}, err
	case len(all) > 1:
		return Span{}, fmt.Errorf("%.60q is ambiguous, because the clocks change then: write %s or %s", text,
			all[0].First.Format(time.RFC3339), all[1].First.Format(time.RFC3339))
	}
	return all[0], nil
}

// Readings is like Parse, but returns both meanings of a time at which the clocks change.
func Readings(text string, now time.Time) ([]Span, error) {
	span, err := parse(text, now)
	if err != nil {
		return nil, err
	}
	if span.shift == 0 {
		return []Span{span}, nil
	}
	later := span
	later.First, later.Last = span.First.Add(span.shift), span.Last.Add(span.shift)
	return []Span{span, later}, nil
}

func parse(text string, now time.Time) (Span, error) {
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
	if err := RefuseMonth(ageText); err != nil {
		return Span{}, err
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
	wall, err := time.Parse(time.DateOnly+" "+layout, day+" "+clock)
	offsetAt := func(t time.Time) time.Duration {
		_, seconds := t.In(zone).Zone()
		return time.Duration(seconds) * time.Second
	}
	// The zone's offset at that time is that of the day before or of the day after, or either.
	before, after := offsetAt(wall.AddDate(0, 0, -1)), offsetAt(wall.AddDate(0, 0, 1))
	offset, shift := after, time.Duration(0)
	if fitsBefore := offsetAt(wall.Add(-before)) == before; fitsBefore == (offsetAt(wall.Add(-after)) == after) {
		offset, shift = max(before, after), (before - after).Abs()
	} else if fitsBefore {
		offset = before
	}
	span := lasting(wall.Add(-offset).In(zone), length)
	span.shift = shift
	return span, err == nil
}

// zoneSuffix leaves out abbreviations such as CST, which stand for several zones.
var zoneSuffix = regexp.MustCompile(`^(.+?) ?(Z|UTC|GMT|[+-]\d\d(?::?\d\d)?|[A-Z][A-Za-z]+/[\w/+-]+)$`)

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
	t, err := time.Parse("-0700", (strings.Replace(name, ":", "", 1) + "00")[:5]) // PostgreSQL prints +02
	if err != nil {
		return text, nil
	}
	_, offset := t.Zone()
	return rest, time.FixedZone("", offset)
}
