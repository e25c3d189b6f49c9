package core

import (
	"slices"

	"clade/cluster/core/report"
	"clade/raid"
)

// View returns what this node knows of the cluster now. It is quick. To judge it takes longer, so
// another goroutine should do that: see Judge. If volumes are named, the view is narrowed to them:
// see report.View.Select.
func (n *Node) View(nowNs int64, volumes ...string) *report.View {
	w := n.viewOfNodes(nowNs)
	if len(volumes) > 0 {
		w.Select(volumes)
	}
	for i := range w.Heard {
		reports := n.book.rows[i].reports
		if w.Partial() {
			w.Heard[i].Said = reports.about(w.Heard[i].Said, w.State.Volumes)
		} else {
			w.Heard[i].Said = reports.complete(w.Heard[i].Said)
		}
	}
	w.Volumes = make([]report.KnownVolume, 0, len(w.State.Volumes))
	for _, row := range w.State.Volumes {
		v := n.vols.of(row.ID())
		known := report.KnownVolume{Clients: n.front.Clients.Of(nowNs, v.Volume), IO: v.IO}
		known.InCutover = v.cutoverNs != 0 && nowNs-v.cutoverNs < cutoverGraceNs
		for _, x := range v.Snapshots() {
			known.Shown = append(known.Shown, n.front.Clients.Of(nowNs, x))
		}
		if v.Owner != nil {
			r := v.report(n.now, &n.san)
			known.Owned = &r
			n.front.Clients.Look(nowNs, v.Volume, &known)
		}
		w.Volumes = append(w.Volumes, known)
	}
	return w
}

// viewOfNodes returns a View without the volumes and their reports, which take most of the time.
func (n *Node) viewOfNodes(nowNs int64) *report.View {
	lead := n.group.LiveLeader(nowNs)
	w := &report.View{NowNs: nowNs, Self: n.opt.ID, Addr: n.opt.Info.Addr, State: n.group.State().Clone(), Leader: lead,
		Stats:      n.front.Stats,
		LeaseValid: n.lease.Valid(nowNs), LeaseLeastNs: n.lease.LeastNs(),
		Refused:   whyRefused(n.group.State().Former(n.opt.ID), n.lease.Refused()),
		Connected: slices.Clone(n.peers.conn), Open: slices.Clone(n.disks.open), Reach: slices.Clone(n.reach()),
		Notes:          slices.Clone(n.disks.notes),
		BeatsPerSecond: int(second / n.opt.HeartbeatNs)}
	w.SAN = report.SANView{Paths: n.opt.Paths, Plan9: n.front.Plan9(nowNs), HearsQuorum: n.san.HearsQuorum(nowNs),
		HearsSender: n.san.HearsSender(nowNs)}
	w.WallMs, w.News = n.ClusterTimeMs(nowNs), report.News(n.admin.news)
	w.Zones = n.book.clock.zones
	ownAheadMs := n.book.machine.wallMs(nowNs) - w.WallMs
	w.Log = report.OwnLog{LogTimes: n.lease.Log.Times(nowNs), Hangs: n.standsAside()}
	w.Log.Outdated = n.ready.outdated() && w.State.Initialised() && !n.group.Replaying()
	w.Log.BackupsLate = n.front.Copies.Late(nowNs, backupsLostNs)
	w.Conflicts = shelfConflicts(&n.san, nowNs)
	if d := n.Divergence(); d != nil {
		w.Refused = report.Diverged(d)
	}
	for i := range n.book.rows {
		x := &n.book.rows[i]
		w.Heard = append(w.Heard, report.Heard{Node: x.id, Term: x.term, TermNs: x.termNs, AtNs: x.heard,
			Said: x.hb,
			Load: x.load, LoadBefore: x.before, Lapses: x.strain.Lapses(nowNs), Restarts: x.strain.Restarts(nowNs),
			Waited: x.strain.Waited(nowNs), Starved: x.strain.Starved(nowNs), Starts: x.strain.Starts(nowNs),
			PlannedStarts: x.strain.PlannedStarts(nowNs),
			Beats:         x.strain.Beats(), AheadMs: ownAheadMs + x.aheadMs, Overload: x.strain.Overload})
	}
	return w
}

// Hears reports whether a node can be serving, as far as this one knows: this node itself if it has
// a lease, another if it was heard recently.
func (n *Node) Hears(id raid.NodeID, nowNs int64) bool {
	if id == n.opt.ID {
		return n.lease.Valid(nowNs)
	}
	h := n.book.last(id)
	return h != nil && h.hb != nil && nowNs-h.heard < report.NodeDownNs
}
