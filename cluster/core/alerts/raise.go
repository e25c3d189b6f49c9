package alerts

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"clade/cluster/core/report"
)

const (
	// bootNs is how long a node that has just started may take to find the others.
	bootNs = 2 * minute
	// burst is the most alerts that one step raises. The rest are summed up in the last.
	burst = 5
	// Limits of an alert's texts, so that it fits into a push notification.
	briefBytes, detailBytes, whatBytes, doBytes = 160, 300, 700, 500
)

// calm reports whether passing problems are to be expected: a node is rebooting, or the nodes are
// returning from an outage.
func (m *Machine) calm() bool {
	return m.cluster.plannedStop(m.now.NowNs) || m.now.NowNs < m.service.calmUntilNs
}

// decide ends, updates and raises the alerts about a tracker's problems.
func (m *Machine) decide(t *tracker) {
	o := m.now
	if t.node == 0 && m.service.sinceNs == 0 && o.NowNs-m.service.startedNs < bootNs {
		return
	}
	for _, a := range t.alerts(&m.book) {
		times := t.open[a.ID]
		switch {
		case times == nil: // it was raised in this step
		case m.believes(a, o.NowNs-times.seenNs, quietNs[min(m.earlier(a), len(quietNs)-1)]):
			m.advance(a, End)
		case t.worsened(a):
			m.restate(t, a, Begin, Worse)
		case times.seenNs != o.NowNs:
		case m.believes(a, o.NowNs-times.trueNs, quietNs[min(1+a.Stage/4, len(quietNs)-1)]):
			m.restate(t, a, Begin, Improved)
		case max(o.WallMs-a.RaisedMs, a.RaisedMs-o.WallMs) >= dayMs:
			m.restate(t, a, Reminder, "")
		}
	}
	if t.node == 0 && o.serving() {
		for _, a := range m.book.Alerts {
			if a.Open() && a.Node != 0 && o.NodeName(a.Node) == "" { // its node has left the cluster
				m.advance(a, End)
			}
		}
	}
	findings := report.Findings(t.news(&m.book))
	for i := range min(len(findings), burst) {
		f, all := &findings[i], findings[i:i+1]
		if i == burst-1 {
			all = findings[i:]
		}
		if f.Urgent || len(t.alerts(&m.book)) < maxAlerts/2 {
			a := Alert{Key: f.Key, Node: t.node, BeganMs: o.WallMs - (o.NowNs-t.problems[f.Key].beganNs)/msNs}
			t.describe(&a, all)
			m.raise(a)
		}
	}
}

// quietNs is how long an improvement must last to be reported, by how often the object has
// relapsed. An object that flaps thus keeps one open alert instead of flooding the operator.
var quietNs = [...]int64{settleNs, minute, 10 * minute, hour}

// believes reports whether an improvement that has lasted for lastedNs is real.
func (m *Machine) believes(a *Alert, lastedNs, leastNs int64) bool {
	o := m.now
	switch {
	case !o.serving() || o.NowNs-m.service.sinceNs < settleNs:
		return false
	case m.cluster.problems[report.SiteOffKey] != nil: // the status then has no other problems
		return false
	case lastedNs >= hour || a.Key == OutageKey:
		return lastedNs >= settleNs
	}
	// A node that is away, or has just returned, may be the one that reports the problem.
	if a.Notice && o.NowNs-m.service.lackedNs < minute {
		return false
	}
	return lastedNs >= leastNs && o.NowNs-m.service.plannedNs >= settleNs
}

// withdrawQuorumAlerts keeps one network failure from sending an alert for each node. Every node
// that is cut off raises its own about the quorum, and usually cannot deliver it until it is back.
// One is enough, and none is true if this node has had a quorum all along.
func (m *Machine) withdrawQuorumAlerts() {
	o := m.now
	open := slices.DeleteFunc(m.cluster.alerts(&m.book), func(a *Alert) bool {
		return !slices.Contains(a.Urgent, report.QuorumKey)
	})
	kept := max(slices.IndexFunc(open, (*Alert).told), 0)
	servingSinceMs := o.WallMs - (o.NowNs-m.service.sinceNs)/msNs
	for i, a := range open {
		untrue := o.serving() && servingSinceMs < a.BeganMs
		if !a.told() && (i != kept || untrue) {
			a.Withdrawn = true
			m.advance(a, End)
		}
	}
}

// earlier counts the recent alerts about the same object that had ended when an alert began.
func (m *Machine) earlier(a *Alert) (count int) {
	object := report.ObjectOf(a.Key)
	for _, x := range m.book.Alerts {
		agoMs := a.BeganMs - x.RaisedMs
		recent := !x.Open() && !x.Withdrawn && agoMs >= 0 && agoMs < recurringNs/msNs
		if recent && x.Node == a.Node && report.ObjectOf(x.Key) == object {
			count++
		}
	}
	return count
}

// raise opens an alert.
func (m *Machine) raise(a Alert) {
	if m.earlier(&a) >= 2 && a.Key != OutageKey {
		a.What, a.Headline = "again and again: "+a.What, "again and again: "+a.Headline
	}
	a.ID = fmt.Sprintf("%s/%d/%d", a.Key, m.self, m.now.WallMs)
	a.Sent = map[Channel]int{}
	m.advance(&a, Begin)
	m.book.Alerts = append(m.book.Alerts, &a)
}

// restate makes a message due that describes an alert's objects as they are now. An object that
// cannot be observed keeps its rank.
func (m *Machine) restate(t *tracker, a *Alert, e Event, change Change) {
	problems := t.report(func(x *object) bool { return a.about(x) || a.follows(x) })
	if len(problems) == 0 {
		return
	}
	causes, ranks, risk := a.Causes, a.Ranks, a.RiskRank
	t.describe(a, report.Findings(problems))
	for _, key := range causes {
		if name := report.ObjectOf(key); a.Ranks[name] == 0 && t.node == 0 && m.now.Status.Hides(name) {
			a.Causes, a.Ranks[name] = append(a.Causes, key), max(ranks[name], 1)
		}
	}
	if change == Improved && maps.Equal(a.Ranks, ranks) && a.RiskRank >= risk && !slices.Equal(a.Causes, causes) {
		change = Changed
	}
	m.advance(a, e)
	a.Change = change
	t.open[a.ID].trueNs = m.now.NowNs
}

// describe sets what an alert says. It replaces slices and maps, which copies of the book share.
func (t *tracker) describe(a *Alert, findings []report.Finding) {
	a.Causes, a.Urgent, a.Ranks = nil, nil, map[string]report.Rank{}
	var texts []string
	for i := range findings {
		f := &findings[i]
		what, _ := f.Text()
		texts = append(texts, what)
		for _, key := range f.Keys {
			x := t.objects[t.problems[key].object]
			if x.root == x.object || !slices.Contains(f.Keys, t.objects[x.root].Key) {
				a.Causes, a.Ranks[x.object] = append(a.Causes, key), x.rank
			}
			if x.Urgent {
				a.Urgent = append(a.Urgent, key)
			}
		}
	}
	first := &findings[0]
	_, do := first.Text()
	a.What, a.Do = clip(strings.Join(texts, "; "), whatBytes), clip(do, doBytes)
	a.Headline, a.Risk = clip(first.Headline(), briefBytes), clip(first.Risk(), briefBytes)
	if texts[0] = first.Details(); texts[0] == "" {
		texts = texts[1:]
	}
	a.Details = clip(strings.Join(texts, "; "), detailBytes)
	if len(findings) > 1 {
		a.Headline += fmt.Sprintf(" (1 of %d problems)", len(findings))
	}
	a.Notice, a.RiskRank = first.Notice, t.risk(a.follows)
}

// advance makes the next message about an alert due.
func (m *Machine) advance(a *Alert, e Event) {
	a.Stage++
	a.Event, a.Change, a.RaisedMs = e, "", m.now.WallMs
	m.changes++
}

func clip(text string, bytes int) string {
	if len(text) <= bytes {
		return text
	}
	return strings.ToValidUTF8(text[:bytes-3], "") + "..."
}
