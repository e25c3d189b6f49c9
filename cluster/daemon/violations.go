package daemon

import (
	"runtime/debug"
	"slices"
	"sync"

	"clade/raid/rule"
)

// violations collects the violated invariants of the whole process, from all goroutines.
var violations violationList

func init() { rule.Observe(violations.add) }

type violationList struct {
	mu     sync.Mutex
	total  uint64
	places []violationPlace // only appended to
}

// violationPlace is the first violation at one place in the source.
type violationPlace struct {
	rule.Violation
	stack string
}

func (l *violationList) add(v rule.Violation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total++
	if !slices.ContainsFunc(l.places, func(p violationPlace) bool { return p.Place == v.Place }) {
		l.places = append(l.places, violationPlace{v, string(debug.Stack())})
	}
}

func (l *violationList) read() (places []violationPlace, total uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.places, l.total
}

// reportViolations logs the violations at new places, and adds them to the node's heartbeats. Call
// it in the core's goroutine.
func (r *Runtime) reportViolations() {
	places, _ := violations.read()
	m := r.node.Machine()
	for _, p := range places[len(m.Violations):] {
		r.log.Error(rule.Violated, "place", p.Place, "invariant", p.Invariant, "stack", p.stack)
		m.Violations = append(m.Violations, p.Error())
	}
}
