package alerts

import (
	"fmt"
	"testing"

	"clade/cluster/core/report"
	"clade/raid"
)

func TestWhichNodesSendInWhichOrder(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*report.Status)
		channel Channel
		want    string
	}{
		"the leader comes first":      {func(s *report.Status) { s.Leader = 3 }, Webhook, "[3 1 2]"},
		"this node is taken for dead": {func(s *report.Status) { s.Nodes[0].State = "down" }, Webhook, "[1 2 3]"},
		"one runs an earlier release": {func(s *report.Status) { s.Nodes[1].MaxFeature-- }, Webhook, "[1 3]"},
		"only one has a command":      {func(s *report.Status) { s.Nodes[2].NoAlerts = true }, Command, "[2]"},
	} {
		o := Observation{Status: threeNodes(), Channels: []Channel{Webhook}}
		c.change(o.Status)
		if got := fmt.Sprint(o.Senders(c.channel)); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestAFollowerWaitsForASilentLeaderBeforeEachMessage(t *testing.T) {
	x := serving(t)
	x.s.Leader = 2
	x.show(missingDisk)
	x.run(takeOverNs)
	x.hear(undelivered(opened("disk-1", startMs)))
	if m := x.Next(Webhook); m != nil {
		t.Fatalf("%+v is sent as soon as it is known", m)
	}
	x.expect(takeOverNs)
	x.expect(second, "begin disk-1")
	x.run(second)
	x.hear(undelivered(ended("disk-1", startMs)))
	x.expect(takeOverNs)
	x.expect(second, "end disk-1")
}

func TestAFollowerSendsItsOwnProblemsImmediately(t *testing.T) {
	x := serving(t)
	x.s.Leader = 2
	x.o.Own = []report.Problem{{Key: "config"}}
	x.expect(settleNs+second, "begin config")
}

func TestAfterARestartOnlyANodeWithoutAQuorumWaitsToSend(t *testing.T) {
	x := booting(t, Stamp{}, undelivered(opened("disk-1", startMs)))
	if m := x.Next(Webhook); m != nil {
		t.Fatalf("%+v is sent before the first step", m)
	}
	x.expect(second, "begin disk-1")

	x = booting(t, Stamp{}, undelivered(opened("disk-1", startMs)))
	x.loseQuorum()
	x.expect(settleNs)
	x.expect(second, "begin disk-1")
}

func TestWhatEndsTheLongPauseAfterFailures(t *testing.T) {
	for name, c := range map[string]struct {
		event func(*solo)
		want  []string
	}{
		"nothing":             {func(*solo) {}, nil},
		"a successful test":   {func(x *solo) { x.RetryNow(Webhook) }, []string{"begin disk-1"}},
		"a corrected setting": {func(x *solo) { x.o.TargetsVersion++ }, []string{"begin disk-1"}},
	} {
		t.Run(name, func(t *testing.T) {
			x := serving(t)
			x.failure = "refused"
			x.show(missingDisk)
			x.run(slowAfterNs + minute)
			if want := int(slowAfterNs/retryNs) + 1; x.attempts != want {
				t.Errorf("%d attempts, want %d", x.attempts, want)
			}
			x.failure = ""
			c.event(x)
			x.expect(minute, c.want...)
		})
	}
}

func TestAFailureIsForgottenOnceAnotherNodeHasDelivered(t *testing.T) {
	x := serving(t)
	x.failure = "refused"
	x.show(missingDisk)
	x.hear(undelivered(opened("disk-1", startMs)))
	x.run(second)
	x.hear(opened("disk-1", startMs))
	x.run(second)
	if got := x.Book().Nodes[1].Channels[Webhook]; x.attempts != 1 || got.Failure != "" {
		t.Errorf("after %d attempts, the other nodes are told %+v", x.attempts, got)
	}
}

func TestMessagesAboutOneProblemKeepTheirOrder(t *testing.T) {
	x := serving(t)
	x.failure = "refused"
	x.show(missingDisk)
	x.run(minute)
	x.show()
	x.run(minute)
	x.show(missingDisk)
	x.run(minute)
	x.failure = ""
	sent := x.expect(minute, "begin disk-1", "end disk-1", "begin disk-1")
	if lasted := sent[1].LastedSec; lasted < 60 || lasted > 70 {
		t.Errorf("the late end says that a problem of a minute has lasted %d s", lasted)
	}
}

func TestANewChannelGetsOnlyTheOpenAlerts(t *testing.T) {
	x := serving(t, ended("disk-2", startMs))
	x.o.Channels = []Channel{Webhook, Heartbeat}
	x.show(missingDisk)
	x.run(minute)
	if mail, heartbeat := x.Delivery(Mail), x.Delivery(Heartbeat); mail.Pending+heartbeat.Pending > 0 {
		t.Errorf("alerts wait for mail or the heartbeat: %+v, %+v", mail, heartbeat)
	}
	x.o.Channels, x.sent = []Channel{Webhook, Mail}, nil
	x.expect(minute, "begin disk-1")
	if x.Next(Heartbeat) != nil {
		t.Error("a heartbeat is sent after its URL was removed")
	}
}

func TestAnEarlierReleaseTakesOverOnlyTheClustersCommand(t *testing.T) {
	for name, c := range map[string]struct {
		older   int // the index of the node that leads, and has not announced this release
		channel Channel
		own     bool
		want    int
	}{
		"the cluster's command":       {1, Command, false, 0},
		"a webhook":                   {1, Webhook, false, 1},
		"a problem of this node":      {1, Command, true, 1},
		"this node was just upgraded": {0, Command, false, 1},
	} {
		t.Run(name, func(t *testing.T) {
			x := serving(t)
			x.s.Leader = x.s.Nodes[c.older].ID
			x.s.Nodes[c.older].MaxFeature--
			x.o.Channels = []Channel{c.channel}
			if c.own {
				x.o.Own = []report.Problem{missingDisk}
			} else {
				x.show(missingDisk)
			}
			x.run(minute)
			if len(x.sent) != c.want {
				t.Errorf("sent %+v", x.sent)
			}
		})
	}
}

func TestWhenTheHeartbeatIsSent(t *testing.T) {
	volume := func(v report.VolumeStatus) func(*solo) {
		return func(x *solo) { x.s.Volumes = []report.VolumeStatus{{Health: "suspended"}, v} }
	}
	for name, c := range map[string]struct {
		change func(*solo)
		want   int
	}{
		"one volume is healthy":      {volume(report.VolumeStatus{Health: "healthy"}), 6},
		"one volume is degraded":     {volume(report.VolumeStatus{Health: "degraded"}), 6},
		"no volume is served":        {volume(report.VolumeStatus{Health: "suspended"}), 0},
		"another node leads":         {func(x *solo) { x.s.Leader = 2 }, 0},
		"there is no leader":         {func(x *solo) { x.s.Leader = 0 }, 0},
		"this node's lease has gone": {func(x *solo) { x.s.LeaseValid = false }, 0},
		"the URL has failed for long": {func(x *solo) {
			x.failure = "refused"
			x.run(slowAfterNs + minute)
			x.failure = ""
		}, 6},
	} {
		t.Run(name, func(t *testing.T) {
			x := serving(t)
			x.o.Channels = []Channel{Heartbeat}
			c.change(x)
			x.run(3 * minute)
			if len(x.sent) != c.want {
				t.Errorf("%d heartbeats in 3 minutes, want %d", len(x.sent), c.want)
			}
		})
	}
}

func TestWhenTheStatusReportsAFailingChannel(t *testing.T) {
	for name, c := range map[string]struct {
		channel Channel
		failing []raid.NodeID
		alert   *Alert
		want    string
	}{
		"an alert waits":       {Webhook, []raid.NodeID{2}, undelivered(opened("disk-1", startMs)), "on n2: refused"},
		"it has been sent":     {Webhook, []raid.NodeID{2}, opened("disk-1", startMs), ""},
		"one node still beats": {Heartbeat, []raid.NodeID{1, 2}, nil, ""},
		"no node can":          {Heartbeat, []raid.NodeID{1, 2, 3}, nil, "on n1: refused"},
	} {
		t.Run(name, func(t *testing.T) {
			x := booting(t, Stamp{})
			x.o.Channels = []Channel{c.channel}
			x.run(second)
			book := Book{Alerts: []*Alert{c.alert}, Nodes: map[raid.NodeID]NodeReport{}}
			for _, id := range c.failing {
				book.Nodes[id] = NodeReport{Version: 9, Channels: map[Channel]Attempts{c.channel: {Failure: "refused"}}}
			}
			x.Receive(x.o.NowNs, &Exchange{From: 2, Book: book})
			if got := x.Delivery(c.channel).Failure; got != c.want {
				t.Errorf("the status says %q, want %q", got, c.want)
			}
		})
	}
}

func TestOthersLeaveAlertsOnlyToANodeThatReachesAllTargets(t *testing.T) {
	x := serving(t)
	x.o.Channels = []Channel{Heartbeat}
	if x.run(second); x.SendsAlerts() {
		t.Error("a heartbeat counts as a target for alerts")
	}
	x.o.Channels = []Channel{Webhook, Command, Heartbeat}
	x.run(second)
	if x.Done(Heartbeat, &Message{}, "no route"); !x.SendsAlerts() {
		t.Error("a failing heartbeat counts")
	}
	if x.Done(Webhook, &Message{}, "no route"); x.SendsAlerts() {
		t.Error("a failing webhook does not count")
	}
}
