// Package clustertime describes the cluster's wall clock to the code that deletes by time.
//
// A wall clock can be wrong, and can jump. Retention must then keep too much, never too little. So
// a Clock carries the recent jumps along with the time, and two rules follow from them:
//
//   - A lifetime does not include the time that the clock has skipped (Clock.Passed).
//   - A schedule keeps one more period for each jump, because a jump begins a period too soon, and
//     its snapshot would push out the oldest one (Clock.ExtraPeriods).
//
// A Watch finds the jumps. The package is pure: time zones enter as a function.
package clustertime

// Clock is a reading of the cluster's time. Clock{NowMs: t} is a steady clock that knows only UTC.
type Clock struct {
	NowMs int64 `json:"now_ms"` // Unix time; 0: not known yet
	// DoubtMs is how far NowMs is ahead if the clocks disagree, and neither side is a majority.
	DoubtMs int64  `json:"doubt_ms,omitempty"`
	Jumps   []Jump `json:"jumps,omitempty"` // oldest first; replaced, never changed
	Zones   Zones  `json:"-"`
}

// Zones returns how far a named time zone is ahead of UTC at a Unix time.
type Zones func(zone string, unixMs int64) (offsetMs int64)

// Jump is a step of the cluster's time, or several that were merged.
type Jump struct {
	AtMs      int64 `json:"at_ms"`                // when it happened, by the clock as it is set now
	SkippedMs int64 `json:"skipped_ms,omitempty"` // 0: the clock went back
	// Steps is 0 for a gap in which the node did not run. The node cannot tell whether that time
	// has passed, or whether the machine has started with a wrong clock.
	Steps int `json:"steps,omitempty"`
}

const hourMs = 3600_000

// At returns the same clock with another time.
func (c Clock) At(nowMs int64) Clock {
	c.NowMs = nowMs
	return c
}

// SteadyMs returns the time against which to judge a lifetime of lifeMs. It leaves out the jumps
// within that lifetime. Earlier jumps do not matter: whatever preceded them is old enough anyway.
func (c Clock) SteadyMs(lifeMs int64) int64 {
	nowMs := c.NowMs - c.DoubtMs
	for _, j := range c.Jumps {
		if c.NowMs-j.AtMs <= lifeMs {
			nowMs -= j.SkippedMs
		}
	}
	return nowMs
}

// Passed reports whether more than lifeMs have certainly passed since a Unix time.
func (c Clock) Passed(sinceMs, lifeMs int64) bool {
	return c.NowMs != 0 && c.SteadyMs(lifeMs)-sinceMs > lifeMs
}

// ExtraPeriods returns how many periods a schedule has to keep in addition to its count. All gaps
// together add only one, so that a site that is switched off every night keeps its usual number.
func (c Clock) ExtraPeriods(count int, lengthMs int64) int {
	if count == 0 {
		return 0
	}
	steps, doubtful := 0, 0
	if c.DoubtMs >= jumpMinMs {
		doubtful = 1
	}
	for _, j := range c.Jumps {
		if c.NowMs-j.AtMs > int64(count)*lengthMs {
			continue
		}
		steps += j.Steps
		if j.Steps == 0 && j.SkippedMs >= lengthMs {
			doubtful = 1
		}
	}
	return steps + doubtful
}

// Local shifts a Unix time so that periods of lengthMs begin at the same readings as in UTC. The
// empty zone is UTC. Hours follow only the zone's fraction of an hour, so the hour that is repeated
// at the end of daylight saving time is a period of its own.
func (c Clock) Local(zone string, unixMs, lengthMs int64) int64 {
	if zone == "" || c.Zones == nil {
		return unixMs
	}
	offsetMs := c.Zones(zone, unixMs)
	if lengthMs == hourMs {
		offsetMs %= hourMs
	}
	return unixMs + offsetMs
}

// ZoneBytesMax limits the name of a time zone. The longest in the IANA database has 32 bytes.
const ZoneBytesMax = 48
