package owner

import (
	"fmt"
	"testing"

	"clade/raid"
)

// Hosts take 1 ms without copies, and lose no throughput. Their goal is 1.2 times that latency.
func TestHowACycleChangesTheWindowAndTheDuty(t *testing.T) {
	for _, c := range []struct {
		name, want     string
		window         int
		slow           bool
		quiet, copying int // requests
		copyingUs      int64
	}{
		{"short queues", "6 at 0.90", 4, false, 4, 4, 1000},
		{"close to the goal", "4 at 0.97", 4, false, 4, 4, 1180},
		{"beyond the goal", "3 at 0.97", 4, false, 4, 4, 2000},
		{"even with one region", "1 at 0.40", 1, false, 4, 4, 2000},
		{"no longer", "1 at 0.97", 1, true, 4, 4, 1000},
		{"too few requests without copies", "4 at 0.97", 4, false, 3, 4, 2000},
		{"too few with copies", "4 at 0.97", 4, false, 4, 3, 2000},
	} {
		th := throttle{duty: dutyMax, window: c.window, slow: c.slow}
		for range c.quiet {
			th.observe(ms, false, false)
		}
		for range c.copying { // they have waited for copies that have just ended
			th.observe(c.copyingUs*1000, false, true)
		}
		th.adjust(goalsOf(raid.PriorityHosts), c.window)
		expect(t, c.name, fmt.Sprintf("%d at %.2f", th.window, th.duty), c.want)
	}
}

func TestALossIsMeasuredOnlyIfBothConditionsHaveLasted(t *testing.T) {
	for name, th := range map[string]throttle{
		"no burst": {quiet: hostStats{ns: 1, requests: 9}},
		"no rest":  {quiet: hostStats{requests: 9}, copying: hostStats{ns: 1}},
	} {
		expect(t, name, th.loss(), 0)
	}
}

func TestOnlyTheExecutedRequestsOfHostsAreMeasured(t *testing.T) {
	for name, c := range map[string]struct {
		background bool
		kind       raid.DoneKind
		requests   float64
	}{
		"a read":               {false, raid.DoneRead, 1},
		"a write":              {false, raid.DoneWrite, 1},
		"a dropped request":    {false, raid.DoneDropped, 0},
		"a background request": {true, raid.DoneRead, 0},
	} {
		p := newParts(raid.Layout{K: 1, UnitBytes: raid.BlockBytes})
		s := p.queue.scheduler
		s.admitted(p.now)
		s.throttledWindow()
		r := p.queue.admit(p.now, &raid.IO{Bytes: raid.BlockBytes, Background: c.background}, true)
		p.queue.finish(r, c.kind, nil)
		expect(t, name, s.throttle.quiet.requests, c.requests)
	}
}

func TestWhenTheThrottleDiscardsItsMeasurements(t *testing.T) {
	for name, c := range map[string]struct{ hosts, work, kept bool }{
		"hosts and work": {true, true, true}, "no hosts": {false, true, false}, "no work": {true, false, false},
	} {
		var p Scheduler
		p.admitted(second)
		p.throttledWindow()
		p.throttle.window = 9
		for nowNs := second; nowNs < 3*second; nowNs += 50 * ms {
			if c.hosts {
				p.admitted(nowNs)
			}
			if c.work {
				p.may(nowNs, urgencyRoutine, jobMigrate, 1, nil)
			}
		}
		expect(t, name, p.volumeWindow(1) == 9, c.kept)
	}
}

func TestAMigrationOfAVolumeWithoutParityIsNoEmergency(t *testing.T) {
	v, _, at := threeDisks(1)
	at.geo.Layout.K, at.geo.Layout.M = 3, 0
	expect(t, "urgency", at.rebuildUrgency(v), urgencyRebuild)
}
