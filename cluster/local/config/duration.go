package config

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/prometheus/common/model"
)

// Duration is a time.Duration, written in TOML as "50ms".
type Duration time.Duration

// unitWords are units, and no duration at all, in words.
var unitWords = strings.NewReplacer("off", "-1s", "never", "-1s", "seconds", "s", "second", "s", "sec", "s", "minutes", "m", "minute", "m", "min", "m",
	"hours", "h", "hour", "h", "days", "d", "day", "d", "weeks", "w", "week", "w")

// UnmarshalText parses "50ms", "1h30m", and days and weeks as in "14d" or "2 weeks".
func (d *Duration) UnmarshalText(text []byte) error {
	s := unitWords.Replace(strings.ToLower(strings.ReplaceAll(string(text), " ", "")))
	v, err := time.ParseDuration(s)
	if err != nil {
		var days model.Duration
		days, err = model.ParseDurationAllowNegative(s)
		v = time.Duration(days)
	}
	if err != nil {
		return fmt.Errorf("duration %q: write a number with a unit, as in 50ms, 2s, 12h or 14d", text)
	}
	*d = Duration(v)
	return nil
}

// String returns the duration as an operator would write it, such as 14d or never.
func (d Duration) String() string {
	const day = 24 * time.Hour
	switch t := time.Duration(d); {
	case t == -time.Second:
		return "never"
	case t > 0 && t%day == 0:
		return fmt.Sprintf("%dd", t/day)
	}
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(time.Duration(d).String())
}

// MarshalText writes the form of String.
func (d Duration) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

var capitalM = regexp.MustCompile(`^[0-9. ]+M *$`)

// MonthNote explains how a duration such as 1M was read, which is a month in systemd and elsewhere.
// It returns "" for other texts.
func MonthNote(text string) string {
	if !capitalM.MatchString(text) {
		return ""
	}
	n := strings.Trim(text, " M")
	return fmt.Sprintf(`%q is ambiguous, and was read as %s minute(s): write "%[2]sm", or "30d" for a month`, text, n)
}
