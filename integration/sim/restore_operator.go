package sim

import (
	"cmp"
	"fmt"
	"slices"

	"clade/cluster/core/report"
	"clade/membership"
)

// unhealthy returns what keeps the cluster from full service with all its machines, or "".
func (r *restorer) unhealthy() string {
	w := r.w
	if why := cmp.Or(w.unserved(), w.operator.busy()); why != "" {
		return why
	}
	if name := w.unfilled(); name != "" {
		return name + " has stale disks"
	}
	for _, h := range w.hosts {
		if h.proc == nil || h.proc.bootedTerm == 0 {
			return fmt.Sprintf("node %d has no lease term", h.index+1)
		}
	}
	if slices.ContainsFunc(w.newestState().Nodes, func(n membership.Node) bool { return n.Leaving }) {
		return "a replaced node has not left"
	}
	return ""
}

// becomesHealthy waits until the cluster is healthy, and has served new requests to all volumes.
func (r *restorer) becomesHealthy(withinNs int64) bool {
	w, fromNs := r.w, r.w.sched.nowNs
	for ; w.sched.nowNs < fromNs+withinNs; w.sleep(100 * ms) {
		if s := w.newestState(); s != nil && w.operator.busy() == "" {
			r.switchSite(false)
		}
		if r.unhealthy() == "" && !slices.ContainsFunc(r.ledgers, func(l *ledger) bool { return l.lastNs < fromNs }) {
			return true
		}
	}
	return false
}

func (r *restorer) awaitHealth() {
	if r.becomesHealthy(60 * second) {
		return
	}
	for _, h := range r.w.hosts {
		if p := h.proc; p != nil {
			p.note("status: %+v", report.Judge(p.node.View(p.now())).Problems)
		}
	}
	r.w.fail("liveness: %s", cmp.Or(r.unhealthy(), "hosts get no answers"))
}

// repair returns the cluster to health. If mayStop is false, that must need no decision about data.
func (r *restorer) repair(mayStop bool) bool {
	if mayStop {
		return r.becomesHealthy(10 * second)
	}
	for _, h := range r.restored {
		if s := r.w.newestState(); s.Former(h.id()) {
			r.reinstall(h)
		}
	}
	r.awaitHealth()
	return true
}
