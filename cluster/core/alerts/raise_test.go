package alerts

import (
	"fmt"
	"strings"
	"testing"

	"clade/cluster/core/report"
)

func TestABootingNodeGetsTimeToFindAQuorum(t *testing.T) {
	x := booting(t, Stamp{})
	x.loseQuorum()
	x.show(report.Problem{Key: report.QuorumKey, Urgent: true})
	x.o.Own = []report.Problem{{Key: "config"}}
	x.expect(bootNs, "begin config")
	x.expect(second, "begin quorum")
}

func TestWhatRestartsTheWaitForAnAlert(t *testing.T) {
	plain := report.Problem{Key: "volume-1"}
	grave := report.Problem{Key: "volume-1", Urgent: true}
	quiet := report.Problem{Key: "volume-1", Alerting: report.Alerting{Quiet: report.QuietChoice}}
	patient := report.Problem{Key: "volume-1", Alerting: report.Alerting{PatienceNs: hour}}
	for name, c := range map[string]struct {
		first, then report.Problem
		restarts    bool
	}{
		"it becomes urgent":             {plain, grave, true},
		"it is no longer a choice":      {quiet, plain, true},
		"it is no longer expected":      {patient, plain, true},
		"it outlasts its cause":         {report.Problem{Key: "volume-1", Cause: "disk-1"}, plain, true},
		"it is urgent, and outlasts it": {report.Problem{Key: "volume-1", Cause: "disk-1", Urgent: true}, grave, false},
	} {
		t.Run(name, func(t *testing.T) {
			x := serving(t)
			x.show(missingDisk, c.first)
			x.expect(settleNs / 2)
			x.show(c.then)
			x.expect(settleNs / 2)
			if c.restarts {
				x.expect(settleNs / 2)
			}
			x.expect(second, "begin volume-1")
		})
	}
}

func TestEffectsDoNotDelayTheirCauseAndChoicesNeverAlert(t *testing.T) {
	x := serving(t)
	x.show(missingDisk, report.Problem{Key: "node-2-drain", Alerting: report.Alerting{Quiet: report.QuietChoice}})
	for i := range 20 {
		x.s.Problems = append(x.s.Problems, report.Problem{Key: fmt.Sprint("volume-", i), Cause: missingDisk.Key})
	}
	x.expect(settleNs+second, "begin disk-1")
	x.expect(minute)
}

func TestAProblemThatBecomesUrgentRepeatsItsAlert(t *testing.T) {
	x := serving(t, knownOnlyTo(2, opened("disk-1", startMs)))
	x.show(missingDisk)
	x.expect(minute, "begin disk-1")
	x.s.Problems[0].Urgent = true
	if m := x.expect(minute, "worse disk-1")[0]; !m.Urgent || m.Origin != "" {
		t.Errorf("sent %+v", m)
	}
	x.show()
	x.expect(minute, "end disk-1")
}

func TestAnAlertDoesNotEndWhileItsCauseMayBeHidden(t *testing.T) {
	for name, hide := range map[string]func(*solo){
		"there is no quorum": (*solo).loseQuorum,
		"the site is off": func(x *solo) {
			x.show(report.Problem{Key: report.SiteOffKey, Alerting: report.Alerting{PatienceNs: hour}})
		},
		"a node is rebooting": func(x *solo) { x.s.Nodes[2].State, x.s.Nodes[2].Draining = "down", true },
	} {
		t.Run(name, func(t *testing.T) {
			x := serving(t)
			x.show(missingDisk)
			x.expect(minute, "begin disk-1")
			x.show()
			hide(x)
			x.expect(second)
			x.o.WallMs += dayMs // nor is there a reminder of what may be gone
			x.expect(minute)
			*x.s = *threeNodes()
			x.expect(minute, "end disk-1")
		})
	}
}

func TestANodeGetsTimeToSeeTheCauseOfAnAlert(t *testing.T) {
	x := serving(t)
	x.hear(opened("disk-1", startMs))
	x.expect(settleNs)
	x.loseQuorum()
	x.expect(minute)
	x.regainQuorum()
	x.expect(settleNs)
	x.expect(second, "end disk-1")
}

func TestAReminderUsesTodaysWords(t *testing.T) {
	x := serving(t)
	x.show(report.Problem{Key: "disk-1", What: "it is 90 % full"})
	x.expect(minute, "begin disk-1")
	x.s.Problems[0].What = "it is 95 % full"
	x.o.WallMs += dayMs
	if m := x.expect(minute, "reminder disk-1")[0]; m.What != "it is 95 % full" {
		t.Errorf("the reminder says %q", m.What)
	}
}

func TestTheLeaderEndsTheAlertsOfARemovedNode(t *testing.T) {
	x := serving(t, knownOnlyTo(3, opened("config", startMs)))
	x.s.Nodes = x.s.Nodes[:2]
	x.loseQuorum()
	x.expect(minute)
	x.s.Leader, x.s.LeaseValid = 2, true
	x.expect(2 * takeOverNs)
	x.regainQuorum()
	x.expect(minute, "end config")
}

func TestWithManyOpenAlertsOnlyUrgentOnesAreAdded(t *testing.T) {
	x := serving(t)
	for i := range maxAlerts / 2 {
		key := fmt.Sprint("volume-", i)
		x.hear(opened(key, startMs))
		x.s.Problems = append(x.s.Problems, report.Problem{Key: key})
	}
	x.s.Problems = append(x.s.Problems, missingDisk, report.Problem{Key: "disk-2", Urgent: true})
	x.expect(2*settleNs, "begin disk-2")
}

func TestWhichEarlierAlertsMakeAProblemARepeatedOne(t *testing.T) {
	for name, c := range map[string]struct {
		second *Alert
		want   bool
	}{
		"a recent one":         {ended("disk-1", startMs), true},
		"one of yesterday":     {ended("disk-1", startMs-dayMs), false},
		"a withdrawn one":      {withdrawn(ended("disk-1", startMs)), false},
		"one of a single node": {knownOnlyTo(2, ended("disk-1", startMs)), false},
	} {
		t.Run(name, func(t *testing.T) {
			x := serving(t, ended("disk-1", startMs-1), c.second)
			x.show(missingDisk)
			if m := x.expect(minute, "begin disk-1")[0]; strings.HasPrefix(m.What, "again and again") != c.want {
				t.Errorf("the alert says %q", m.What)
			}
		})
	}
}

func TestTheQuorumAlertOfANodeThatWasCutOffIsWithdrawn(t *testing.T) {
	for name, c := range map[string]struct {
		sent     int
		pausedNs int64
		want     bool
	}{
		"nobody has received it":       {0, 0, true},
		"the operator has received it": {1, 0, false},
		"this node's view is outdated": {0, settleNs, false},
	} {
		t.Run(name, func(t *testing.T) {
			x := serving(t)
			a := urgent(opened(report.QuorumKey, x.o.WallMs))
			a.Sent[Webhook] = c.sent
			x.o.NowNs += c.pausedNs
			x.hear(a)
			if got := x.Book().Alerts[0].Withdrawn; got != c.want {
				t.Errorf("it is withdrawn: %v", got)
			}
		})
	}
}

func TestAnObjectThatFlapsBetweenStagesStaysAtItsWorst(t *testing.T) {
	x := serving(t)
	slow, dead := missingDisk, missingDisk
	dead.Stage = 1
	for range 10 {
		x.show(slow)
		x.run(30 * second)
		x.show(dead)
		x.run(30 * second)
	}
	x.expect(0, "begin disk-1", "worse disk-1")
	x.show(slow)
	x.expect(2*minute, "improved disk-1")
}

func TestTheStagesOfAnObjectShareOneAlert(t *testing.T) {
	for _, keys := range [][]string{
		{"disk-1-worn", "disk-1-stalls", "disk-1-defects", "disk-1-rots", "disk-1-unmonitored", "disk-1-smart"},
		{"volume-1-room-soon", "volume-1-room-75"},
		{"node-2-loss-0", "node-2-san-0"},
		{"backup-waiting-volume-1-r", "backup-failing-volume-1-r"},
	} {
		x := serving(t)
		x.run(minute)
		for i, key := range keys {
			x.s.Notices = []report.Problem{{Key: key}}
			x.expect(minute, map[bool]string{true: "begin ", false: "worse "}[i == 0]+keys[0])
		}
		x.s.Notices = nil
		x.expect(minute, "end "+keys[0])
	}
}

func TestAnAlertAboutSeveralObjectsFollowsEach(t *testing.T) {
	x := serving(t)
	disks := []report.Problem{{Key: "disk-1", Kind: "disks are slow", Of: "1", What: "disk 1 is slow"},
		{Key: "disk-2", Kind: "disks are slow", Of: "2", What: "disk 2 is slow"}}
	x.show(disks...)
	x.expect(minute, "begin disk-1")
	x.show(disks[1])
	if m := x.expect(2*minute, "improved disk-1")[0]; m.Summary != disks[1].What {
		t.Errorf("the alert says %q", m.Summary)
	}
}

func TestAlertsOfSeveralNodesAboutOneOutageEndTogether(t *testing.T) {
	x := serving(t)
	for i := range int64(3) {
		x.hear(urgent(opened(report.QuorumKey, startMs-i)))
	}
	x.expect(3*settleNs, "end quorum", "end quorum", "end quorum")
}

func TestANodeThatLeadsLongAfterAnOutageReportsACrashPromptly(t *testing.T) {
	w := newWorld(t, 3, Webhook)
	for _, n := range w.nodes {
		n.crash()
	}
	w.run(minute)
	for _, n := range w.nodes {
		n.start()
	}
	w.expect(2*minute, "begin outage")
	w.nodes[0].crash()
	w.expect(2*settleNs, "begin node-1")
}

func TestACauseThatTakesOverEffectsSendsOneMessage(t *testing.T) {
	x := serving(t)
	stopped := report.Problem{Key: "volume-1", Urgent: true, Cause: missingDisk.Key, What: "v1 is not served"}
	x.show(missingDisk, stopped)
	x.expect(minute, "begin disk-1")
	stopped.Cause = report.QuorumKey
	x.show(missingDisk, stopped, report.Problem{Key: report.QuorumKey, Urgent: true})
	if m := x.expect(minute, "begin quorum")[0]; !strings.Contains(m.Summary, stopped.What) {
		t.Errorf("the alert says %q", m.Summary)
	}
}

func TestAProblemThatSwingsBetweenTwoStagesSendsOneAlert(t *testing.T) {
	w := newWorld(t, 1, Webhook)
	opening, failed := missingDisk, missingDisk
	opening.PatienceNs, failed.Stage = 10*minute, 9
	for range 30 {
		for _, p := range []report.Problem{opening, failed} {
			w.problems = []report.Problem{p}
			w.run(3 * second)
		}
	}
	w.expect(0, "begin disk-1")
}

func TestANodeThatMissesHeartbeatsLeavesDecisionsToItsLeader(t *testing.T) {
	x := serving(t)
	x.s.Leader, x.s.LeaseValid = 2, false
	x.s.Nodes[1].State, x.s.Nodes[2].State = "down", "down"
	x.show(report.Problem{Key: "node-1", What: "node n1 is booting"})
	x.expect(5 * minute)
}
