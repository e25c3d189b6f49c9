package sim

import (
	"slices"

	"clade/cluster/core"
	"clade/cluster/core/groups"
	"clade/cluster/core/wire"
	"clade/raid"
)

// cutRace has a write wait in a member's block map at the moment of its cut, which chance seldom
// does. The third host overwrites one sector of a block that an earlier set shares, and the order
// arrives while the owner reads the rest of that block.
type cutRace struct {
	order   groups.Order // until its first report has been lost, which prolongs the hold
	writing bool
	writes  uint64
}

// raceBlocks is how many blocks cutRace uses in turn, so that the owner's cache has none of them.
const raceBlocks = 200

// raceCut may take over the delivery of a message, and reports whether it has.
func (g *grouper) raceCut(from *process, m core.PeerOut) bool {
	r, o := &g.app.race, m.Msg.GroupOrder
	if report := m.Msg.GroupReport; report != nil && report.Order == r.order {
		r.order = groups.Order{}
		return true
	}
	hostBusy := r.writing || g.app.stopped || g.w.shape.volumes[0].tight
	if o == nil || o.Step != groups.Cut || m.Msg.Relay != nil || hostBusy || !g.rnd.chance(0.3) {
		return false
	}
	member := slices.Index(g.volumes, o.Vol)
	owner := g.owner(member)
	if owner == nil || !from.current() {
		return false
	}
	r.order, r.writing = *o, true
	r.writes++
	lba := copyLBA + (1+r.writes%raceBlocks)*sectorsEach
	g.app.request(2, member, valueWrite(r.writes, lba, 1), func() {
		value := r.writes
		r.writing = false
		if owner.holdsFor(o) {
			owner.input(func(int64) { owner.checkCutContains(o, lba, value) })
		}
	})
	owner.cutWhenWaiting(from.h.id(), o, g.w.sched.nowNs+2*ms)
	return true
}

// cutWhenWaiting delivers an order as soon as a request waits in the map, or else at latestNs.
func (p *process) cutWhenWaiting(from raid.NodeID, o *groups.Order, latestNs int64) {
	if v := p.recipient(o); v != nil && v.Map.Blocks.Waiting() == 0 && p.w.sched.nowNs < latestNs {
		p.after(20*us, func() { p.cutWhenWaiting(from, o, latestNs) })
		return
	}
	p.input(func(nowNs int64) { p.node.Peer(nowNs, from, &wire.PeerMessage{GroupOrder: o}) })
}

// holdsFor reports whether the hold that an order has begun still lasts.
func (p *process) holdsFor(cut *groups.Order) (holding bool) {
	if v := p.recipient(cut); v != nil && p.node.State().Groups.Begun(cut.Set) != nil {
		_, holding = v.Map.Blocks.Snapshots.Sets.HoldEndNs()
	}
	return holding
}

// checkCutContains reads a write that was acknowledged during a hold from the snapshot. Another
// member may still be cut after a write that depends on this one (G2).
func (p *process) checkCutContains(cut *groups.Order, lba, value uint64) {
	if !p.holdsFor(cut) {
		return
	}
	v := p.recipient(cut)
	name := p.node.State().Groups.Begun(cut.Set).Name
	if gen, ok := generationOf(v, name); ok && v.Serving {
		v.Map.Inspect(gen, lba*sectorBytes, sectorBytes, func(r raid.Completion) {
			if r.Kind == raid.DoneRead && valueAt(slices.Concat(r.Data...), lba) != value {
				p.w.fail("G2: set %s lacks a write that volume %d has acknowledged during its hold", name, cut.Vol)
			}
		})
	}
}

// recipient returns the owner that an order is for, or nil if the process does not run it.
func (p *process) recipient(order *groups.Order) *core.OwnerView {
	for _, o := range p.node.Owners(p.now()) {
		if o.Vol == order.Vol && o.Epoch == order.Epoch && o.Map != nil {
			return &o
		}
	}
	return nil
}
