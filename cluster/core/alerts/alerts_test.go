package alerts

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"clade/cluster/core/report"
	"clade/integration/need"
)

var missingDisk = report.Problem{Key: "disk-1", What: "disk 1 is missing"}

func TestAMonthOfOrdinaryOperationSendsNothing(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(need.Seed(t), 0))
	w := newWorld(t, 3, Webhook)
	for today := range 30 {
		endNs := w.nowNs + day
		switch n := w.nodes[random.IntN(3)]; today % 5 {
		case 0: // a rolling upgrade, with reboots
			for _, n := range w.nodes {
				w.reboot(n, random.Int64N(12*minute))
			}
		case 1: // a drain for most of the day
			n.draining = true
			w.run(20 * hour)
			n.draining = false
		case 2: // a crash, after which systemd restarts the node
			n.crash()
			w.run(second + random.Int64N(7*second))
			n.start()
		case 3: // several attempts to get a setting right
			for range 6 {
				w.reboot(n, 2*second)
			}
		case 4: // handoffs and elections
			for range 20 {
				w.problems = []report.Problem{{Key: "volume-1", Urgent: true}, {Key: report.QuorumKey, Urgent: true}}
				w.run(second)
				w.problems = nil
				w.run(minute)
			}
		}
		w.expect(endNs - w.nowNs)
	}
	w.nodes[2].crash() // the silence was not that of a broken machine
	w.expect(15*second, "begin node-3")
}

func TestAProblemIsToldOnceAndRepeatedDaily(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3, Webhook)
	w.problems = []report.Problem{missingDisk}
	w.expect(settleNs)
	w.expect(2*second, "begin disk-1")
	w.problems = nil
	w.expect(settleNs - second) // a brief gap does not end it
	w.problems = []report.Problem{missingDisk}
	for _, n := range w.nodes { // neither a new leader nor a new process tells it again
		w.reboot(n, minute)
	}
	w.expect(23 * hour)
	w.expect(2*hour, "reminder disk-1")
	w.problems = nil
	w.expect(2*hour, "end disk-1")
}

func TestOneCauseSendsOneAlert(t *testing.T) {
	w := newWorld(t, 3, Webhook)
	w.nodes[2].crash()
	w.expect(minute, "begin node-3")
	w.problems = []report.Problem{{Key: "volume-2", Cause: "node-3"}}
	w.expect(minute) // a later effect
	w.problems[0].Urgent = true
	w.expect(minute, "worse node-3")
	w.nodes[2].start()
	w.problems = []report.Problem{{Key: "volume-1"}} // it outlasts its cause
	w.expect(minute, "end node-3", "begin volume-1")
}

func TestManyProblemsAreSummedUp(t *testing.T) {
	w := newWorld(t, 1, Webhook)
	for i := range 500 {
		w.problems = append(w.problems, report.Problem{Key: fmt.Sprint("volume-", i), What: "it is broken"})
	}
	if w.run(minute); len(w.received) != burst {
		t.Errorf("%d messages", len(w.received))
	}
}

func TestAPlannedStopAlertsIfTheNodeStaysAway(t *testing.T) {
	w := newWorld(t, 3, Webhook)
	w.nodes[0].stop()
	w.expect(report.RebootNs - second)
	w.expect(5*second, "begin node-1")
}

func TestAnUrgentProblemDoesNotWaitForAPlannedStop(t *testing.T) {
	w := newWorld(t, 3, Webhook)
	w.nodes[0].stop()
	w.problems = []report.Problem{{Key: "volume-2", Urgent: true}}
	w.expect(15*second, "begin volume-2")
}

// The node that reports a worn disk restarts, so the note is missing meanwhile.
func TestANoteDoesNotEndWithItsReporter(t *testing.T) {
	w := newWorld(t, 3, Webhook)
	worn := []report.Problem{{Key: "disk-3-worn"},
		{Key: "two-racks", Alerting: report.Alerting{Quiet: report.QuietChoice}}}
	w.notices = worn
	w.expect(minute, "begin disk-3-worn")
	w.notices = nil
	w.reboot(w.nodes[2], 40*second)
	w.notices = worn
	w.expect(minute)
	w.notices = nil
	w.expect(minute, "end disk-3-worn")
}

func TestAFailedDeliveryIsRetriedAndReported(t *testing.T) {
	for c, want := range map[Channel]string{Webhook: "problem alerts-webhook", Command: "note alerts-notify"} {
		w := newWorld(t, 3, c)
		w.broken, w.problems = true, []report.Problem{missingDisk}
		w.expect(minute)
		if got := w.failures(); got != want {
			t.Errorf("the status says %q, not %q", got, want)
		}
		w.problems = nil
		for _, n := range w.nodes { // the queue outlasts the problem, and every process
			w.reboot(n, minute)
		}
		w.expect(hour)
		w.broken = false
		w.expect(slowRetryNs+minute, "begin disk-1", "end disk-1")
		if got := w.failures(); got != "" {
			t.Errorf("the status still says %q", got)
		}
	}
}

func TestAnotherNodeDelivers(t *testing.T) {
	w := newWorld(t, 3, Webhook, Heartbeat)
	w.nodes[0].offline, w.nodes[1].offline = true, true
	w.nodes[0].own = []report.Problem{{Key: "config-0"}}
	w.expect(15*second, "begin config-0")
	w.heartbeats = 0
	w.expect(10 * minute)
	if w.failures() != "" || w.heartbeats < 18 || w.heartbeats > 20 {
		t.Errorf("%d heartbeats; the status says %q", w.heartbeats, w.failures())
	}
}

func TestAnAlertOutlastsTheNodeThatRaisedIt(t *testing.T) {
	w := newWorld(t, 3, Webhook)
	w.broken, w.problems = true, []report.Problem{missingDisk}
	w.expect(15 * second)
	w.nodes[0].stop()
	w.broken = false
	w.expect(minute, "begin disk-1")
}

func TestARejectedMessageHoldsUpNoOther(t *testing.T) {
	w := newWorld(t, 1, Webhook)
	w.rejected, w.problems = "disk-1", []report.Problem{missingDisk}
	w.expect(minute)
	w.problems = append(w.problems, report.Problem{Key: "disk-2"})
	w.expect(minute, "begin disk-2")
}

func TestTheHeartbeatStopsWithoutAQuorum(t *testing.T) {
	w := newWorld(t, 3, Heartbeat)
	w.nodes[1].crash()
	w.nodes[2].crash()
	w.heartbeats = 0
	if w.run(10 * minute); w.heartbeats != 0 {
		t.Errorf("%d heartbeats", w.heartbeats)
	}
}

func TestBriefFaultsThatRecur(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3, Webhook)
	flap := func(times int, lengthNs int64) {
		for range times {
			w.problems = []report.Problem{{Key: "node-2-san-0"}, {Key: "node-2-san-1"}}
			w.problems[1].Cause = w.problems[0].Key
			w.run(lengthNs)
			w.problems = nil
			w.run(5 * minute)
		}
	}
	flap(recurringTimes-1, 2*second)
	w.expect(0)
	flap(10, 2*second)
	w.expect(0, "begin node-2-san-0-recurring")
	w.expect(recurringNs+hour, "end node-2-san-0-recurring")

	flap(20, minute) // longer episodes are told one by one, but only at first
	pair := []string{"begin node-2-san-0", "end node-2-san-0"}
	w.expect(2*hour, slices.Repeat(pair, 2)...)
}

func TestAClosedMailboxDelaysNobodyElse(t *testing.T) {
	anna, ben := MailTo("anna@example.org"), MailTo("ben@example.org")
	w := newWorld(t, 3, anna, ben)
	w.closed, w.problems = ben, []report.Problem{missingDisk}
	w.expect(15*second, "begin disk-1")
	w.expect(slowAfterNs+minute, "begin "+failureKey(ben))
	w.problems = nil
	w.expect(15*second, "end disk-1")
	w.closed = ""
	w.expect(slowRetryNs+minute, "begin disk-1", "end disk-1", "end "+failureKey(ben))
}

func TestAMuteDropsWhatPassesAndSendsWhatLasts(t *testing.T) {
	w := newWorld(t, 3, Webhook, Heartbeat)
	w.problems = []report.Problem{{Key: "disk-2"}}
	w.expect(minute, "begin disk-2")
	w.nodes[2].machine.Mute(20 * minute / msNs)
	w.run(second)
	w.problems = []report.Problem{missingDisk}
	for _, cut := range []bool{true, false} { // the work on the switch
		for _, n := range w.nodes {
			n.cut, n.shared = cut, 0
		}
		w.run(4 * minute)
	}
	w.reboot(w.nodes[0], minute)
	w.heartbeats = 0
	if w.expect(10 * minute); w.failures() != "note alerts-muted" || w.heartbeats == 0 {
		t.Errorf("%d heartbeats; the status says %q", w.heartbeats, w.failures())
	}
	if w.expect(minute, "end disk-2", "begin disk-1"); w.failures() != "" {
		t.Errorf("the status still says %q", w.failures())
	}

	w.nodes[1].machine.Mute(MaxMuteMs)
	w.problems = nil
	w.expect(minute)
	w.nodes[2].machine.Mute(0)
	w.expect(minute, "end disk-1")
}

func TestAnOutageIsToldAfterwards(t *testing.T) {
	for _, c := range []struct {
		name    string
		nodes   int
		channel Channel
		stop    func(*node)
		downNs  int64
		want    []string
	}{
		{"power cut", 3, Webhook, (*node).crash, 30 * second, []string{"begin outage"}},
		{"scripts get an end", 3, Command, (*node).crash, hour, []string{"begin outage", "end outage"}},
		{"all are shut down", 3, Webhook, (*node).stop, minute, []string{"begin outage"}},
		{"brief", 3, Webhook, (*node).crash, settleNs, nil},
		{"the only node reboots", 1, Webhook, (*node).stop, 10 * minute, nil},
		{"the only node stays off", 1, Webhook, (*node).stop, hour, []string{"begin outage"}},
		{"the only node loses power", 1, Webhook, (*node).crash, minute, []string{"begin outage"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, c.nodes, c.channel)
			for _, n := range w.nodes {
				c.stop(n)
			}
			w.run(c.downNs)
			for _, n := range slices.Backward(w.nodes) { // the leader changes as they return
				n.start()
				n.draining = false
				w.run(min(c.downNs/2, 20*second))
			}
			w.expect(10*minute, c.want...)
		})
	}
}

func TestAnOutageThatASurvivorHasToldIsNotToldAgain(t *testing.T) {
	w := newWorld(t, 3, Webhook)
	w.nodes[0].crash()
	w.nodes[1].crash()
	w.expect(5*minute, "begin quorum")
	w.nodes[0].start()
	w.nodes[1].start()
	w.expect(10*minute, "end quorum")
}

// A leader of the previous release runs its own notify command.
func TestMixedReleasesTellOnce(t *testing.T) {
	w := newWorld(t, 3, Command)
	w.nodes[0].older = true
	w.problems = []report.Problem{missingDisk}
	w.expect(minute)
	w.nodes[0].crash()
	w.expect(minute, "begin node-1")
}

func TestAlertsEndWhileADrainedNodeStaysDown(t *testing.T) {
	w := newWorld(t, 3, Webhook)
	w.nodes[2].stop()
	w.expect(2*report.RebootNs, "begin node-3")
	w.problems = []report.Problem{missingDisk}
	w.expect(minute, "begin disk-1")
	w.problems = nil
	w.expect(hour+minute, "end disk-1")
}

func TestANetworkFailureSendsOneAlert(t *testing.T) {
	for cut, key := range map[int]string{1: "node-1", 3: "quorum"} {
		w := newWorld(t, 3, Webhook)
		for _, isCut := range []bool{true, false} {
			for _, n := range w.nodes[:cut] {
				n.cut, n.shared = isCut, 0
			}
			w.run(minute)
		}
		w.expect(10*minute, "begin "+key, "end "+key)
	}
}

func TestASiteThatIsSwitchedOffAlertsOnlyIfItStaysOff(t *testing.T) {
	for downNs, want := range map[int64][]string{10 * minute: nil, hour: {"begin outage"}} {
		w := newWorld(t, 3, Webhook)
		w.siteOff = true
		w.expect(minute)
		for _, n := range w.nodes {
			n.crash()
		}
		w.run(downNs)
		for _, n := range w.nodes {
			n.start()
		}
		w.siteOff = false
		w.expect(10*minute, want...)

		w.siteOff = true
		w.expect(report.RebootNs+minute, "begin site-off")
		w.siteOff = false
		w.expect(minute, "end site-off")
	}
}
