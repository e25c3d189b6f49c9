package daemon

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"clade/cluster/core/alerts"
	"clade/cluster/core/report"
	"clade/cluster/daemon/notify"
	"clade/membership"
	"clade/raid"
)

func newNotifier(r *Runtime) *notify.Notifier {
	ask := func(ctx context.Context, to raid.NodeID, q json.RawMessage) (json.RawMessage, error) {
		return r.mesh.Ask(ctx, to, q)
	}
	targets := func(ctx context.Context) (membership.AlertTargets, error) {
		have, err := r.Credentials(ctx)
		return have.Alerts, err
	}
	announce := func(sends bool) { r.inbox.Put(func() { r.node.Machine().SendsAlerts = sends }) }
	return notify.New(notify.Options{Self: r.id.Node, Node: r.id.Name, Cluster: r.id.ClusterName, Dir: r.opt.Dir,
		Command: r.cfg.Notify, Log: r.log, Look: r.looks.forAlerts, Targets: targets, Ask: ask,
		Record: r.events.Record, Announce: announce})
}

// Notifier returns what sends this node's alerts.
func (r *Runtime) Notifier() *notify.Notifier { return r.looks.notifier }

// forAlerts returns the cluster as of the last second, or nil while the node starts.
func (l *looks) forAlerts() *notify.Look {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.last
	if p == nil || p.wallMs == 0 {
		return nil
	}
	return &notify.Look{Status: p.status, Own: p.ownAlerts(), WallMs: p.wallMs, Targets: p.state.Credentials.Alerts}
}

// ownAlerts is report.Status.Alerts for what only this node knows.
func (p *picture) ownAlerts() []report.Problem {
	return slices.Concat(p.own, report.Failures(p.notices))
}

// addAlertFailures makes the status say that alerts cannot be delivered, or have no target.
func (r *Runtime) addAlertFailures(p *picture) {
	s := p.status
	problems, notices := r.looks.notifier.Failures()
	s.Problems, s.Notices = append(s.Problems, problems...), append(s.Notices, notices...)
	if len(problems) > 0 && s.Health == "healthy" {
		s.Health = "degraded"
	}
	notifies := func(n membership.Node) bool { return n.Duties&membership.DutyAlerts != 0 }
	if p.state.Has(membership.CapAlerts) && !p.state.Credentials.Alerts.Exist() && r.cfg.Notify == "" &&
		!slices.ContainsFunc(p.state.Nodes, notifies) {
		s.Notices = append(s.Notices, report.Problem{Key: "no-alerts", What: report.NoAlertsText,
			Do: report.NoAlertsAdvice, Alerting: report.Alerting{Quiet: report.QuietChoice}})
	}
}

// storageNotices reports files of the data directory that cannot be written.
func (r *Runtime) storageNotices() (out []report.Problem) {
	for _, x := range []struct {
		what string
		err  error
	}{{"events", r.events.StoreError()}, {"keys", r.keys.SaveError()}} {
		if x.err != nil {
			out = append(out, report.Problem{Key: "unstored-" + x.what,
				What: fmt.Sprintf("this node cannot store its %s: %v", x.what, x.err),
				Do:   "check the space and the permissions of its data directory; the node keeps trying"})
		}
	}
	return out
}

// collectAlerts returns the metrics of the alert targets.
func collectAlerts(n *notify.Notifier) (out []prometheus.Metric) {
	for _, c := range alerts.Channels {
		if d := n.Delivery(c); len(d.Nodes) > 0 {
			out = append(out, gauge("clade_alert_target_failing", "1 while deliveries to an alert target fail.",
				b2f(d.Failure != ""), "target", string(c)))
		}
	}
	return out
}

// NoteBackupAgents lets the cluster know whether any backup agent asks this node for work.
func (r *Runtime) NoteBackupAgents(connected bool) {
	r.inbox.Put(func() { r.node.Machine().NoBackupAgent = !connected })
}
