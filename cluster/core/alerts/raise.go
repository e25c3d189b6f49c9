package alerts

import (
	"fmt"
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
	whatBytes, doBytes = 900, 600
)

// calm reports whether passing problems are to be expected: a node is rebooting, or the nodes are
// returning from an outage.
func (m *Machine) calm() bool {
	return m.cluster.plannedStop(m.now.NowNs) || m.now.NowNs < m.service.calmUntilNs
}

// decide ends, repeats and raises the alerts about a tracker's problems.
func (m *Machine) decide(t *tracker) {
	o := m.now
	if t.node == 0 && m.service.sinceNs == 0 && o.NowNs-m.service.startedNs < bootNs {
		return
	}
	for _, a := range t.open(&m.book) {
		absentNs := o.NowNs - t.seenNs[a.ID]
		if _, seen := t.seenNs[a.ID]; seen && m.isOver(a, absentNs) {
			m.advance(a, End)
		} else if absentNs == 0 && max(o.WallMs-a.RaisedMs, a.RaisedMs-o.WallMs) >= dayMs {
			m.remind(t, a)
		}
	}
	if t.node == 0 && o.serving() {
		for _, a := range m.book.Alerts {
			if a.Open() && a.Node != 0 && o.NodeName(a.Node) == "" { // its node has left the cluster
				m.advance(a, End)
			}
		}
	}
	news := t.news(o.NowNs, &m.book)
	roots := report.Roots(news)
	for _, f := range sumUp(report.Findings(news)) {
		if !f.Urgent && len(t.open(&m.book)) >= maxAlerts/2 {
			continue
		}
		a := Alert{Key: f.Key, Node: t.node, BeganMs: o.WallMs - (o.NowNs-t.problems[f.Key].beganNs)/msNs}
		a.What, a.Do = f.Text()
		a.Notice = slices.ContainsFunc(o.Status.Notices, func(p report.Problem) bool { return p.Key == f.Key })
		for _, key := range f.Keys {
			if roots[key] == key {
				a.Causes = append(a.Causes, key)
			}
			if t.problems[key].Urgent {
				a.Urgent = append(a.Urgent, key)
			}
		}
		m.raise(a)
	}
}

// isOver reports whether the absence of an alert's causes proves that they are gone.
func (m *Machine) isOver(a *Alert, absentNs int64) bool {
	o := m.now
	switch {
	case !o.serving() || o.NowNs-m.service.sinceNs < settleNs:
		return false
	case m.cluster.problems[report.SiteOffKey] != nil: // the status then has no other problems
		return false
	case absentNs >= hour || a.Key == OutageKey:
		return absentNs >= settleNs
	case m.earlier(a) >= recurringTimes-1:
		return false
	}
	// A node that is away, or has just returned, may be the one that reports the problem.
	if a.Notice && o.NowNs-m.service.lackedNs < minute {
		return false
	}
	return absentNs >= settleNs && o.NowNs-m.service.plannedNs >= settleNs
}

// withdrawQuorumAlerts keeps one network failure from sending an alert for each node. Every node
// that is cut off raises its own about the quorum, and usually cannot deliver it until it is back.
// One is enough, and none is true if this node has had a quorum all along.
func (m *Machine) withdrawQuorumAlerts() {
	o := m.now
	open := slices.DeleteFunc(m.cluster.open(&m.book), func(a *Alert) bool {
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

// earlier counts the recent alerts about the same problem. One that keeps coming back stays open
// between its episodes, or it would flood the operator.
func (m *Machine) earlier(a *Alert) (count int) {
	for _, x := range m.book.Alerts {
		if x.Key == a.Key && x.Node == a.Node && !x.Open() && !x.Withdrawn &&
			a.BeganMs-x.RaisedMs < recurringNs/msNs {
			count++
		}
	}
	return count
}

// raise opens an alert, or repeats the open one about the same problem, which has become worse.
func (m *Machine) raise(a Alert) {
	if m.earlier(&a) >= recurringTimes-1 && a.Key != OutageKey {
		a.What = "again and again: " + a.What
	}
	a.What, a.Do = clip(a.What, whatBytes), clip(a.Do, doBytes)
	for _, x := range m.book.Alerts {
		if x.Open() && x.Key == a.Key && x.Node == a.Node {
			x.What, x.Do = a.What, a.Do
			x.Causes, x.Urgent = union(x.Causes, a.Causes), union(x.Urgent, a.Urgent)
			m.advance(x, Begin)
			return
		}
	}
	a.ID = fmt.Sprintf("%s/%d/%d", a.Key, m.self, m.now.WallMs)
	a.Sent = map[Channel]int{}
	m.advance(&a, Begin)
	m.book.Alerts = append(m.book.Alerts, &a)
}

// remind repeats an alert, in today's words and without the causes that are gone.
func (m *Machine) remind(t *tracker, a *Alert) {
	var causes []report.Problem
	for _, key := range a.Causes {
		if k := t.problems[key]; k != nil {
			causes = append(causes, k.Problem)
		}
	}
	var texts []string
	for _, f := range report.Findings(causes) {
		texts = append(texts, f.What)
	}
	if len(causes) > 0 {
		a.What, a.Do = clip(strings.Join(texts, "; "), whatBytes), clip(causes[0].Do, doBytes)
	}
	m.advance(a, Reminder)
}

// advance makes the next message about an alert due.
func (m *Machine) advance(a *Alert, e Event) {
	a.Stage++
	a.Event, a.RaisedMs = e, m.now.WallMs
	m.changes++
}

// sumUp merges the findings beyond burst into one.
func sumUp(findings []report.Finding) []report.Finding {
	if len(findings) <= burst {
		return findings
	}
	last := &findings[burst-1]
	for _, f := range findings[burst:] {
		last.What += "; " + f.What
		last.Keys = append(last.Keys, f.Keys...)
	}
	last.What = fmt.Sprintf("%d more problems: %s", len(findings)-burst+1, last.What)
	last.Do, last.Effects = "see: clade status", nil
	return findings[:burst]
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

func clip(text string, bytes int) string {
	if len(text) <= bytes {
		return text
	}
	return strings.ToValidUTF8(text[:bytes-3], "") + "..."
}
