package core

import (
	"cmp"
	"slices"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// peerBook has what was last heard from each node of the cluster, this one included.
type peerBook struct {
	self    raid.NodeID
	own     ownReports
	rows    []peerRow // sorted by node
	sent    sentLoads
	hosts   recentHosts
	seen    sightings
	machine Machine // what this node reports about its own machine
	clock   clusterClock
}

type peerRow struct {
	id      raid.NodeID
	term    raid.Term
	heard   int64
	stall   plan.Stall
	voteNs  int64 // when its voter last answered a request to end a term
	termNs  int64 // when its present term was applied here
	resets  bool
	lv      uint64
	hb      *wire.Heartbeat // read its volume reports from reports
	reports *reportSet
	load    *wire.Load // as last reported; nil: never
	before  *wire.Load // the load before that; nil: none
	strain  report.Strain

	aheadMs int64 // how far its wall clock is ahead of this node's
}

// connectedTo reports whether the node's last heartbeat lists a peer. r may be nil.
func (r *peerRow) connectedTo(id raid.NodeID) bool {
	return r != nil && r.hb != nil && slices.Contains(r.hb.Peers, id)
}

// knows reports whether this heartbeat or a later one of its term has arrived. r may be nil.
func (r *peerRow) knows(hb *wire.Heartbeat) bool {
	return r != nil && r.hb != nil && r.term == hb.Term && r.hb.ID >= hb.ID
}

func (b *peerBook) index(id raid.NodeID) (int, bool) {
	return slices.BinarySearchFunc(b.rows, id, func(r peerRow, id raid.NodeID) int { return cmp.Compare(r.id, id) })
}

// last returns what was last heard from a node, nil for nothing.
func (b *peerBook) last(id raid.NodeID) *peerRow {
	if i, ok := b.index(id); ok {
		return &b.rows[i]
	}
	return nil
}

// row is like last, but adds a row if there is none; nil if there are too many.
func (b *peerBook) row(id raid.NodeID) *peerRow {
	i, ok := b.index(id)
	if !ok {
		if len(b.rows) >= membership.MaxNodes {
			return nil
		}
		b.rows = slices.Insert(b.rows, i, peerRow{id: id, reports: &reportSet{}})
		if id == b.self {
			b.rows[i].reports = &b.own.reportSet
		}
	}
	return &b.rows[i]
}

// forget removes a node that has left the cluster.
func (b *peerBook) forget(id raid.NodeID) {
	delete(b.seen, id)
	b.rows = slices.DeleteFunc(b.rows, func(r peerRow) bool { return r.id == id })
}

// heard notes a heartbeat, and returns the one before it of the same process, if there was one. An
// old one is not noted.
func (b *peerBook) heard(nowNs int64, from raid.NodeID, hb *wire.Heartbeat) (before *wire.Heartbeat, ok bool) {
	r := b.row(from)
	if r == nil || hb.Term < r.term {
		return nil, false
	}
	if hb.Term == r.term { // another process has opened its disks again
		before = r.hb
	}
	if from != b.self {
		b.hosts.follow(r, hb)
		r.reports.take(hb, before != nil)
	}
	b.seen.note(nowNs, hb.Peers...) // these include nodes that have no term yet
	b.hosts.shutDown(nowNs, hb.Sync.ShutDown)
	if r.hb != nil {
		r.stall.Note(nowNs, nowNs-r.heard)
	}
	r.term, r.heard, r.resets, r.lv, r.hb = hb.Term, nowNs, false, hb.LV, hb
	load := completeLoad(r.load, hb.Load)
	if load != nil {
		r.before, r.load = r.load, load
		r.load.Node = from
	}
	return before, true
}

// present returns the heartbeats of the nodes that were heard recently, except one node.
func (b *peerBook) present(nowNs int64, except raid.NodeID) (out []*wire.Heartbeat) {
	for i := range b.rows {
		if x := &b.rows[i]; x.id != except && x.hb != nil && nowNs-x.heard < report.NodeDownNs {
			out = append(out, x.hb)
		}
	}
	return out
}

// loads returns the latest load of each node. Nodes of older releases do not send any.
func (b *peerBook) loads() (out []wire.Load) {
	for i := range b.rows {
		if l := b.rows[i].load; l != nil {
			out = append(out, *l)
		}
	}
	return out
}

// scrubbed returns the progress of scrubbing a volume that the owner of the latest epoch after the
// given one has reported, otherwise last.
func (b *peerBook) scrubbed(vol raid.VolumeID, epoch raid.Epoch, last raid.ScrubStatus) raid.ScrubStatus {
	for i := range b.rows {
		r := b.rows[i].reports.all.of(vol) // outdated progress is better than none
		if r != nil && r.Epoch > epoch && r.Scrub.Total > 0 {
			last, epoch = r.Scrub, r.Epoch
		}
	}
	return last
}

// judge adds to h what the heartbeats say of nodes and volumes.
func (b *peerBook) judge(h *plan.Health, s *membership.State) {
	for i := range b.rows {
		x := &b.rows[i]
		m := plan.NodeHealth{Node: x.id, Term: x.term, HeartbeatNs: x.heard, TermNs: x.termNs, Resets: x.resets,
			LV: x.lv, Stall: x.stall}
		if x.hb != nil {
			m.Reach, m.Starved, m.Prompt = x.hb.Reach, x.strain.Starving(), x.strain.Prompt()
			m.Apart = x.hb.Apart
			if x.id == b.self && x.load != nil {
				h.LogWriteNs = x.load.Log.LeastNs
			}
			m.Controllers, m.Outdated = x.reports.controllers.byVolume, x.reports.unknown
			for _, p := range x.hb.Paths {
				m.CarrierLosses += p.CarrierLosses
				m.Paths = append(m.Paths, plan.PathHealth{Carrier: p.Carrier, MTUOK: p.MTUOK,
					BeaconNs: since(x.heard, p.BeaconAge), InitiatorNs: since(x.heard, p.InitiatorAge), Full: p.Full,
					SmallOnly: p.SmallOnly, Clients: p.Clients})
			}
			for _, q := range x.hb.Silent {
				heard := plan.HeardBeacon{Node: q.Node, Path: int(q.Path), AtNs: since(x.heard, max(q.Ns, 0)),
					Missed: -1}
				if q.Counts {
					heard.Missed = int(q.Missed)
				}
				m.Heard = append(m.Heard, heard)
			}
			for _, v := range x.reports.notable {
				said := plan.VolumeHealth{Vol: v.Vol, FenceSeen: v.FenceSeen}
				if mv := s.Volume(v.Vol); mv != nil && mv.Data.Epoch == v.Epoch {
					// The last report of a previous owner is ignored.
					said.CalmNs, said.Suspended, said.Unreached = v.CalmNs, v.Suspended != "", v.Unreached
					said.Halted = v.Halted
				}
				h.Volumes = append(h.Volumes, said)
			}
		}
		h.Nodes = append(h.Nodes, m)
	}
}

func since(heard, age int64) int64 {
	if age < 0 {
		return 0
	}
	return max(heard-age, 1)
}

// passLinkHolds tells a new leader's planner the holds that earlier leaders have last reported.
func (b *peerBook) passLinkHolds(p *plan.Planner) {
	for i := range b.rows {
		if r := &b.rows[i]; r.hb != nil {
			p.AdoptLinkHolds(r.hb.LinkHolds, r.heard)
		}
	}
}
