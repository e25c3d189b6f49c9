package health

import (
	"testing"

	"clade/raid"
)

var (
	fastPeers = raid.DiskSpeed{WriteNs: ms / 2, ServiceNs: ms / 10}
	small     = Work{Requests: 1, Bytes: 8 << 10}
)

// rig is a disk that writes constantly.
type rig struct {
	Judge
	meter   Meter
	clockNs int64
	hard    bool
}

// run makes equal writes for at least totalNs, and returns the worst verdict.
func (r *rig) run(totalNs, writeNs int64, w Work, peers raid.DiskSpeed) (worst raid.DiskVerdict) {
	for endNs := r.clockNs + totalNs; r.clockNs < endNs; {
		r.meter.Begin(r.clockNs, w, r.hard)
		for range writeNs / ms {
			r.clockNs += ms
			if r.clockNs%(50*ms) == 0 {
				r.Step(r.clockNs, r.meter.Take(r.clockNs), peers)
				worst = max(worst, r.Verdict)
			}
		}
		r.meter.End(r.clockNs)
	}
	return worst
}

func TestVerdicts(t *testing.T) {
	large, capped := Work{Requests: 1, Bytes: 8 << 20}, raid.DiskSpeed{WriteNs: 10 * ms, ServiceNs: 10 * ms}
	saturated := raid.DiskSpeed{WriteNs: 20 * ms, ServiceNs: 10 * ms}
	stalled := raid.DiskSpeed{WriteNs: 300 * ms, ServiceNs: serviceMaxNs}
	for name, c := range map[string]struct {
		firstMs, thenMs int64
		work            Work
		peers           raid.DiskSpeed
		hard            bool
		want            raid.DiskVerdict
	}{
		"has become slow":       {1, 30, small, fastPeers, false, raid.DiskSlow},
		"was always slow":       {70, 70, small, fastPeers, false, raid.DiskSlow},
		"another kind of disk":  {8, 40, small, fastPeers, false, raid.DiskWorking},
		"no peers":              {1, 90, small, raid.DiskSpeed{}, false, raid.DiskWorking},
		"at 80 IOPS":            {1, 400, Work{Requests: 32}, fastPeers, false, raid.DiskWorking},
		"at 10 MB/s":            {1, 830, large, fastPeers, false, raid.DiskWorking},
		"busier than its peers": {1, 7000, large, capped, false, raid.DiskWorking},
		"a third of their rate": {1, 120, Work{Requests: 4}, saturated, false, raid.DiskWorking},
		"a fifth of their rate": {1, 200, Work{Requests: 4}, saturated, false, raid.DiskSlow},
		"all stall":             {1, 900, small, stalled, false, raid.DiskWorking},
		"all are slow":          {1, 5000, small, raid.DiskSpeed{WriteNs: 2 * second}, false, raid.DiskWorking},
		"hangs":                 {1, 1100, small, fastPeers, false, raid.DiskHung},
		"hangs after slowness":  {600, 2000, large, fastPeers, false, raid.DiskHung},
		"a hard disk pauses":    {8, 3500, small, capped, true, raid.DiskWorking},
		"a hard disk hangs":     {8, 4100, small, capped, true, raid.DiskHung},
	} {
		r := rig{hard: c.hard}
		r.run(second, c.firstMs*ms, c.work, c.peers)
		got := r.run(3*second, c.thenMs*ms, c.work, c.peers)
		if got != c.want || (r.GraceNs >= c.thenMs*ms) != (got == raid.DiskWorking && !c.hard) {
			t.Errorf("%s: verdict %d, want %d; grace %d ms", name, got, c.want, r.GraceNs/ms)
		}
	}
}

func TestAHardDiskMayBeSlowerThanAnSSD(t *testing.T) {
	peers := raid.DiskSpeed{WriteNs: 8 * ms, ServiceNs: 8 * ms}
	for writeMs, want := range map[int64]raid.DiskVerdict{75: raid.DiskWorking, 85: raid.DiskSlow} {
		r := rig{hard: true}
		if got := r.run(6*second, writeMs*ms, small, peers); got != want {
			t.Errorf("%d ms for a write: verdict %d, want %d", writeMs, got, want)
		}
	}
}

func TestAFastJournalDoesNotExcuseASlowQueue(t *testing.T) {
	for requests, want := range map[int64]raid.DiskVerdict{80: raid.DiskWorking, 70: raid.DiskSlow} {
		var j Judge
		s := Sample{Ended: Writes{Work: small, Count: 1, Ns: ms}}
		s.Backlog[0] = Writes{Work: Work{Requests: requests}, Count: 1, Ns: second}
		for ns := int64(0); ns < 1100*ms; ns += 50 * ms {
			j.Step(ns, s, fastPeers)
		}
		if j.Verdict != want {
			t.Errorf("%d requests a second: verdict %d, want %d", requests, j.Verdict, want)
		}
	}
}

func TestOnlyTheExclusionOfAPersistentlySlowDiskGrows(t *testing.T) {
	var r rig
	for i, c := range []struct{ slow, excluded int64 }{{32, 60}, {3, 0}, {3, 0}, {3, 0}, {32, 120}} {
		r.run(c.slow*second, 60*ms, small, fastPeers)
		if r.run(probationNs, ms, small, fastPeers); !r.Probation || r.Stalls() != i+1 {
			t.Errorf("%+v: before the probation's end: %+v, %d stalls", c, r.DiskHealth, r.Stalls())
		}
		if r.run(2*second, ms, small, fastPeers); r.Probation || r.Persistent != (c.excluded > 0) {
			t.Errorf("%+v: after the probation: %+v", c, r.DiskHealth)
		}
		if c.excluded == 0 {
			continue
		}
		if probes := r.repeat((c.excluded-7)*second, Sample{}); !r.Persistent || probes == 0 {
			t.Errorf("%+v: before the exclusion's end: %+v, %d probes", c, r.DiskHealth, probes)
		}
		if r.run(2*second, ms, small, fastPeers); r.Suspect() {
			t.Errorf("%+v: after the exclusion: %+v", c, r.DiskHealth)
		}
	}
}

func TestStallsAreCountedForADay(t *testing.T) {
	var l stallLog
	for hour := range int64(30) {
		l.add(hour * 3600 * second)
	}
	if got := l.count(29 * 3600 * second); got != 24 || l.count(29*3600*second+StallsNs) != 0 {
		t.Errorf("%d stalls", got)
	}
	for range 2 * stallsMax {
		l.add(30 * 3600 * second)
	}
	if len(l) != stallsMax {
		t.Errorf("%d stalls are kept", len(l))
	}
}

func TestSaturatedPeersDoNotEndAProbation(t *testing.T) {
	var r rig
	r.run(3*second, 100*ms, small, fastPeers)
	r.run(8*second, 100*ms, small, raid.DiskSpeed{WriteNs: 200 * ms, ServiceNs: 3 * ms})
	if r.Verdict != raid.DiskSlow {
		t.Errorf("beside saturated peers: %+v", r.DiskHealth)
	}
	r.run(8*second, 200*ms, small, raid.DiskSpeed{WriteNs: 200 * ms, ServiceNs: serviceMaxNs})
	if r.Probation {
		t.Errorf("beside equally slow peers: %+v", r.DiskHealth)
	}
}

func TestOneSmallWriteHardlyChangesTheServiceTime(t *testing.T) {
	var r rig
	r.run(second, 50*ms, Work{Requests: 50}, fastPeers)
	r.run(50*ms, 50*ms, small, fastPeers)
	r.Step(r.clockNs, r.meter.Take(r.clockNs), fastPeers)
	if r.ServiceNs <= ms || r.ServiceNs > 2*ms {
		t.Errorf("%d µs", r.ServiceNs/1000)
	}
}

func TestABlockedDiskHangsButAPausedProcessDoesNot(t *testing.T) {
	var blocked, paused Judge
	probes := 0
	for ns := 9 * second; ns < 11*second; ns += 50 * ms {
		if blocked.Step(ns, Sample{Blocked: true}, fastPeers) {
			probes++
		}
	}
	for ns := 9 * second; ns < 9500*ms; ns += 50 * ms {
		paused.Step(ns, Sample{InFlight: Writes{Count: 1, Ns: ns}}, fastPeers)
	}
	if blocked.Verdict != raid.DiskHung || probes != 4 || paused.Probation {
		t.Errorf("blocked: %+v, %d probes; paused: %+v", blocked.DiskHealth, probes, paused.DiskHealth)
	}
}

func TestTheReferenceIgnoresOneFailingPeer(t *testing.T) {
	busy := raid.DiskSpeed{WriteNs: 90 * ms, ServiceNs: 5 * ms}
	peers := []raid.DiskSpeed{{WriteNs: second, ServiceNs: second}, busy, fastPeers, fastPeers}
	if got := Reference(peers); got != busy {
		t.Errorf("%+v", got)
	}
}

// repeat shows the judge the same sample for totalNs, and returns how many probes it asks for.
func (r *rig) repeat(totalNs int64, s Sample) (probes int) {
	for range totalNs / (50 * ms) {
		r.clockNs += 50 * ms
		if r.Step(r.clockNs, s, fastPeers) {
			probes++
		}
	}
	return probes
}

func TestWhatADiskReportsAfterAWhile(t *testing.T) {
	quick, long := Writes{Work: small, Count: 1, Ns: ms}, Writes{Work: small, Count: 1, Ns: 900 * ms}
	for name, c := range map[string]struct {
		sample           Sample
		want             raid.DiskVerdict
		hasSpeed, probes bool
	}{
		"idle":                 {Sample{}, raid.DiskWorking, false, false},
		"blocked":              {Sample{Blocked: true}, raid.DiskHung, true, true},
		"blocked, but writing": {Sample{Blocked: true, Ended: quick}, raid.DiskWorking, true, false},
		"late writes":          {Sample{InFlight: long}, raid.DiskSlow, true, false},
		"a slow backlog":       {Sample{Backlog: [2]Writes{1: long}}, raid.DiskSlow, false, true},
	} {
		var r rig
		probes := r.repeat(speedLifeNs+second, c.sample)
		if r.Verdict != c.want || (r.WriteNs > 0) != c.hasSpeed || (probes > 0) != c.probes {
			t.Errorf("%s: %+v, %d probes", name, r.DiskHealth, probes)
		}
	}
}

func TestAProbationDoesNotEndForLackOfPeers(t *testing.T) {
	var r rig
	r.run(3*second, 100*ms, small, fastPeers)
	r.run(9*second, 100*ms, small, Reference(nil))
	if r.Verdict != raid.DiskSlow {
		t.Errorf("%+v", r.DiskHealth)
	}
}

func TestAnExclusionIsShortAgainAfterAnHour(t *testing.T) {
	var r rig
	for failure := range 2 {
		r.run(32*second, 60*ms, small, fastPeers)
		began := r.Persistent
		r.run(62*second, ms, small, fastPeers)
		if !began || r.Persistent {
			t.Errorf("failure %d: the exclusion began: %v, and lasts: %v", failure, began, r.Persistent)
		}
		r.clockNs += forgivenNs
	}
}
