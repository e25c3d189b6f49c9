package blockmap

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"clade/raid/clustertime"
)

// play runs a schedule from one time to another, in steps of ten minutes.
func play(s Schedule, have []Snapshot, from, to int64) []Snapshot {
	gen := uint32(len(have))
	for _, x := range have {
		gen = max(gen, x.Gen)
	}
	last := int64(0)
	if n := len(have); n > 1 {
		last = have[n-1].TimeMs
	}
	for now := from; now < to; now += hourMs / 6 {
		if !s.Due(clockAt(now), last, false) {
			continue
		}
		last = now
		gen++
		have = append(have, Snapshot{Gen: gen, TimeMs: now, Flags: Scheduled})
		if g, ok := s.Surplus(clockAt(now), have); ok {
			have = slices.DeleteFunc(have, func(x Snapshot) bool { return x.Gen == g })
		}
	}
	return have
}

const start = int64(1_900_000_000_000)

// After two months, 24 hourly, 7 daily and 4 weekly snapshots remain, some of which coincide.
// Manual snapshots are kept.
func TestSchedule(t *testing.T) {
	s := Schedule{Hourly: 24, Daily: 7, Weekly: 4}
	mine := Snapshot{Gen: 1, TimeMs: start - 1}
	have := play(s, []Snapshot{mine}, start, start+60*dayMs)
	if !slices.Equal(have[:1], []Snapshot{mine}) {
		t.Error("a snapshot that was taken by hand is gone")
	}
	if n := len(have) - 1; n < 24+6+2 || n > 24+7+4 {
		t.Errorf("%d snapshots are kept", n)
	}
	if oldest := have[1].TimeMs; oldest > start+60*dayMs-3*weekMs {
		t.Errorf("the oldest is %d days old", (start+60*dayMs-oldest)/dayMs)
	}
	end := start + 60*dayMs
	if again := play(s, have, end+50*dayMs, end+50*dayMs+hourMs/2); len(again) > len(have)+1 || len(again) < len(have) {
		t.Errorf("after a pause of 50 days, %d snapshots became %d", len(have), len(again))
	}
	if jumped := play(s, have, 0, 3*hourMs); len(jumped) < len(have) {
		t.Errorf("a clock that was set back has deleted %d snapshots", len(have)-len(jumped))
	}
	if (Schedule{}).Due(clockAt(start), 0, false) || s.Due(clockAt(start), 0, true) {
		t.Error("without a schedule, or without space, a snapshot is taken")
	}
}

// The volume alternates between two owners, and one owner's clock is still in the previous week.
func TestClocksThatDifferKeepTheOldSnapshots(t *testing.T) {
	s, midnight := Schedule{Daily: 7, Weekly: 4}, Schedule{}.period(clockAt(0), start, weekMs)*weekMs+monday+8*weekMs
	before := play(s, nil, midnight-8*weekMs, midnight+1)
	have := slices.Clone(before)
	for range 10 {
		have = play(s, have, midnight-1000, midnight)
		have = play(s, have, midnight, midnight+1)
	}
	for _, x := range before {
		if !slices.Contains(have, x) {
			t.Errorf("the snapshot of %d days ago is gone", (midnight-x.TimeMs)/dayMs)
		}
	}
	if len(have) > len(before)+1 {
		t.Errorf("%d snapshots became %d", len(before), len(have))
	}
}

func TestWhichSnapshotsAreExpendable(t *testing.T) {
	var have []Snapshot
	for i := range 5 {
		have = append(have, Snapshot{Gen: uint32(i + 1), TimeMs: start + int64(i)*10*hourMs, Flags: Scheduled})
	}
	have[2].Flags = 0
	for _, c := range []struct {
		s        Schedule
		forOther bool
		want     []uint32
	}{
		{Schedule{Hourly: 1, Delete: true}, false, []uint32{1, 2, 4, 5}}, {Schedule{Hourly: 1}, false, nil},
		{Schedule{Hourly: 1, Delete: true}, true, []uint32{1, 2, 4}}, {Schedule{Hourly: 1, Wait: true}, true, nil},
	} {
		var gone []uint32
		for _, x := range c.s.Expendable(have, c.forOther) {
			gone = append(gone, x.Gen)
		}
		if !slices.Equal(gone, c.want) {
			t.Errorf("%+v: deleted %v, want %v", c.s, gone, c.want)
		}
	}
}

func TestAMonthlyScheduleKeepsTheFirstSnapshotOfEachMonth(t *testing.T) {
	for s, want := range map[Schedule]string{
		{Monthly: 3}:           "[01-01 02-01 03-01]",
		{Daily: 2, Monthly: 2}: "[02-01 03-01 03-04 03-05]",
	} {
		var have []Snapshot
		lastMs, first := int64(0), time.Date(2027, 11, 20, 0, 0, 0, 0, time.UTC)
		for day := range 107 { // through a leap day
			clock := clockAt(first.AddDate(0, 0, day).UnixMilli())
			if s.Due(clock, lastMs, false) {
				lastMs = clock.NowMs
				have = append(have, Snapshot{Gen: uint32(day + 1), TimeMs: lastMs, Flags: Scheduled})
			}
			if gen, ok := s.Surplus(clock, have); ok {
				have = slices.DeleteFunc(have, func(x Snapshot) bool { return x.Gen == gen })
			}
		}
		var days []string
		for _, x := range have {
			days = append(days, time.UnixMilli(x.TimeMs).UTC().Format("01-02"))
		}
		expect(t, "snapshots", fmt.Sprint(days), want)
	}
}

func TestAReenabledScheduleStartsImmediately(t *testing.T) {
	s, weekly := newStraight(t, hundred), Schedule{Weekly: 4}
	set := func(keep Schedule) (due bool) {
		s.ask(func(t uint64) { s.m.Snapshots.SetSchedule(t, keep) })
		return keep.Due(clockAt(start+1), s.ask(s.m.Snapshots.List).TakenMs, false)
	}
	set(weekly)
	s.ask(func(t uint64) {
		s.m.Snapshots.Create(t, Snapshot{Name: "auto", ID: [16]byte{1}, TimeMs: start, Flags: Scheduled})
	})
	if set(Schedule{Weekly: 5}) {
		t.Error("a change of the schedule takes a snapshot")
	}
	if set(Schedule{}); !set(weekly) {
		t.Error("the first snapshot waits for next week")
	}
}

func clockAt(nowMs int64) clustertime.Clock { return clustertime.Clock{NowMs: nowMs} }

func TestDaysBeginInTheSchedulesZone(t *testing.T) {
	const midnight = start - start%dayMs // in UTC; daylight saving time ends an hour later
	clock := clustertime.Clock{Zones: func(_ string, ms int64) int64 {
		if ms < midnight+hourMs {
			return 2 * hourMs
		}
		return hourMs
	}}
	hours := func(s Schedule, from, to int64) (due []int64) {
		last := midnight + from*hourMs
		for now := last; now <= midnight+to*hourMs; now += hourMs / 4 {
			if s.Due(clock.At(now), last, false) {
				due, last = append(due, (now-midnight)/hourMs), now
			}
		}
		return due
	}
	if got := hours(Schedule{Daily: 7, Timezone: "z"}, -12, 48); !slices.Equal(got, []int64{-2, 23, 47}) {
		t.Errorf("daily snapshots at the hours %v", got)
	}
	if got := hours(Schedule{Hourly: 7, Timezone: "z"}, -1, 2); !slices.Equal(got, []int64{0, 1, 2}) {
		t.Errorf("hourly snapshots at the hours %v", got)
	}
}

func TestTheShortestPeriodDecidesWhenASnapshotIsDue(t *testing.T) {
	const week = start - start%weekMs + monday
	for name, c := range map[string]struct {
		s       Schedule
		afterMs int64
	}{
		"hourly": {Schedule{Hourly: 1}, hourMs},
		"daily":  {Schedule{Daily: 1, Weekly: 1}, dayMs},
		"weekly": {Schedule{Weekly: 1}, weekMs},
	} {
		expect(t, name+", a moment before", c.s.Due(clockAt(week+c.afterMs-1), week, false), false)
		expect(t, name, c.s.Due(clockAt(week+c.afterMs), week, false), true)
	}
}

func TestRetentionSparesWhatItDoesNotOwn(t *testing.T) {
	for name, c := range map[string]struct {
		flags            uint32 // of the oldest snapshot
		scheduled, point uint32
	}{
		"both kinds":    {Scheduled | Received, 1, 1},
		"a manual one":  {0, 2, 2},
		"a pinned one":  {Scheduled | Received | Pinned, 2, 2},
		"only received": {Received, 2, 1},
	} {
		var have []Snapshot
		for i := range int64(3) {
			have = append(have, Snapshot{Gen: uint32(i + 1), Flags: Scheduled | Received, TimeMs: start + i*hourMs,
				ArrivedS: uint32((start + i*hourMs) / 1000)})
		}
		have[0].Flags = c.flags
		gen, _ := Schedule{Hourly: 1}.Surplus(clockAt(start), have)
		expect(t, name+": the surplus snapshot", gen, c.scheduled)
		gen, _ = Schedule{Hourly: 1}.SurplusPoint(clockAt(start), have)
		expect(t, name+": the surplus point", gen, c.point)
	}
}

func TestAScheduleKeepsTheFirstSnapshotOfEachPeriod(t *testing.T) {
	const midnight = start - start%dayMs
	var have []Snapshot
	for i := range int64(3) {
		have = append(have, Snapshot{Gen: uint32(i + 1), Flags: Scheduled, TimeMs: midnight + i*hourMs})
	}
	gen, _ := Schedule{Daily: 1}.Surplus(clockAt(midnight+2*hourMs), have)
	expect(t, "the surplus snapshot", gen, 2)
	have[0].Flags |= Pinned
	expect(t, "expendable ones beside a pinned one", len(Schedule{Delete: true}.Expendable(have, false)), 2)
}
