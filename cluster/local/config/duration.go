package config

import (
	"time"

	"clade/cluster/timetext"
)

// Duration is a time.Duration, written in TOML as "50ms".
type Duration time.Duration

// UnmarshalText parses "50ms", "1h30m", and days and weeks as in "14d" or "2 weeks".
func (d *Duration) UnmarshalText(text []byte) error {
	v, err := timetext.ParseDuration(string(text))
	if err == nil {
		*d = Duration(v)
	}
	return err
}

// String returns the duration as an operator would write it, such as 14d or never.
func (d Duration) String() string { return timetext.Duration(time.Duration(d)) }

// MarshalText writes the form of String.
func (d Duration) MarshalText() ([]byte, error) { return []byte(d.String()), nil }
