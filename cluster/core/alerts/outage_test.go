package alerts

import (
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/raid"
)

const downMs = 10 * minute / msNs

var (
	downForTenMinutes = Stamp{ServedMs: startMs - downMs}
	peerWasDownToo    = ServiceAges{ResumedNs: second, StoppedNs: 10 * minute}
)

func (x *solo) hearAges(from raid.NodeID, ages ServiceAges) {
	x.Receive(x.o.NowNs, &Exchange{From: from, Service: ages})
}

// resumeTogether takes the first step, after which both peers report the same outage.
func (x *solo) resumeTogether() {
	x.run(second)
	x.hearAges(2, peerWasDownToo)
	x.hearAges(3, peerWasDownToo)
}

func (x *solo) expectOutage(want bool) {
	x.t.Helper()
	x.run(minute)
	if got := slices.ContainsFunc(x.sent, func(m Message) bool { return m.Key == OutageKey }); got != want {
		x.t.Errorf("an outage is reported: %v", got)
	}
}

func TestAnOutageIsTheTimeInWhichNoNodeServed(t *testing.T) {
	for name, c := range map[string]struct {
		own  Stamp
		peer ServiceAges
		want bool
	}{
		"all were down":              {downForTenMinutes, peerWasDownToo, true},
		"this node has no stamp":     {Stamp{}, peerWasDownToo, true},
		"a peer has no stamp":        {downForTenMinutes, ServiceAges{ResumedNs: second}, true},
		"a peer has always served":   {downForTenMinutes, ServiceAges{ResumedNs: hour}, false},
		"a peer was down briefly":    {downForTenMinutes, ServiceAges{ResumedNs: second, StoppedNs: settleNs}, false},
		"this node was down briefly": {Stamp{ServedMs: startMs - 5000}, peerWasDownToo, false},
		"a peer has not resumed yet": {downForTenMinutes, ServiceAges{}, false},
	} {
		t.Run(name, func(t *testing.T) {
			x := booting(t, c.own)
			x.resumeTogether()
			x.hearAges(3, c.peer)
			x.expectOutage(c.want)
		})
	}
}

func TestNoOutageIsReportedOnIncompleteEvidence(t *testing.T) {
	for name, story := range map[string]func(*solo){
		"the peers were heard only before the resumption": func(x *solo) {
			x.hearAges(2, peerWasDownToo)
			x.hearAges(3, peerWasDownToo)
		},
		"the peers answer too late": func(x *solo) {
			x.run(compareNs)
			x.resumeTogether()
		},
		"a node of an earlier release may have served": func(x *solo) {
			x.s.Nodes[2].MaxFeature--
			x.resumeTogether()
		},
		"the quorum is lost again": func(x *solo) {
			x.resumeTogether()
			x.loseQuorum()
		},
		"a node that has served is found a moment later": func(x *solo) {
			x.s.Nodes[2].State = "down"
			x.resumeTogether()
			x.run(2 * second)
			x.s.Nodes[2].State = "up"
			x.hearAges(3, ServiceAges{ResumedNs: hour})
		},
	} {
		t.Run(name, func(t *testing.T) {
			x := booting(t, downForTenMinutes)
			story(x)
			x.expectOutage(false)
		})
	}
}

func TestAnOutageIsNotReportedIfAnotherAlertHasAnnouncedIt(t *testing.T) {
	const before, during = startMs - 2*downMs, startMs - downMs/2
	for name, c := range map[string]struct {
		stored *Alert
		want   bool
	}{
		"an open alert about the quorum": {urgent(opened(report.QuorumKey, before)), false},
		"one that has ended meanwhile":   {urgent(ended(report.QuorumKey, during)), false},
		"one that had ended before":      {urgent(ended(report.QuorumKey, before)), true},
		"one that was withdrawn":         {withdrawn(urgent(ended(report.QuorumKey, during))), true},
		"the site was switched off":      {opened(report.SiteOffKey, before), false},
		"an alert about a disk":          {opened("disk-1", before), true},
	} {
		t.Run(name, func(t *testing.T) {
			x := booting(t, downForTenMinutes, c.stored)
			x.resumeTogether()
			x.expectOutage(c.want)
		})
	}
}

func TestOtherAlertsWaitOnlyAMinuteAfterAnOutage(t *testing.T) {
	x := booting(t, downForTenMinutes)
	x.show(missingDisk)
	x.resumeTogether()
	x.expect(minute, "begin outage")
	x.expect(2*settleNs, "begin disk-1")
}

func TestEachOfSeveralOutagesIsReportedAndEnded(t *testing.T) {
	var earlier []*Alert
	for i := range int64(recurringTimes) {
		earlier = append(earlier, ended(OutageKey, startMs-(2+i)*downMs))
	}
	x := booting(t, downForTenMinutes, earlier...)
	x.o.Channels = []Channel{Command}
	x.run(settleNs)
	x.resumeTogether()
	if m := x.expect(settleNs/2, "begin outage")[0]; !strings.HasPrefix(m.What, "the whole cluster was down") {
		t.Errorf("the alert says %q", m.What)
	}
	x.expect(minute, "end outage")
}

func TestANodeWithoutAQuorumRemembersThatTheSiteIsOff(t *testing.T) {
	x := serving(t)
	x.loseQuorum()
	x.show(report.Problem{Key: report.SiteOffKey})
	x.run(second)
	if !x.Stamp().SiteOff {
		t.Error("the next process would report the planned stop as an outage")
	}
}
