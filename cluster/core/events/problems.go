package events

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
)

// settleMs is how long a problem must exist, or be gone, to cause an event. The events of an
// election or a failover already describe the problems that end sooner.
const settleMs = 3000

// problemID identifies a problem. A problem that only one node knows also has that node's name.
type problemID struct{ key, node string }

// localMark ends the key of a problem that only its reporter knows.
const localMark = "@local"

func problemOf(e *api.Event) problemID {
	if strings.HasSuffix(e.Problem, localMark) {
		return problemID{e.Problem, e.Reporter}
	}
	return problemID{key: e.Problem}
}

func (l *Log) noteProblem(e *api.Event) {
	if id := problemOf(e); e.Kind == api.EventProblem && e.TimeMs >= l.problems[id].TimeMs {
		l.problems[id] = *e
	}
}

// Problems compares the problems of the status with those that are open in the log, and returns the
// events that are missing there. So a new leader continues where the previous one has stopped.
type Problems struct {
	differSinceMs map[problemID]int64
	latest        map[problemID]report.Problem // as last seen at their worst stage, because counts in their texts grow
}

// Observation is what a node knows at one time.
type Observation struct {
	NowMs  int64
	State  *membership.State
	Status *report.Status
	Own    []report.Problem // those that only this node knows
}

// present returns the problems that this node would report. The leader reports those of the
// cluster. Without a leader, each node reports only why it lacks one.
func (o *Observation) present(self string) map[problemID]report.Problem {
	out := map[problemID]report.Problem{}
	for _, x := range o.Status.Alerts() {
		if x.Key == "quorum" || x.Key == report.HistoriesKey {
			out[problemID{x.Key + localMark, self}] = x
		} else {
			out[problemID{key: x.Key}] = x
		}
	}
	for _, x := range o.Own {
		out[problemID{x.Key + localMark, self}] = x
	}
	return out
}

// Step is called about once a second.
// self is the node's name. The events lack an id and a reporter.
func (p *Problems) Step(l *Log, self string, o *Observation) (out []api.Event) {
	leads := o.Status.Leader == o.Status.Self
	present, roots := o.present(self), report.Roots(slices.Concat(o.Status.Alerts(), o.Own))
	all := slices.AppendSeq(slices.Collect(maps.Keys(present)), maps.Keys(l.problems))
	slices.SortFunc(all, func(a, b problemID) int {
		return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.node, b.node))
	})
	differing, latest := map[problemID]int64{}, maps.Clone(present)
	for _, id := range slices.Compact(all) {
		x, exists := present[id]
		if was := p.latest[id]; exists && was.Stage > x.Stage {
			latest[id] = was // on its way back, a node that was down looks cut off for a moment
		}
		last := l.problems[id]
		open := last.Outcome == api.OutcomeStarted
		// An effect, such as a volume that is degraded because a node is down, is left out unless
		// it is urgent. A problem that becomes urgent begins again.
		newCause := exists && !open && roots[x.Key] == x.Key
		becomesUrgent := x.Urgent && last.Severity != api.SeverityError
		begins := newCause || becomesUrgent
		// The problems of a silent node's disks and links are out of sight, but not resolved.
		ends := open && !exists && (id.node != "" || !o.Status.Hides(report.ObjectOf(id.key)))
		responsible := id.node == self || (id.node == "" && leads)
		if !responsible || (!begins && !ends) {
			continue
		}
		sinceMs := cmp.Or(p.differSinceMs[id], o.NowMs)
		if o.NowMs-sinceMs < settleMs {
			differing[id] = min(sinceMs, o.NowMs)
			if was, seen := p.latest[id]; seen && !exists {
				latest[id] = was
			}
			continue
		}
		if was, seen := p.latest[id]; seen {
			last.Message = problemBegan(o, id, &was).Message
		}
		e := problemEnded(last)
		if begins {
			e = problemBegan(o, id, &x)
		}
		e.TimeMs = max(sinceMs, last.TimeMs+1) // the log takes the newest event for the problem's state
		out = append(out, e)
	}
	p.differSinceMs, p.latest = differing, latest
	return out
}

func problemEnded(began api.Event) api.Event {
	return api.Event{Severity: api.SeverityInfo, Kind: api.EventProblem, EventObjects: began.EventObjects,
		By: api.ByClade, Outcome: api.OutcomeEnded, Message: "resolved: " + began.Message}
}

// keyOfObject matches the keys of problems that are about one volume, node or disk.
var keyOfObject = regexp.MustCompile(`^(?:(volume|replication)|(node)|disk|empty|spare)(?:-lifetime)?-(\d+)`)

func problemBegan(o *Observation, id problemID, x *report.Problem) api.Event {
	e := api.Event{Severity: api.SeverityWarning, Kind: api.EventProblem, By: api.ByClade, Outcome: api.OutcomeStarted,
		Message: x.What}
	if x.Urgent {
		e.Severity = api.SeverityError
	}
	if m := keyOfObject.FindStringSubmatch(x.Key); m != nil {
		switch n, _ := strconv.ParseUint(m[3], 10, 64); {
		case m[1] != "":
			e.EventObjects = About(o.State, raid.VolumeID(n), 0)
		case m[2] != "":
			e.EventObjects = About(o.State, 0, raid.NodeID(n))
		default:
			e.EventObjects = About(o.State, 0, 0, raid.DiskID(n))
		}
	}
	if id.node != "" {
		e.Message = id.node + " reports: " + e.Message
	}
	e.Problem, e.Node = id.key, cmp.Or(e.Node, id.node)
	return e
}
