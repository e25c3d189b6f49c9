package alerts

import (
	"fmt"
	"slices"
	"testing"

	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
)

const startMs = int64(1e12)

// solo is the machine of node 1, the leader of three. Unlike in a world, a test chooses everything
// that the node sees and hears.
type solo struct {
	*Machine

	t        *testing.T
	o        Observation
	s        *report.Status
	failure  string    // of each attempt
	attempts int       // including the failed ones
	sent     []Message // since the last call of expect
}

func threeNodes() *report.Status {
	s := &report.Status{Self: 1, Leader: 1, LeaseValid: true}
	for id := raid.NodeID(1); id <= 3; id++ {
		s.Nodes = append(s.Nodes, report.NodeStatus{ID: id, Name: fmt.Sprint("n", id), State: "up",
			MaxFeature: int(membership.CapAlerts)})
	}
	return s
}

// booting returns a machine before its first step.
func booting(t *testing.T, stamp Stamp, stored ...*Alert) *solo {
	x := &solo{Machine: New(1, Book{Alerts: stored}, stamp), t: t, s: threeNodes()}
	x.o = Observation{WallMs: startMs, Status: x.s, Channels: []Channel{Webhook}}
	return x
}

// serving returns a machine that has had a quorum for a while.
func serving(t *testing.T, stored ...*Alert) *solo {
	x := booting(t, Stamp{}, stored...)
	x.run(2 * settleNs)
	return x
}

// run passes time as world.run does.
func (x *solo) run(ns int64) {
	stepNs := second
	if ns >= hour {
		stepNs = settleNs - second
	}
	for ; ns > 0; ns -= stepNs {
		x.o.NowNs += stepNs
		x.o.WallMs += stepNs / msNs
		x.Step(new(x.o))
		for _, c := range x.o.Channels {
			if m := x.Next(c); m != nil {
				x.attempts++
				x.Done(c, m, x.failure)
				if x.failure == "" {
					x.sent = append(x.sent, *m)
				}
			}
		}
	}
}

// expect passes time, and compares and returns the messages since its last call.
func (x *solo) expect(ns int64, want ...string) (sent []Message) {
	x.t.Helper()
	x.run(ns)
	sent, x.sent = x.sent, nil
	var got []string
	for _, m := range sent {
		got = append(got, label(&m))
	}
	if !slices.Equal(got, want) {
		x.t.Fatalf("sent %q, not %q", got, want)
	}
	return sent
}

func (x *solo) show(problems ...report.Problem) { x.s.Problems = problems }

func (x *solo) hear(alerts ...*Alert) {
	x.Receive(x.o.NowNs, &Exchange{From: 2, Book: Book{Alerts: alerts}})
}

func (x *solo) loseQuorum() { x.s.Leader, x.s.LeaseValid = 0, false }

func (x *solo) regainQuorum() { x.s.Leader, x.s.LeaseValid = 1, true }

// opened returns an open alert that another node has raised at a time, and has delivered.
func opened(key string, atMs int64) *Alert {
	return &Alert{ID: fmt.Sprint(key, "/2/", atMs), Key: key, Causes: []string{key}, BeganMs: atMs, RaisedMs: atMs,
		Stage: 1, Event: Begin, Sent: map[Channel]int{Webhook: 1}}
}

// ended is like opened, for an alert whose end has been delivered too.
func ended(key string, atMs int64) *Alert {
	a := opened(key, atMs)
	a.Stage, a.Event, a.Sent[Webhook] = 2, End, 2
	return a
}

func undelivered(a *Alert) *Alert {
	a.Sent[Webhook] = 0
	return a
}

func urgent(a *Alert) *Alert {
	a.Urgent = a.Causes
	return a
}

func withdrawn(a *Alert) *Alert {
	a.Withdrawn = true
	return a
}

func knownOnlyTo(node raid.NodeID, a *Alert) *Alert {
	a.Node = node
	return a
}
