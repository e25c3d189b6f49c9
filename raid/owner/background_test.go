package owner

import (
	"testing"

	"clade/raid"
)

// hostLoad runs requests for some seconds, each after a pause, and reports whether the node then
// throttles copying for them.
func hostLoad(latencyNs, pauseNs int64, together int) bool {
	var p Scheduler
	var a hostActivity
	for now := second; now < 10*second; now += latencyNs + pauseNs {
		for range together {
			a.admitted(now, &p)
		}
		p.advance(now + latencyNs)
		a.served(now, &p)
	}
	return p.hostUntilNs > p.nowNs
}

func TestOnlyActiveHostsThrottleCopying(t *testing.T) {
	for _, c := range []struct {
		name               string
		latencyNs, pauseNs int64
		together           int
		throttles          bool
	}{
		{"an idle host connect", ms, 500 * ms, 1, false},
		{"three of them", ms, 500 * ms, 3, false},
		{"10 requests a second", ms, 100 * ms, 1, true},
		{"a busy host that waits long for each request", 500 * ms, 0, 1, true},
	} {
		if got := hostLoad(c.latencyNs, c.pauseNs, c.together); got != c.throttles {
			t.Errorf("%s: throttled %t", c.name, got)
		}
	}
}

// Both still yield to host I/O.
func TestTransfersAndRebuildsDoNotHoldEachOtherBack(t *testing.T) {
	var p Scheduler
	now := second
	transfers := func() (ends []func(int64)) {
		for len(ends) < 100 {
			end, ok := p.BeginTransfer(now, raid.BlocksPerRegion)
			if !ok {
				break
			}
			ends = append(ends, end)
		}
		return ends
	}
	p.admitted(now)
	if !p.may(now, urgencyNoParity, jobResync, 9, nil) {
		t.Fatal("the rebuild may not begin")
	}
	first := p.begin(urgencyNoParity, raid.BlocksPerRegion)
	ends := transfers()
	if len(ends) != goalsOf("").windowFirst || !p.may(now, urgencyNoParity, jobResync, 8, nil) {
		t.Fatalf("%d transfers have begun beside a rebuild, or that has to wait", len(ends))
	}
	now += 50 * ms // the burst is over
	p.end(now, first, true)
	for _, end := range ends {
		end(now)
	}
	if n := len(transfers()); n > 0 {
		t.Errorf("%d transfers begin during the rest", n)
	}
	if now += 2 * second; len(transfers()) < 100 {
		t.Error("transfers are throttled without hosts")
	}
}

func TestBackgroundRequestsAreNotHosts(t *testing.T) {
	for _, background := range []bool{false, true} {
		p := newParts(raid.Layout{K: 1, UnitBytes: 65536})
		for range 2 * hostStreak {
			p.queue.admit(p.now, &raid.IO{Bytes: raid.BlockBytes, Background: background}, true)
		}
		if throttles := p.queue.scheduler.hostUntilNs > p.now; throttles == background {
			t.Errorf("background %t: copying is throttled: %t", background, throttles)
		}
	}
}
