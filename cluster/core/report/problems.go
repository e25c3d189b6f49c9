package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Problem says what is wrong, for how long, and what to do about it. Notices have the same form.
type Problem struct {
	Key   string `json:"key"` // the same problem has the same key
	What  string `json:"what"`
	Do    string `json:"do"`
	AgeNs int64  `json:"age_ns"` // since this node noticed it, to the second

	Urgent bool `json:"urgent,omitempty"` // volumes are stopped or data is in danger: shown first
	// Problems of one kind share one line: "3 volumes are degraded: e7.1 to e7.3".
	Kind  string `json:"kind,omitempty"`
	Of    string `json:"of,omitempty"`    // what this problem is about: "e7.1"
	Name  string `json:"name,omitempty"`  // of the volume with the address Of
	Cause string `json:"cause,omitempty"` // key of the problem that explains this one; empty: none does

	Alerting

	deadPath bool   // a SAN path is down
	blind    bool   // this node cannot tell whether the volumes that it has lost sight of are served
	replayed int    // progress of a disk's journal replay, in percent; 0: none
	fallback string // the end of Do, which still applies if the problem is listed under its cause

	firstRemedy string // Do without the fallback

	headline, risk string     // see brief.go
	merged         *[]Problem // other notices that this one stands for
}

// problems lists what is wrong and what to do, by topic: each has a file problems_*.go. Causes come
// before their effects.
func (w *View) problems(out *Status, due PathDeadlines) {
	w.diskPlaces(out)
	w.admissionProblems(out)
	if w.State.Former(w.Self) || w.halted() { // other nodes ignore it, so it knows nothing about them
		w.countAnswering(out.Nodes)
		out.Health = "down"
		return
	}
	defer out.nameSubjects()
	if w.Log.Outdated {
		w.nodeProblems(out)
		w.outdatedProblem(out)
		return
	}
	if w.restProblems(out) {
		return
	}
	w.violationProblems(out)
	w.logWrites(out)
	w.nodeProblems(out)
	w.markPlannedStops(out)
	w.dataDirProblems(out)
	w.bottlenecks(out)
	w.strainProblems(out, w.linkProblems(out))
	w.clockNotices(out)
	w.settingNotices(out)
	w.setupNotices(out)
	w.sanProblems(out)
	w.linkHoldNotices(out)
	w.linkSpeedNotices(out)
	w.nvmeProblems(out, due)
	w.sharingNotices(out)
	w.diskProblems(out)
	w.volumeProblems(out)
	out.poolProblems()
	w.classNotices(out)
	out.cloneProblems(w.State)
	out.replicationProblems()
	groupProblems(w, out)
	backupProblems(w, out)
	w.overdueNotices(out)
	w.drainProblems(out)
	out.machineProblems()
	out.machineNotices(w.State)
	out.parityNotice(w.State)
	rackReport{out, w.State}.problems()
	rackReport{out, w.State}.notices()
	w.copyProblems(out)
	w.stopProblems(out, due)
	out.explain()
	w.deferToOthers(out)
	w.keepOneRemedy(out)
	rackReport{out, w.State}.roomsProblem()
	WorstFirst(out.Problems)
	out.judge()
}

// judge derives the cluster's health from the problems. Notices do not count.
func (s *Status) judge() {
	// A volume in the trash has no hosts, so its outage only degrades the cluster.
	stopped := func(v VolumeStatus) bool {
		return v.Trash == nil &&
			(v.Health == "down" || v.Health == "suspended" || v.Health == "lost" || v.Condition == Unreachable)
	}
	switch {
	case s.Leader == 0 || slices.ContainsFunc(s.Volumes, stopped):
		s.Health = "down"
	case len(s.Problems) > 0:
		s.Health = "degraded"
	default:
		s.Health = "healthy"
	}
}

// WorstFirst sorts urgent problems to the front, and leaves the order as it is otherwise.
func WorstFirst(p []Problem) {
	slices.SortStableFunc(p, func(a, b Problem) int { return worse(&a, &b) })
}

func worse(a, b *Problem) int {
	rank := func(p *Problem) int {
		if p.Urgent {
			return 0
		}
		return 1
	}
	return cmp.Compare(rank(a), rank(b))
}

// add adds a problem. The result is valid until the next call: add(...).urgent().
func (s *Status) add(key, do, f string, a ...any) *Problem {
	s.Problems = append(s.Problems, Problem{Key: key, What: fmt.Sprintf(f, a...), Do: do})
	return &s.Problems[len(s.Problems)-1]
}

// urgent marks a problem to be shown first.
func (p *Problem) urgent() *Problem {
	p.Urgent = true
	return p
}

// OrIf adds advice for the case that the first advice does not help. Each text continues "If ".
// Empty texts are skipped.
func (p *Problem) OrIf(texts ...string) *Problem {
	if text := strings.Join(matching(texts, func(s string) bool { return s != "" }), ". If "); text != "" {
		p.firstRemedy = cmp.Or(p.firstRemedy, p.Do)
		p.Do += ". If " + text
		p.fallback = "if " + text
	}
	return p
}

// among makes problems of one kind share one line: among("volumes are degraded", "e7.1").
func (p *Problem) among(kind, of string) *Problem {
	p.Kind, p.Of = kind, of
	return p
}
