package membership

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"clade/raid/clustertime"
)

const (
	minuteMs = 60_000
	hourMs   = 60 * minuteMs
	dayMs    = 24 * hourMs
	weekMs   = 7 * dayMs
)

// apart compares in both directions, so that a clock that was set back stops nothing.
func apart(aMs, bMs, byMs int64) bool { return max(aMs-bMs, bMs-aMs) >= byMs }

// period returns the beginning and the length of the schedule's shortest period at a time, in UTC.
func (k BackupKeep) period(ms int64) (startMs, lengthMs int64) {
	switch {
	case k.Hourly > 0:
		return ms - ms%hourMs, hourMs
	case k.Daily > 0:
		return ms - ms%dayMs, dayMs
	case k.Weekly > 0:
		return ms - (ms+3*dayMs)%weekMs, weekMs // 1970 began three days after a Monday
	}
	return ms - ms%dayMs - clustertime.DaysIntoMonth(ms/dayMs)*dayMs, 31 * dayMs
}

// Outlasts reports whether that many days can pass between two scheduled backups.
func (k BackupKeep) Outlasts(days uint16) bool {
	_, lengthMs := k.period(0)
	return lengthMs >= int64(days)*dayMs
}

// inFuture tolerates the usual differences between the nodes' clocks.
func inFuture(ms, nowMs int64) bool { return ms-nowMs > hourMs }

// TimeOfDay is HH:MM in a schedule's time zone. It may be empty, which means midnight.
type TimeOfDay string

// ms returns the time since midnight, or -1 if the text is invalid.
func (t TimeOfDay) ms() int64 {
	hours, minutes, _ := strings.Cut(cmp.Or(string(t), "00:00"), ":")
	h, badHours := strconv.ParseUint(hours, 10, 8)
	m, badMinutes := strconv.ParseUint(minutes, 10, 8)
	if badHours != nil || badMinutes != nil || len(hours) > 2 || len(minutes) != 2 || h > 23 || m > 59 {
		return -1
	}
	return int64(h)*hourMs + int64(m)*minuteMs
}

// Due returns the run that the series needs most, or "". A run may be in progress already.
func (x *Series) Due(clock clustertime.Clock) RunKind { return cmp.Or(x.dueRuns(clock)...) }

// dueRuns returns the runs that the series needs now, the most urgent first.
func (x *Series) dueRuns(clock clustertime.Clock) (due []RunKind) {
	switch {
	case x.Reclaim:
		return []RunKind{RunReclaim}
	case x.Request.Open():
		return []RunKind{x.requestedRun()}
	case x.verifyDue(clock.NowMs): // first, because old backups matter most while no new ones can be taken
		due = append(due, RunVerify)
	}
	if x.backupDue(clock) {
		due = append(due, RunScheduled)
	}
	if x.Verification.Left > 0 && x.Verification.Error == "" {
		due = append(due, RunVerify)
	}
	return due
}

// backupDue compares readings of the local clock. So a start time that daylight saving skips is due
// right after the gap, and one that it repeats is due only once.
func (x *Series) backupDue(clock clustertime.Clock) bool {
	nowMs := clock.NowMs
	if x.Failures > 0 && !apart(nowMs, x.AttemptMs, x.retryMs()) {
		return false
	}
	offsetMs := x.Start.ms()
	_, lengthMs := x.Keep.period(0)
	startMs, _ := x.Keep.period(clock.Local(x.Timezone, nowMs, lengthMs) - offsetMs)
	lastMs := clock.Local(x.Timezone, x.ScheduledMs, lengthMs)
	scheduled := !x.Keep.Off() && (lastMs < startMs+offsetMs || inFuture(x.ScheduledMs, nowMs))
	rested := x.ScheduledMs == 0 || apart(nowMs, x.AttemptMs, minuteMs)
	return x.Damage.Newest || (scheduled && rested)
}

// retryMs is the pause after a failure. Only a host can replace a lost block, and each attempt
// reads all changes up to that block, so those attempts become rare.
func (x *BackupAttempts) retryMs() int64 {
	doubling := int64(5000) << min(x.Failures, 16)
	if x.NoCompact {
		return min(doubling, 6*hourMs)
	}
	return min(doubling, 20*minuteMs)
}

// Overdue reports whether a scheduled backup is late by half its period, but by at least an hour
// and at most a day. Nodes judge that themselves, so they notice that no agent runs (B14).
func (x *Series) Overdue(nowMs int64) bool {
	_, lengthMs := x.Keep.period(nowMs)
	limitMs := lengthMs + min(max(lengthMs/2, hourMs), dayMs)
	lastMs := cmp.Or(x.Last.TimeMs, x.SinceMs)
	return !x.Keep.Off() && (nowMs-lastMs > limitMs || inFuture(lastMs, nowMs))
}

// DueSeries returns the series of a repository that need a run, including those that are
// claimed. Requests come first, then the series that have waited longest (B19).
func (s *State) DueSeries(repository string, clock clustertime.Clock) (due []*Series) {
	if s.Backups().Writable(repository) != nil {
		return nil
	}
	for _, x := range s.Backups().AllSeries() {
		if x.Repository == repository && x.Due(clock) != "" {
			due = append(due, x)
		}
	}
	rank := func(x *Series) int64 {
		if x.Request.Open() {
			return -1
		}
		return max(x.AttemptMs, x.VerifiedMs)
	}
	slices.SortStableFunc(due, func(x, y *Series) int { return cmp.Compare(rank(x), rank(y)) })
	return due
}
