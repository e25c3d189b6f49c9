package alerts

import (
	"maps"
	"slices"

	"clade/cluster/core/report"
	"clade/raid"
)

// settleNs is how long a problem must exist to raise an alert, and be gone to end it. A failover
// or an election is over by then.
const settleNs = 10 * second

// tracker knows how long each problem has existed. Every node tracks the cluster's problems, so
// that any can take over the decisions.
type tracker struct {
	node      raid.NodeID         // whose problems these are; 0: the cluster's
	problems  map[string]*tracked // by key
	seenNs    map[string]int64    // by the id of an open alert: when one of its causes last existed
	recurring recurrences
}

type tracked struct {
	report.Problem
	beganNs   int64
	dueNs     int64 // since when it has been as urgent, as explained and as patient as it is now
	explained bool  // by another problem
	fault     bool  // it counts as an episode if it ends before it is reported: see recurrences
}

func newTracker(node raid.NodeID) tracker {
	return tracker{node: node, recurring: recurrences{}}
}

// observe takes the present problems. While calm is set, only urgent ones come closer to an alert.
// Brief faults count only while steady is set.
func (t *tracker) observe(o *Observation, problems []report.Problem, calm, steady bool, book *Book) {
	problems = slices.Concat(problems, t.recurring.problems(o.NowNs))
	roots := report.Roots(problems)
	next := make(map[string]*tracked, len(problems))
	for _, p := range problems {
		k := t.problems[p.Key]
		if k == nil {
			k = &tracked{beganNs: o.NowNs, dueNs: o.NowNs}
		}
		explained := roots[p.Key] != p.Key
		worsened := (p.Urgent && !k.Urgent) || (k.explained && !explained && !p.Urgent) ||
			(k.Quiet != "" && p.Quiet == "") || p.PatienceNs < k.PatienceNs
		if worsened || (calm && !p.Urgent && p.PatienceNs < report.RebootNs) {
			k.dueNs = o.NowNs
		}
		k.Problem, k.explained = p, explained
		k.fault = k.fault || (isFault(&p) && !explained && steady)
		next[p.Key] = k
	}
	for key, k := range t.problems {
		if next[key] == nil && k.fault && !k.Planned && !t.accountedFor(key, book) {
			t.recurring.note(&k.Problem, o.NowNs)
		}
	}
	t.problems = next
	seen := map[string]int64{}
	for _, a := range t.open(book) {
		at, known := t.seenNs[a.ID]
		if !known || slices.ContainsFunc(a.Causes, func(key string) bool { return next[key] != nil }) {
			at = o.NowNs
		}
		seen[a.ID] = at
	}
	t.seenNs = seen
}

// open returns the open alerts about the tracker's problems.
func (t *tracker) open(book *Book) (out []*Alert) {
	for _, a := range book.Alerts {
		if a.Open() && a.Node == t.node {
			out = append(out, a)
		}
	}
	return out
}

// accountedFor reports whether an open alert is about a problem, or about what it has led to.
func (t *tracker) accountedFor(key string, book *Book) bool {
	return slices.ContainsFunc(t.open(book), func(a *Alert) bool {
		main := t.problems[a.Key]
		return slices.Contains(a.Causes, key) || (main != nil && main.Cause == key && a.Key != key+recurringSuffix)
	})
}

// news returns the problems to report now, sorted by key: those that are due, with their causes
// and effects. An effect that comes later is reported only if it is urgent, or outlasts its cause.
func (t *tracker) news(nowNs int64, book *Book) (out []report.Problem) {
	cause, urgent := map[string]bool{}, map[string]bool{}
	for _, a := range t.open(book) {
		for _, key := range a.Causes {
			cause[key] = true
		}
		for _, key := range a.Urgent {
			urgent[key] = true
		}
	}
	var untold []report.Problem
	due := map[string]bool{}
	for _, key := range slices.Sorted(maps.Keys(t.problems)) {
		k := t.problems[key]
		told := cause[key]
		if k.Urgent {
			told = urgent[key]
		}
		if told || k.Quiet != "" {
			continue
		}
		untold = append(untold, k.Problem)
		due[key] = (k.Urgent || !k.explained) && nowNs-k.dueNs >= max(settleNs, k.PatienceNs)
	}
	roots := report.Roots(untold)
	dueRoots := map[string]bool{}
	for key, root := range roots {
		dueRoots[root] = dueRoots[root] || due[key]
	}
	return slices.DeleteFunc(untold, func(p report.Problem) bool { return !dueRoots[roots[p.Key]] })
}

// plannedStop reports whether a node has recently been stopped on purpose.
func (t *tracker) plannedStop(nowNs int64) bool {
	for _, k := range t.problems {
		if k.Planned && nowNs-k.beganNs < report.RebootNs {
			return true
		}
	}
	return false
}
