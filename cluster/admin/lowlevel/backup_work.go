package lowlevel

import (
	"cmp"
	"slices"

	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
	"clade/raid/clustertime"
)

// Answer returns the work that a node offers to the agent. paused reports whether the owners of a
// series' volumes would refuse a snapshot now.
func (q *BackupPoll) Answer(state *membership.State, node raid.NodeID, clock clustertime.Clock,
	paused func(*membership.Series) bool) *BackupWork {
	b := state.Backups()
	out := &BackupWork{Cluster: report.UUIDText(state.ID()), ClusterName: state.Name, FeatureLevel: state.FeatureLevel,
		Versions: map[string]uint64{}, Checks: map[string]*membership.AgentCheck{}, Clock: clock}
	ids := append([]membership.UUID{state.Cluster}, state.Recoveries.Ancestors...)
	for _, id := range ids[:len(ids)-1] {
		out.Ancestors = append(out.Ancestors, report.UUIDText(id))
	}
	// Only so few are offered that every agent has a free place for them.
	open := slices.DeleteFunc(slices.Clone(b.Restores), func(x membership.BackupRestore) bool { return x.Ended })
	for _, x := range open[:min(len(open), membership.RunsPerLane)] {
		if q.Request == 0 && !x.Claim.Held(state) {
			out.Restores = append(out.Restores, x)
		}
	}
	for _, r := range b.Repositories {
		out.Versions[r.Name] = r.Version
		out.Runs = append(out.Runs, q.dueRuns(state, &r, clock, paused)...)
		check := b.Check(r.Name, node, q.Host)
		passed := check != nil && check.Done && check.Error == ""
		if !passed && q.Request == 0 {
			out.Checks[r.Name] = check
		}
	}
	return out
}

// dueRuns returns as many runs as the repository's lanes can take.
func (q *BackupPoll) dueRuns(state *membership.State, r *membership.Repository, clock clustertime.Clock,
	paused func(*membership.Series) bool) (runs []DueRun) {
	lanes := state.Lanes(r.Name, "")
	for _, x := range state.DueSeries(r.Name, clock) {
		wanted := q.Request == 0 || (x.Request.ID == q.Request && x.Request.Open())
		kind := lanes.Next(x, clock)
		if !wanted || x.Claim.Held(state) || kind == "" || (kind == membership.RunScheduled && paused(x)) {
			continue
		}
		lanes.Add(x, kind)
		count := cmp.Or(min(x.Verification.Left, r.SlicesPerDay()), r.SlicesPerDay())
		runs = append(runs, DueRun{Series: x, Kind: kind, Name: cmp.Or(x.Names(state)), Slices: count})
	}
	return runs
}

// ReportReply returns the response to a BackupReport whose command has led to a state.
func ReportReply(state *membership.State, c membership.Body) *membership.Series {
	switch c := c.(type) {
	case *membership.BackupBegin:
		return state.Backups().AnySeries(c.Series)
	case *membership.BackupAdmit:
		return state.Backups().AnySeries(c.Series)
	}
	return nil
}
