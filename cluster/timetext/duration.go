package timetext

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Never is what ParseDuration returns for "never" and "off".
const Never = -time.Second

// unit is a multiple of a unit that time.ParseDuration knows.
type unit struct {
	times float64
	of    string
}

var (
	units = map[string]unit{
		"sec": {1, "s"}, "second": {1, "s"}, "min": {1, "m"}, "minute": {1, "m"}, "hr": {1, "h"}, "hour": {1, "h"},
		"d": {24, "h"}, "day": {24, "h"}, "w": {7 * 24, "h"}, "week": {7 * 24, "h"},
		"y": {365 * 24, "h"}, "year": {365 * 24, "h"},
	}
	quantity = regexp.MustCompile(`([0-9.]+)([a-z]+)`)
	capitalM = regexp.MustCompile(`^[0-9. ]+M *$`)
)

// ParseDuration reads numbers with units, as in 50ms, 1h30m, 14d or "2 weeks".
func ParseDuration(text string) (time.Duration, error) {
	compact := strings.ToLower(strings.ReplaceAll(text, " ", ""))
	if compact == "never" || compact == "off" {
		return Never, nil
	}
	d, err := time.ParseDuration(quantity.ReplaceAllStringFunc(compact, inGoUnit))
	if err != nil {
		return 0, fmt.Errorf("duration %q: write a number with a unit, as in 50ms, 2s, 12h or 14d", text)
	}
	return d, nil
}

// inGoUnit converts one number with its unit. What it does not know stays as it is.
func inGoUnit(text string) string {
	m := quantity.FindStringSubmatch(text)
	name := m[2]
	if len(name) > 2 {
		name = strings.TrimSuffix(name, "s")
	}
	n, err := strconv.ParseFloat(m[1], 64)
	u, known := units[name]
	if err != nil || !known {
		return text
	}
	return strconv.FormatFloat(n*u.times, 'f', -1, 64) + u.of
}

// MonthNote explains how a duration such as 1M was read, which is a month in systemd and elsewhere.
// It returns "" for other texts.
func MonthNote(text string) string {
	if !capitalM.MatchString(text) {
		return ""
	}
	n := strings.Trim(text, " M")
	return fmt.Sprintf(`%q is ambiguous, and was read as %s minute(s): write "%[2]sm", or "30d" for a month`, text, n)
}

// RefuseMonth returns an error for the texts that MonthNote explains.
func RefuseMonth(text string) error {
	if !capitalM.MatchString(text) {
		return nil
	}
	return fmt.Errorf("%.40q is ambiguous: write m for minutes, or 30d for a month", text)
}

// Duration returns the shortest usual form that ParseDuration reads back, such as 14d or 1h30m.
func Duration(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d == Never:
		return "never"
	case d > 0 && d%day == 0:
		return fmt.Sprintf("%dd", d/day)
	}
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
}
