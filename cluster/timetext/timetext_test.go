package timetext

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

func TestParse(t *testing.T) {
	now := time.Date(2026, 12, 28, 9, 30, 0, 0, time.FixedZone("", 3600))
	for text, want := range map[string]string{
		"90m": "28 08:00", "2d": "26 09:30", "1d12h": "26 21:30", "2w": "14 09:30", "2 hours ago": "28 07:30",
		"today": "28 00:00", "yesterday": "27 00:00", "yesterday 18:00": "27 18:00", "yesterday UTC": "27 01:00",
		"03:00": "28 03:00", "22:15:00": "27 22:15", "08:45Z": "27 09:45", "1798444800000": "28 09:00",
		"2026-12-24": "24 00:00", "2026-12-24 18:00": "24 18:00", "2026-12-24-05:00": "24 06:00",
		"2026-12-24T18:00:00Z": "24 19:00", "2026-12-24 18:00:00 UTC": "24 19:00",
		"2026-12-24T18:00:00.123+09:00": "24 10:00", "2026-12-24 18:00 +0900": "24 10:00",
		"2026-12-24 18:00 Asia/Tokyo": "24 10:00",

		"": "", "5": "", "1798444800": "", "-1h": "", "d": "", "99999999d": "", "last week": "", "25:00": "",
		"never": "", "1M": "", "2026-12-24 18:00 CST": "", "2026-12-24 18:00 Asia/Nowhere": "",
		"2026-12-24-1800": "", "2026-02-30": "", "2026-12-24T18:00+99:00": "",
	} {
		got, err := Parse(text, now)
		if (err != nil) != (want == "") || (err == nil && got.First.In(now.Location()).Format("02 15:04") != want) {
			t.Errorf("%q: %v, %v; want %q", text, got.First, err, want)
		}
	}
}

func TestSpanOfAText(t *testing.T) {
	berlin, _ := LoadZone("Europe/Berlin")
	now := time.Date(2026, 12, 28, 9, 30, 0, 0, berlin)
	for text, want := range map[string]struct {
		length             time.Duration
		zoneless, relative bool
	}{
		"2026-10-25":               {25 * time.Hour, true, false},
		"2026-10-25Z":              {24 * time.Hour, false, false},
		"yesterday":                {24 * time.Hour, true, true},
		"14:30":                    {time.Minute, true, true},
		"2026-10-25T14:30:05Z":     {time.Second, false, false},
		"2026-10-25T14:30:05.250Z": {time.Millisecond, false, false},
		"6h":                       {time.Nanosecond, false, true},
	} {
		got, err := Parse(text, now)
		length := got.Last.Sub(got.First) + time.Nanosecond
		if err != nil || length != want.length || got.Zoneless != want.zoneless || got.Relative != want.relative {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
	}
}

func TestPrintedTimesMeanTheSameInEveryZone(t *testing.T) {
	at := time.Date(2026, 10, 25, 0, 30, 0, 0, time.UTC) // Berlin has this time of day twice
	names := []string{"UTC", "Europe/Berlin", "Asia/Kathmandu", "America/Argentina/ComodRivadavia", "Etc/GMT+12"}
	for _, writer := range names {
		for _, reader := range names {
			from, _ := LoadZone(writer)
			to, _ := LoadZone(reader)
			for _, text := range []string{Exact(at.In(from)), UTC(at.In(from)), Local(at.UnixMilli())} {
				if got, err := Parse(text, time.Now().In(to)); err != nil || !got.First.Equal(at) || got.Zoneless {
					t.Errorf("%s in %s: %+v, %v", text, reader, got, err)
				}
			}
		}
	}
}

func TestParseDuration(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"50ms": 50 * time.Millisecond, "1h 30m": 90 * time.Minute, "5 mins": 5 * time.Minute, "1.5d": 36 * time.Hour,
		"2 Weeks": 14 * day, "1y": 365 * day, "1d1.5h": day + 90*time.Minute, "-2d": -2 * day, "never": Never,
		"10us": 10 * time.Microsecond, "1 second": time.Second,
		"": 0, "5": 0, "d": 0, "1 month": 0, "1..5d": 0, "300y": 0, "1ds": 0,
	} {
		if got, err := ParseDuration(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("%q: %v, %v; want %v", text, got, err, want)
		}
	}
}

func TestZonesThatDifferBetweenMachinesAreRefused(t *testing.T) {
	for _, name := range []string{"Local", "localtime", "posixrules", "../etc/passwd", "Europe", "Europe/Nowhere"} {
		offsetMs := OffsetMs(name, 0)
		if _, err := LoadZone(name); err == nil || offsetMs != 0 {
			t.Errorf("%q is accepted", name)
		}
	}
}

func TestZonesAndChangingClocks(t *testing.T) {
	for text, want := range map[string]string{
		"2026-07-01 12:00 US/Eastern":    "2026-07-01T16:00:00Z",
		"2026-07-01 12:00:00.123456+02":  "2026-07-01T10:00:00Z",
		"2026-07-01 12:00-05":            "2026-07-01T17:00:00Z",
		"2026-10-25 01:59 Europe/Berlin": "2026-10-24T23:59:00Z",
		"2026-10-25 02:00 Europe/Berlin": "write 2026-10-25T02:00:00+02:00 or 2026-10-25T02:00:00+01:00",
		"2026-10-25 03:00 Europe/Berlin": "2026-10-25T02:00:00Z",
		"2026-03-29 01:59 Europe/Berlin": "2026-03-29T00:59:00Z",
		"2026-03-29 02:30 Europe/Berlin": "write 2026-03-29T01:30:00+01:00 or 2026-03-29T03:30:00+02:00",
		"2026-03-29 03:00 Europe/Berlin": "2026-03-29T01:00:00Z",
	} {
		span, err := Parse(text, time.Now())
		got := UTC(span.First)
		if err != nil {
			got = err.Error()
		}
		if !strings.HasSuffix(got, want) {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}
