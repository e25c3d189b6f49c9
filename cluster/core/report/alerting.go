package report

import (
	"fmt"
	"slices"
)

// One rule decides what alerts: every problem and every notice does once it has lasted for some
// seconds, unless it says why it is quiet, or asks for more patience. Package alerts applies it.

// Quiet says why a problem or notice raises no alert. It is empty for a failure.
type Quiet string

// The reasons to be quiet.
const (
	// QuietChoice marks a weakness that an operator chose.
	QuietChoice Quiet = "choice"
	// QuietInfo marks what nobody has to act on: work in progress, advice, or a detail of another
	// problem, which alerts itself.
	QuietInfo Quiet = "info"
)

// QuorumKey is the key of the problem that the cluster has no leader.
const QuorumKey = "quorum"

const (
	minuteNs = int64(60e9)
	hourNs   = 60 * minuteNs

	// RebootNs is how long a node that was stopped cleanly may stay away without an alert.
	RebootNs = 15 * minuteNs
	// maintenanceNs is the same for a node that an operator has drained first.
	maintenanceNs = 4 * hourNs
	// passingNs is the patience with a condition that often clears up unaided, such as a load peak
	// or the outage of an outside service.
	passingNs = 10 * minuteNs
)

// Alerting says whether and when a problem raises an alert. The zero value alerts promptly.
type Alerting struct {
	Quiet      Quiet `json:"quiet,omitempty"`
	PatienceNs int64 `json:"-"` // it alerts only after this long
	Planned    bool  `json:"-"` // a node was stopped on purpose, which has many passing effects
	Unlisted   bool  `json:"-"` // the text of its cause already covers it

	// These determine its Rank, with its key and its urgency.
	Stage    Rank `json:"-"`
	Notice   bool `json:"-"` // it leaves the cluster HEALTHY
	Flapping bool `json:"-"` // its object works now, but keeps failing
}

// notice is like add, but reports a failure that leaves the cluster HEALTHY.
func (s *Status) notice(key, do, f string, a ...any) *Problem {
	s.Notices = append(s.Notices, Problem{Key: key, What: fmt.Sprintf(f, a...), Do: do})
	return &s.Notices[len(s.Notices)-1]
}

// choice adds a notice with QuietChoice.
func (s *Status) choice(key, do, f string, a ...any) *Problem {
	return s.notice(key, do, f, a...).quiet(QuietChoice)
}

// inform adds a notice with QuietInfo.
func (s *Status) inform(key, do, f string, a ...any) *Problem {
	return s.notice(key, do, f, a...).quiet(QuietInfo)
}

func (p *Problem) quiet(why Quiet) *Problem {
	p.Quiet = why
	return p
}

// after delays the alert for a problem that usually clears up unaided.
func (p *Problem) after(ns int64) *Problem {
	p.PatienceNs = ns
	return p
}

// Failures returns the notices that are not quiet, each followed by those that were merged into it.
func Failures(notices []Problem) (out []Problem) {
	for _, p := range notices {
		if p.Quiet != "" {
			continue
		}
		p.Notice = true
		out = append(out, p)
		if p.merged == nil {
			continue
		}
		for _, other := range *p.merged {
			other.Cause, other.Notice, other.Unlisted = p.Key, true, true
			out = append(out, other)
		}
	}
	return out
}

// Alerts returns what alerts and events are made from: the failures among the notices, and all
// problems. A quiet problem is included because it may explain others.
func (s *Status) Alerts() []Problem { return slices.Concat(s.Problems, Failures(s.Notices)) }

// markPlannedStops delays the alerts for nodes that were stopped on purpose. Such a node has
// drained itself, or an operator has drained it.
func (w *View) markPlannedStops(out *Status) {
	for i := range w.State.Nodes {
		row := &w.State.Nodes[i]
		at := slices.IndexFunc(out.Problems, func(p Problem) bool { return p.Key == NodeKey(row.ID) })
		if at < 0 || !row.Draining {
			continue
		}
		p := &out.Problems[at]
		p.Planned, p.PatienceNs = true, maintenanceNs
		if row.DrainedToStop() || row.Leaving {
			p.PatienceNs = RebootNs
		}
	}
}
