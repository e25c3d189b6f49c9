package events

import (
	"fmt"
	"slices"
	"testing"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/raid"
)

// watch lets one node observe problems for long enough to report them.
func (h *house) watch(self, leader raid.NodeID, own []report.Problem, problems ...report.Problem) {
	var p Problems
	name := h.state.NodeName(self)
	for range 5 {
		h.nowMs += 1000
		s := &report.Status{Self: self, Leader: leader, Problems: problems}
		for _, e := range p.Step(h.log, name, &Observation{NowMs: h.nowMs, State: &h.state, Status: s, Own: own}) {
			e.Reporter = name
			h.record(e)
		}
	}
}

func TestAFollowerReportsOnlyWhatTheLeaderCannotKnow(t *testing.T) {
	h := newHouse()
	own := []report.Problem{{Key: "config", What: "a typo"}}
	problems := []report.Problem{{Key: "disk-3", What: "disk 3 is missing"},
		{Key: report.QuorumKey, What: "no quorum", Urgent: true}, {Key: report.HistoriesKey, What: "two histories"}}
	h.watch(2, 0, own, problems...)
	h.watch(2, 0, own, problems...)
	h.watch(1, 1, nil) // the leader cannot tell whether they have ended
	h.watch(2, 1, own, problems[2])
	h.has(t, "problem", "warning clade started: n2 reports: a typo", "warning clade started: n2 reports: two histories",
		"error clade started: n2 reports: no quorum", "info clade ended: resolved: n2 reports: no quorum")
}

func TestTheEndOfAProblemNamesItsWorstStage(t *testing.T) {
	h := newHouse()
	var p Problems
	down, starting := report.Problem{Key: "node-3", What: "down"}, report.Problem{Key: "node-3", What: "cut off"}
	down.Stage, starting.Stage = 2, 1
	for _, problems := range append(slices.Repeat([][]report.Problem{{down}}, 5),
		[]report.Problem{starting}, nil, nil, nil, nil, nil) {
		h.nowMs += 1000
		s := &report.Status{Self: 1, Leader: 1, Problems: problems}
		for _, e := range p.Step(h.log, "n1", &Observation{NowMs: h.nowMs, State: &h.state, Status: s}) {
			h.record(e)
		}
	}
	h.has(t, "problem", "warning clade started: down", "info clade ended: resolved: down")
}

func TestAProblemOfANodeIsFiledUnderThatNode(t *testing.T) {
	h := newHouse()
	h.watch(1, 1, nil, report.Problem{Key: report.NodeKey(3)})
	if e := h.log.Records()[0]; e.Node != "n3" || len(e.Disks) > 0 {
		t.Errorf("it is about %+v", e.EventObjects)
	}
}

func problemEvent(id, outcome string, timeMs int64) api.Event {
	return api.Event{ID: id, Kind: api.EventProblem, Outcome: outcome, TimeMs: timeMs,
		EventObjects: api.EventObjects{Problem: "disk-3"}}
}

// The log's view of a problem shows in whether the leader adds its end, once it is gone.
func TestWhichProblemsTheLogConsidersOpen(t *testing.T) {
	began, ended := problemEvent("began", api.OutcomeStarted, 1), problemEvent("ended", api.OutcomeEnded, 2)
	for name, c := range map[string]struct {
		events []api.Event
		later  int // events of other kinds
		open   bool
	}{
		"its end has arrived before its beginning": {[]api.Event{ended, began}, 0, false},
		"its beginning has left the log":           {[]api.Event{began}, 30, true},
		"an earlier end has left the log": {[]api.Event{began, ended, problemEvent("again", api.OutcomeStarted, 3)},
			30, true},
		"a migration has started": {[]api.Event{{Kind: api.EventMigration, Outcome: api.OutcomeStarted}}, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHouse()
			h.log = NewLog(10)
			for _, e := range c.events {
				h.record(e)
			}
			for i := range c.later {
				h.record(api.Event{ID: fmt.Sprint(i)})
			}
			before := h.log.Records().Last()
			h.watch(1, 1, nil)
			if added := h.log.Records().After(before); (len(added) > 0) != c.open {
				t.Errorf("the leader adds %+v", added)
			}
		})
	}
}

func TestAnEventWithoutAnIDIsRejected(t *testing.T) {
	if NewLog(Keep).Add(0, api.Event{Message: "its line is damaged"}) {
		t.Error("it was added")
	}
}

func TestAProblemIsNotResolvedWhileItsNodeIsDown(t *testing.T) {
	h := newHouse()
	h.watch(1, 1, nil, report.Problem{Key: report.PathKey(3, 0), What: "n3 has no carrier"})
	for _, state := range []string{"down", "up"} {
		var p Problems
		var added []api.Event
		s := &report.Status{Self: 1, Leader: 1, Nodes: []report.NodeStatus{{ID: 3, State: state}}}
		for range 5 {
			h.nowMs += 1000
			added = append(added, p.Step(h.log, "n1", &Observation{NowMs: h.nowMs, State: &h.state, Status: s})...)
		}
		if resolved := len(added) > 0; resolved != (state == "up") {
			t.Errorf("while n3 is %s, the leader adds %+v", state, added)
		}
	}
}
