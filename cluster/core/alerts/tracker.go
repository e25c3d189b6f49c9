package alerts

import (
	"cmp"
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
	objects   map[string]*object  // those that have problems, by report.ObjectOf
	open      map[string]*openAlert
	recurring recurrences
}

type tracked struct {
	report.Problem
	object    string
	rank      report.Rank
	peak      report.Rank // its highest recent rank
	peakNs    int64       // when it last had that rank
	beganNs   int64
	dueNs     int64 // since when it has been as bad, as explained and as patient as it is now
	lasted    bool  // for long enough to be reported
	explained bool  // by another problem
	fault     bool  // it counts as an episode if it ends before it is reported: see recurrences
}

// due reports whether the problem is a reason for a message. An effect is reported with its cause.
func (k *tracked) due() bool { return k.lasted && (k.Urgent || !k.explained) }

// object is a disk, a volume's space, a node's SAN links, or anything else that has problems.
type object struct {
	*tracked             // its worst problem that is due, or else its worst
	worst    report.Rank // of all its problems
	root     string      // the object that is its root cause; its own name if there is none
}

// openAlert is what a tracker remembers of an open alert, by its id.
type openAlert struct {
	seenNs int64 // when one of its causes last existed, or could not be observed
	trueNs int64 // when things were last as its latest message says, or worse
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
			k = &tracked{object: report.ObjectOf(p.Key), beganNs: o.NowNs}
		}
		rank, explained := k.rank, roots[p.Key] != p.Key
		if rank == 0 || p.Urgent != k.Urgent || p.Alerting != k.Alerting { // Rank parses the key
			rank = p.Rank()
		}
		worsened := rank > k.rank || (k.explained && !explained && !p.Urgent) ||
			(k.Quiet != "" && p.Quiet == "") || p.PatienceNs < k.PatienceNs
		// If a relapse restarted the wait, a problem that swings between stages would never be due.
		recent := o.NowNs-k.peakNs < settleNs
		relapsed := recent && rank > k.rank && rank <= k.peak
		if (worsened && !relapsed) || (calm && !p.Urgent && p.PatienceNs < report.RebootNs) {
			k.dueNs = o.NowNs
		}
		if !recent || rank >= k.peak {
			k.peak, k.peakNs = rank, o.NowNs
		}
		k.Problem, k.rank, k.explained = p, rank, explained
		k.lasted = p.Quiet == "" && o.NowNs-k.dueNs >= max(settleNs, p.PatienceNs)
		k.fault = k.fault || (isFault(&p) && !explained && steady)
		next[p.Key] = k
	}
	for key, k := range t.problems {
		if next[key] == nil && k.fault && !k.Planned && !t.accountedFor(k, book) {
			t.recurring.note(&k.Problem, o.NowNs)
		}
	}
	t.problems = next
	t.findObjects()
	t.compare(o, book)
}

// findObjects lets one problem stand for each object.
func (t *tracker) findObjects() {
	t.objects = map[string]*object{}
	for _, key := range slices.Sorted(maps.Keys(t.problems)) {
		k := t.problems[key]
		x := t.objects[k.object]
		if x == nil {
			x = &object{tracked: k}
			t.objects[k.object] = x
		}
		if (k.due() && !x.due()) || (k.due() == x.due() && k.rank > x.rank) {
			x.tracked = k
		}
		x.worst = max(x.worst, k.rank)
	}
	for key, root := range report.Roots(t.report(func(*object) bool { return true })) {
		t.objects[t.problems[key].object].root = t.problems[root].object
	}
}

// report returns the problems that stand for some objects, the worst first.
func (t *tracker) report(wanted func(*object) bool) (out []report.Problem) {
	for _, x := range slices.SortedFunc(maps.Values(t.objects), func(a, b *object) int {
		return cmp.Or(cmp.Compare(b.rank, a.rank), cmp.Compare(len(a.Key), len(b.Key)), cmp.Compare(a.Key, b.Key))
	}) {
		if !wanted(x) {
			continue
		}
		p := x.Problem
		p.Cause = ""
		if cause := t.problems[x.Cause]; cause != nil && cause.object != x.object {
			p.Cause = t.objects[cause.object].Key
		}
		out = append(out, p)
	}
	return out
}

// compare notes whether what each open alert says is still so.
func (t *tracker) compare(o *Observation, book *Book) {
	// Of all volumes, because a further failure may have become the cause of the alert's volumes.
	risk := t.risk(func(*object) bool { return true })
	open := map[string]*openAlert{}
	for _, a := range t.alerts(book) {
		times := cmp.Or(t.open[a.ID], &openAlert{o.NowNs, o.NowNs})
		if a.Ranks == nil {
			t.adopt(a)
		}
		asBad := risk >= a.RiskRank
		for _, key := range a.Causes {
			name := report.ObjectOf(key)
			x, hidden := t.objects[name], t.node == 0 && o.Status.Hides(name)
			if x != nil || hidden {
				times.seenNs = o.NowNs
			}
			same := x != nil && x.worst == a.Ranks[name] && t.problems[key] != nil
			asBad = asBad && (hidden || same || (x != nil && x.worst > a.Ranks[name]))
		}
		if asBad || !o.serving() {
			times.trueNs = o.NowNs
		}
		open[a.ID] = times
	}
	t.open = open
}

// adopt gives ranks to an alert from a node of the previous release, once its causes are in sight.
func (t *tracker) adopt(a *Alert) {
	ranks := map[string]report.Rank{}
	for _, key := range a.Causes {
		if x := t.objects[report.ObjectOf(key)]; x != nil {
			ranks[x.object] = x.rank
		}
	}
	if len(ranks) > 0 {
		a.Ranks = ranks
		a.RiskRank = t.risk(func(x *object) bool { return a.follows(x) })
	}
}

// risk returns the worst rank among some volumes that are degraded or not served.
func (t *tracker) risk(wanted func(*object) bool) (worst report.Rank) {
	for name, x := range t.objects {
		if x.rank > worst && wanted(x) && report.IsVolumeHealth(name) {
			worst = x.rank
		}
	}
	return worst
}

// about reports whether an object is one of the alert's causes.
func (a *Alert) about(x *object) bool { return a.Ranks[x.object] != 0 }

// follows reports whether an object's problem is an effect of the alert's causes.
func (a *Alert) follows(x *object) bool { return !a.about(x) && a.Ranks[x.root] != 0 }

// alerts returns the open alerts about the tracker's problems.
func (t *tracker) alerts(book *Book) (out []*Alert) {
	for _, a := range book.Alerts {
		if a.Open() && a.Node == t.node {
			out = append(out, a)
		}
	}
	return out
}

// accountedFor reports whether an open alert has reported a problem, or what it has led to.
func (t *tracker) accountedFor(k *tracked, book *Book) bool {
	return slices.ContainsFunc(t.alerts(book), func(a *Alert) bool {
		main := t.problems[a.Key]
		return a.Ranks[k.object] >= k.rank || (main != nil && main.Cause == k.Key)
	})
}

// worsened reports whether an alert's causes, or their effects, are worse than it has said.
func (t *tracker) worsened(a *Alert) bool {
	for _, x := range t.objects {
		switch {
		case a.about(x) && x.due() && x.rank > a.Ranks[x.object]:
			return true
		case a.follows(x) && x.Urgent && x.due() && !slices.Contains(a.Urgent, x.Key):
			return true
		}
	}
	return t.risk(func(x *object) bool { return x.lasted && a.follows(x) }) > a.RiskRank
}

// news returns the problems that are due and that no open alert covers, with their causes and
// effects.
func (t *tracker) news(book *Book) []report.Problem {
	open := t.alerts(book)
	untold, dueRoots := map[string]bool{}, map[string]bool{}
	for name, x := range t.objects {
		untold[name] = x.Quiet == "" && !slices.ContainsFunc(open, func(a *Alert) bool {
			return a.about(x) || a.follows(x) || (x.Urgent && x.rank <= a.RiskRank && slices.Contains(a.Urgent, x.Key))
		})
		dueRoots[x.root] = dueRoots[x.root] || (untold[name] && x.due())
	}
	// A new cause lists the effects that it takes over from other alerts, or "worse" would follow.
	return t.report(func(x *object) bool {
		return dueRoots[x.root] && (untold[x.object] || (untold[x.root] && x.Quiet == ""))
	})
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
