package owner

import (
	"math"
	"testing"

	"clade/raid"
)

const hour = 3600 * second

// scrubberOf returns the scrubber of a volume with four regions, before its owner is active.
func scrubberOf(previous raid.ScrubStatus, passNs int64) *scrubber {
	_, _, at := threeDisks(4)
	return &scrubber{ScrubStatus: previous, geo: at.geo, scheduler: &Scheduler{}, passNs: passNs}
}

func TestWhereANewOwnerContinuesToScrub(t *testing.T) {
	for name, c := range map[string]struct {
		previous raid.ScrubStatus
		next     uint64
		repeats  bool
	}{
		"no previous owner":       {raid.ScrubStatus{}, 3, false},
		"where that has stopped":  {raid.ScrubStatus{Next: 1, Total: 4}, 1, false},
		"beyond the volume's end": {raid.ScrubStatus{Next: 4, Total: 4}, 3, false},
		"it has skipped regions":  {raid.ScrubStatus{Next: 1, Total: 4, Skipped: 1}, 1, true},
	} {
		s := scrubberOf(c.previous, 0)
		s.start(second, 7)
		expect(t, name, s.Next, c.next)
		expect(t, name+", due soon", s.due(60*second), false)
		expect(t, name+", due later", s.due(hour), c.repeats)
	}
}

func TestHowLateAScrubIs(t *testing.T) {
	for name, c := range map[string]struct {
		passNs, nowNs     int64
		active, requested bool
		hours             uint32
	}{
		"overdue":          {16 * hour, 7 * hour, true, false, 3},
		"not yet due":      {16 * hour, hour, true, false, 0},
		"a requested pass": {16 * hour, 7 * hour, true, true, 0},
		"a takeover":       {16 * hour, 7 * hour, false, false, 0},
		"switched off":     {0, 7 * hour, true, false, 0},
	} {
		s := scrubberOf(raid.ScrubStatus{}, c.passNs)
		if c.active {
			s.start(1, 0)
		}
		if c.requested {
			s.request()
		}
		expect(t, name, s.status(c.nowNs+1).LateHours, c.hours)
	}
}

func TestSuspectRegionsAreListedOnceAndUpToALimit(t *testing.T) {
	s := scrubberOf(raid.ScrubStatus{}, 0)
	s.suspect(raid.RegionKey{})
	s.suspect(raid.RegionKey{})
	expect(t, "the same region twice", len(s.suspects), 1)
	for region := range uint32(2 * suspectsMax) {
		s.suspect(raid.RegionKey{Region: region})
	}
	expect(t, "many regions", len(s.suspects), suspectsMax)
}

// scrubRounds lets a scrubber read what is due, with the same outcome each time. All regions but
// the first are unwritten. It returns the number of reads.
func (s *scrubber) scrubRounds(nowNs int64, heard bool, wrong uint64) (reads int) {
	for i := 0; i < 20 && s.due(nowNs); i++ {
		switch do := s.choose(nowNs); {
		case do.ask:
			s.table = regionTable{changed: []raid.Seq{1, 0, 0, 0}, asked: map[uint64]raid.DiskID{}}
		case do.read != nil:
			reads++
			s.count(raid.ScrubStatus{Bad: wrong})
			s.end(nowNs, heard, wrong)
		}
	}
	return reads
}

func TestADamagedRegionIsReadAgainLessAndLessOften(t *testing.T) {
	s := scrubberOf(raid.ScrubStatus{Total: 4}, 0)
	s.request()
	nowNs := second
	for _, pauseNs := range []int64{5 * second, 10 * second, 20 * second, 40 * second} {
		expect(t, "reads of a round", s.scrubRounds(nowNs, true, 1), scrubTries)
		nowNs += pauseNs
		expect(t, "reads during the pause", s.scrubRounds(nowNs-1, true, 1), 0)
		expect(t, "finished passes", s.Asked, 0)
	}
	s.scrubRounds(nowNs, true, 1)
	expect(t, "the result", s.ScrubStatus, raid.ScrubStatus{Total: 4, Asked: 1, Bad: 1, Kept: 1})
}

func TestAScrubSkipsARegionOnlyAfterALongOutage(t *testing.T) {
	s := scrubberOf(raid.ScrubStatus{Total: 4, Lost: 2}, 0)
	s.request()
	expect(t, "immediate attempts", s.scrubRounds(second, false, 0), scrubTries)
	expect(t, "the timeout of this region", s.timeoutNs(raid.RegionKey{}, nil), scrubTimeoutMaxNs)
	expect(t, "the timeout of another", s.timeoutNs(raid.RegionKey{Region: 1}, nil), copyTimeoutNs)
	s.scrubRounds(35*second, false, 0)
	expect(t, "skipped after 34 s", s.Skipped, 0)
	s.scrubRounds(36*second, false, 0)
	s.scrubRounds(37*second, false, 0)
	expect(t, "the result", s.ScrubStatus, raid.ScrubStatus{Total: 4, Asked: 1, Skipped: 1, Lost: 2})
	s.scrubRounds(hour, true, 0)
	expect(t, "after the repetition", s.ScrubStatus, raid.ScrubStatus{Total: 4, Asked: 2})
	expect(t, "the next repetition", s.idleUntilNs(), math.MaxInt64)
}

func TestAnUnansweredSuspectDoesNotCountAsSkipped(t *testing.T) {
	s := scrubberOf(raid.ScrubStatus{Total: 4}, 0)
	s.suspect(raid.RegionKey{})
	s.scrubRounds(second, false, 0)
	s.scrubRounds(40*second, false, 0)
	expect(t, "status", s.ScrubStatus, raid.ScrubStatus{Total: 4})
	expect(t, "suspects", len(s.suspects), 0)
}

func TestADamagedSuspectThatIsNoLongerAnsweredCountsAsSkipped(t *testing.T) {
	s := scrubberOf(raid.ScrubStatus{Total: 4}, 0)
	s.suspect(raid.RegionKey{})
	s.scrubRounds(second, true, 1)
	s.scrubRounds(10*second, false, 0)
	s.scrubRounds(50*second, false, 0)
	expect(t, "skipped", s.Skipped, 1)
}

func TestDamageCountsAsKeptIfTooManyRegionsAwaitARetry(t *testing.T) {
	s := scrubberOf(raid.ScrubStatus{Total: 4}, 0)
	s.request()
	for region := range uint32(suspectsMax) {
		s.keep(&regionScrub{key: raid.RegionKey{Region: 1 + region}, dueNs: hour})
	}
	s.scrubRounds(second, true, 1)
	expect(t, "kept", s.Kept, 1)
}

func TestARepeatedWriteToALostRowCausesNoFurtherScrub(t *testing.T) {
	s := scrubberOf(raid.ScrubStatus{Total: 4}, 0)
	for _, want := range []int{1, 0} {
		s.doubt(raid.RowKey{}, second)
		expect(t, "reads", s.scrubRounds(second, true, 0), want)
	}
}
