package service

import (
	"testing"
	"time"
)

func TestParseSince(t *testing.T) {
	now := time.Date(2026, 12, 28, 9, 30, 0, 0, time.FixedZone("", 3600))
	for text, want := range map[string]string{
		"90m": "28 08:00", "2d": "26 09:30", "1d12h": "26 21:30", "today": "28 00:00", "yesterday": "27 00:00",
		"03:00": "28 03:00", "22:15:00": "27 22:15", "2026-12-24": "24 00:00", "2026-12-24 18:00": "24 18:00",
		"2026-12-24T18:00:00Z": "24 19:00", "1798444800000": "28 09:00",
		"5": "", "1798444800": "", "-1h": "", "d": "", "99999999d": "", "last week": "", "25:00": "",
	} {
		got, err := ParseSince(text, now)
		if (err != nil) != (want == "") || (err == nil && got.In(now.Location()).Format("02 15:04") != want) {
			t.Errorf("%q: %v, %v; want %q", text, got, err, want)
		}
	}
}
