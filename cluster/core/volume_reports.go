package core

import (
	"cmp"
	"reflect"
	"slices"

	"clade/cluster/core/front"
	"clade/cluster/core/report"
	"clade/cluster/core/sanpaths"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// Owners report on their volumes in heartbeats, 20 times a second. To a peer that has all of them,
// a node sends only the reports that have changed. A peer that has missed a change treats all of
// that node's reports as unknown (A9), and says so in its own heartbeat. It then gets the whole set
// again. The set includes the node's NVMe controllers.

// reportSet holds the volume reports of one node.
type reportSet struct {
	seq     uint64
	unknown bool       // a change was missed
	all     reportList // outdated while unknown
	notable reportList // the reports that the planner and reclaimStep need: see notable

	whole []wire.VolumeReport // all, as a heartbeat carries them; never modified; nil: outdated

	controllers controllerSet // outdated while unknown
	sessions    sessionSet    // likewise
}

// reportList is sorted by volume. The reports are never modified.
type reportList []*wire.VolumeReport

func (l reportList) index(id raid.VolumeID) (int, bool) {
	return slices.BinarySearchFunc(l, id, func(r *wire.VolumeReport, id raid.VolumeID) int {
		return cmp.Compare(r.Vol, id)
	})
}

func (l reportList) of(id raid.VolumeID) *wire.VolumeReport {
	i, ok := l.index(id)
	if !ok {
		return nil
	}
	return l[i]
}

// with stores the report on a volume, or removes it if r is nil.
func (l reportList) with(id raid.VolumeID, r *wire.VolumeReport) reportList {
	switch i, ok := l.index(id); {
	case ok && r == nil:
		return slices.Delete(l, i, i+1)
	case ok:
		l[i] = r
	case r != nil:
		return slices.Insert(l, i, r)
	}
	return l
}

// notable reports whether a report calls for a decision, or may change as time passes.
func notable(r *wire.VolumeReport) bool {
	return r.FenceSeen != 0 || r.CalmNs != 0 || r.Suspended != "" || r.Unreached || r.Throttle.Lately || lowOnSpace(r)
}

func (t *reportSet) put(id raid.VolumeID, r *wire.VolumeReport) {
	t.all, t.whole = t.all.with(id, r), nil
	if r != nil && !notable(r) {
		r = nil
	}
	t.notable = t.notable.with(id, r)
}

// take follows a peer's heartbeat. sameTerm says that the previous one came from the same term.
func (t *reportSet) take(hb *wire.Heartbeat, sameTerm bool) {
	changes := hb.Sync.Changes
	switch {
	case changes == nil:
		*t = reportSet{}
		changes = &wire.ReportChanges{Changed: hb.Volumes, Controllers: hb.Sync.Controllers, Sessions: hb.Sync.Sessions}
	case t.unknown || !sameTerm || changes.From != t.seq:
		if !sameTerm {
			t.controllers = controllerSet{} // they may have ended with their process
			t.sessions = sessionSet{}
		}
		t.unknown, t.notable, t.whole = true, nil, nil
		return
	}
	t.seq = hb.Sync.Seq
	t.controllers.apply(changes.Controllers)
	t.sessions.apply(changes.Sessions)
	for _, id := range changes.Gone {
		t.put(id, nil)
	}
	for i := range changes.Changed {
		t.put(changes.Changed[i].Vol, &changes.Changed[i])
	}
}

// of returns the report on a volume, or nil if there is none or it is unknown.
func (t *reportSet) of(id raid.VolumeID) *wire.VolumeReport {
	if t.unknown {
		return nil
	}
	return t.all.of(id)
}

// complete returns a copy of a heartbeat with all known reports, instead of the changes.
func (t *reportSet) complete(hb *wire.Heartbeat) *wire.Heartbeat {
	if hb == nil {
		return nil
	}
	if t.whole == nil && !t.unknown {
		for _, r := range t.all {
			t.whole = append(t.whole, *r)
		}
	}
	full := *hb
	full.Volumes, full.Sync.Changes = t.whole, nil
	full.Sync.Controllers = t.controllers.snapshot()
	full.Sync.Sessions = t.sessions.snapshot()
	return &full
}

// about is like complete, but includes only the reports on some volumes.
func (t *reportSet) about(hb *wire.Heartbeat, volumes []*membership.Volume) *wire.Heartbeat {
	if hb == nil {
		return nil
	}
	part := *hb
	part.Volumes, part.Sync.Changes = nil, nil
	for _, v := range volumes {
		if r := t.all.of(v.ID()); r != nil && !t.unknown {
			part.Volumes = append(part.Volumes, *r)
		}
	}
	part.Sync.Controllers = t.controllers.snapshot()
	part.Sync.Sessions = t.sessions.snapshot()
	return &part
}

// ownReports is the set of this node's own reports.
type ownReports struct {
	reportSet
	// stale lists the volumes that have left the ready list since the last heartbeat, because they
	// have fallen asleep or were deleted.
	stale []raid.VolumeID

	wholeNs int64  // when a heartbeat last was allowed to carry the whole set
	round   uint64 // counts the calls of refresh
	events  hostEvents
}

// More than wholeReportsMax reports need feature level 11, where all peers understand changes.
const wholeReportsMax, wholeReportsEveryNs = 256, second

// mayComplete reports whether this heartbeat may carry the whole set to the peers that need it. A
// large set is sent rarely. A peer that is silent because it is overloaded would otherwise get
// twenty a second, and never recover.
func (t *ownReports) mayComplete(nowNs int64) bool {
	if max(len(t.all), len(t.controllers.byVolume)) > wholeReportsMax && nowNs-t.wholeNs < wholeReportsEveryNs {
		return false
	}
	t.wholeNs = nowNs
	return true
}

// refreshedMax bounds the ready volumes that a heartbeat looks at besides the notable ones. If
// there are more, as when thousands wait for a resync, they take turns.
const refreshedMax = 256

// refresh updates the set, and returns what has changed. It skips the sleeping volumes, whose
// reports cannot have changed unless they are notable.
func (t *ownReports) refresh(nowNs int64, vols volumes, fr *front.Front, san *sanpaths.Watch) wire.ReportSync {
	ids := t.stale
	rounds := uint64(1 + fr.Schedule.Len()/refreshedMax)
	t.round++
	for v := range fr.Schedule.Ready() {
		if (uint64(v.ID)+t.round)%rounds == 0 {
			ids = append(ids, v.ID)
		}
	}
	for _, r := range t.notable {
		ids = append(ids, r.Vol)
	}
	slices.Sort(ids)
	changes := &wire.ReportChanges{From: t.seq}
	for _, id := range slices.Compact(ids) {
		r := vols.of(id).heartbeatReport(nowNs, san)
		if reflect.DeepEqual(r, t.all.of(id)) {
			continue
		}
		t.put(id, r)
		t.seq = changes.From + 1
		if r == nil {
			changes.Gone = append(changes.Gone, id)
		} else {
			changes.Changed = append(changes.Changed, *r)
		}
	}
	t.stale = ids[:0]
	return wire.ReportSync{Seq: t.seq, Changes: changes}
}

// heartbeatReport returns what heartbeats say of a volume, or nil. v may be nil.
func (v *volume) heartbeatReport(nowNs int64, san *sanpaths.Watch) *wire.VolumeReport {
	if v != nil && v.Conf.Data.Active {
		v.behind = nil
	}
	if v == nil || (v.Owner == nil && v.fence == 0 && v.behind == nil && v.stoppedBy() == nil) {
		return nil
	}
	r := v.report(nowNs, san)
	r.CalmNs -= r.CalmNs % second // or every volume that is in use would change with each heartbeat
	return &r
}

// followed lists the peers whose reports this node has.
func (b *peerBook) followed() (out []membership.NodeTerm) {
	for i := range b.rows {
		if x := &b.rows[i]; x.id != b.self && x.hb != nil && !x.reports.unknown {
			out = append(out, membership.NodeTerm{Node: x.id, Term: x.term})
		}
	}
	return out
}

// heartbeatFor returns this node's heartbeat in the form that a peer needs. A peer that has not
// been heard lately may be unable to say that it has missed a change.
func (b *peerBook) heartbeatFor(nowNs int64, peer raid.NodeID, hb *wire.Heartbeat) *wire.Heartbeat {
	x, self := b.last(peer), membership.NodeTerm{Node: b.self, Term: hb.Term}
	follows := x != nil && x.hb != nil && nowNs-x.heard < plan.SuspectNs && slices.Contains(x.hb.Sync.Follows, self)
	if follows {
		return hb
	}
	return b.own.complete(hb)
}

// catchingUp reports whether the reports of a live peer are unknown for the moment.
func (b *peerBook) catchingUp(nowNs int64) bool {
	return slices.ContainsFunc(b.rows, func(x peerRow) bool {
		return x.reports.unknown && nowNs-x.heard < report.NodeDownNs
	})
}
