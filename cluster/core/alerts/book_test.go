package alerts

import (
	"testing"

	"clade/cluster/core/report"
)

func TestMergingKeepsTheLatestStateOfAnAlert(t *testing.T) {
	type state struct {
		event Event
		stage int
	}
	at := func(s state) *Alert {
		a := opened("disk-1", startMs)
		a.Event, a.Stage = s.event, s.stage
		return a
	}
	for name, c := range map[string]struct{ ours, theirs, want state }{
		"a reminder":                   {state{Begin, 1}, state{Reminder, 2}, state{Reminder, 2}},
		"an outdated copy":             {state{Reminder, 2}, state{Begin, 1}, state{Reminder, 2}},
		"an end after fewer reminders": {state{Reminder, 3}, state{End, 2}, state{End, 2}},
		"a reminder after the end":     {state{End, 2}, state{Reminder, 3}, state{End, 2}},
		"two ends":                     {state{End, 3}, state{End, 2}, state{End, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			x := booting(t, Stamp{}, at(c.ours))
			before := x.Changes()
			x.hear(at(c.theirs))
			if a := x.Book().Alerts[0]; (state{a.Event, a.Stage}) != c.want {
				t.Errorf("the alert is at %s, stage %d", a.Event, a.Stage)
			}
			if stored := x.Changes() != before; stored != (c.want != c.ours) {
				t.Errorf("the book is stored again: %v", stored)
			}
		})
	}
}

func TestAChannelOfAnotherNodeIsKnownToOweAMessage(t *testing.T) {
	x := serving(t)
	a := opened("disk-1", startMs)
	a.Sent[Command] = 0
	x.hear(a)
	if d := x.Delivery(Command); d.Pending != 1 {
		t.Errorf("%+v", d)
	}
}

func TestWhichReceivedAlertsAreIgnored(t *testing.T) {
	for name, a := range map[string]*Alert{
		"null":                  nil,
		"without an ID":         {Stage: 1},
		"without a message":     {ID: "disk-1/2/1", Sent: map[Channel]int{Webhook: 0}},
		"ended over a week ago": ended("disk-1", startMs-keepMs),
	} {
		t.Run(name, func(t *testing.T) {
			x := serving(t)
			before := x.Changes()
			x.hear(a)
			if got := x.Book().Alerts; len(got) > 0 || x.Changes() != before {
				t.Errorf("%d alerts, %d changes", len(got), x.Changes()-before)
			}
		})
	}
}

func TestAFullBookDropsOnlyItsOldestEndedAlerts(t *testing.T) {
	x := serving(t)
	alerts := []*Alert{opened("disk-1", startMs-2*keepMs)}
	for i := range int64(maxAlerts + 1) {
		alerts = append(alerts, ended("disk-2", startMs+i))
	}
	x.hear(alerts...)
	got := x.Book().Alerts
	if len(got) != maxAlerts || got[0].ID != alerts[0].ID || got[1].ID != alerts[3].ID {
		t.Errorf("%d alerts, beginning with %s and %s", len(got), got[0].ID, got[1].ID)
	}
}

func TestWhichChannelsAreOwedAMessage(t *testing.T) {
	raisedAgain := opened(OutageKey, startMs)
	raisedAgain.Stage++
	partlyTold := withdrawn(ended(report.QuorumKey, startMs))
	partlyTold.Sent = map[Channel]int{Webhook: 1, Mail: 0}
	for name, c := range map[string]struct {
		alert   *Alert
		channel Channel
		want    bool
	}{
		"a second outage before the first has ended": {raisedAgain, Webhook, true},
		"an outage that could not be delivered":      {undelivered(ended(OutageKey, startMs)), Webhook, true},
		"a withdrawn alert that it has received":     {partlyTold, Webhook, true},
		"a withdrawn alert that it has not":          {partlyTold, Mail, false},
		"an alert from before it was set up":         {ended("disk-1", startMs), Mail, false},
	} {
		if got := c.alert.Owes(c.channel); got != c.want {
			t.Errorf("%s: a message is owed: %v", name, got)
		}
	}
}

func TestAnUnchangedBookIsNotStoredAgain(t *testing.T) {
	x := serving(t)
	x.show(missingDisk)
	x.expect(minute, "begin disk-1")
	before := x.Changes()
	x.run(minute)
	if x.Changes() != before {
		t.Errorf("%d changes", x.Changes()-before)
	}
}
