package sim

import (
	"fmt"
	"slices"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// empty evacuates a disk while the volumes are served.
func (o *operator) empty(d raid.DiskID) {
	asked := false
	o.want(&task{
		what: fmt.Sprintf("disk %d is emptied", d),
		done: func(s *membership.State) bool { return asked && s.UsedMiB(d) == 0 },
		next: func(s *membership.State) wire.AdminRequest {
			return proposal("disk_empty", &membership.DiskEvacuate{Disk: d, Gen: s.Disk(d).AttachGen})
		},
		then:    func() { o.w.count.hit("disk emptied") },
		replied: func() { asked = true },
	})
}

// mover plays an operator who starts and cancels migrations at random. After the faults, every
// migration that can complete must do so.
type mover struct {
	w     *world
	rnd   random
	asked []*process // the recipient of each unanswered request
	moved map[raid.VolumeID]uint64

	layouts float64 // the weight of layout changes among the commands; they dominate some runs
}

// moverLooksNs is the interval at which the placement of shards is checked.
const moverLooksNs = 20 * ms

// mover returns the run's mover, which is created on first use.
func (j *injector) mover() *mover {
	if j.moves == nil {
		j.moves = &mover{w: j.w, rnd: newRandom(j.w.shape.seed, "mover"), moved: map[raid.VolumeID]uint64{}}
		j.moves.layouts = pick(j.moves.rnd, 0.5, 4, 40)
		j.undo = append(j.undo, j.moves.finish)
		j.moves.look()
	}
	return j.moves
}

// command sends a random command.
func (m *mover) command(hit func(string, ...any)) {
	s := m.w.newestState()
	if s == nil || len(s.Disks) == 0 || len(s.Volumes) == 0 {
		return
	}
	c := m.choose(s)
	if _, err := plan.DryRun(s, c); err != nil && m.rnd.chance(0.8) { // otherwise, imitate a lost race
		return
	}
	p := m.w.operator.anyone(s)
	if p == nil {
		return
	}
	hit("operator: %s", c.Text(s))
	m.asked = append(m.asked, p)
	p.ask(proposal(c.CommandType(), c), func(r wire.AdminReply) {
		i := slices.Index(m.asked, p)
		m.asked = slices.Delete(m.asked, i, i+1)
		if r.Err == "" {
			m.w.count.hit(c.CommandType())
		}
	})
}

func (m *mover) choose(s *membership.State) membership.Command {
	r, d, v := m.rnd, pick(m.rnd, s.Disks...), pick(m.rnd, s.Volumes...)
	if m.w.shape.topology.classes && r.chance(0.3) {
		class := pick(r, membership.ClassSSD, membership.ClassHDD, membership.ClassAny)
		return &membership.VolumeMove{Vol: v.ID(), Class: class}
	}
	// These runs already remove disks and nodes, or need them all for the next volume.
	stay := m.w.shape.backsUp() || m.w.shape.loses || m.w.shape.features.has(featRecreate)
	switch r.weighted([]float64{4, 4, 1, 1, 3, 0.5, 1, 1, 1.5, m.layouts}) {
	case 0:
		return &membership.DiskEvacuate{Disk: d.ID, Gen: d.AttachGen}
	case 1:
		if undo := m.undo(s, nil); undo != nil {
			return undo
		}
	case 2:
		heir := pick(r, s.DisksOf(d.Node)...)
		return &membership.DiskEvacuate{Disk: d.ID, Gen: d.AttachGen, Replacement: heir, Remove: !stay && r.chance(0.3)}
	case 3:
		if !stay && len(s.Nodes) > 3 && !slices.ContainsFunc(s.Nodes, func(n membership.Node) bool { return n.Retires }) {
			return &membership.NodeRetire{Node: d.Node}
		}
	case 4:
		c := &membership.VolumeMove{Vol: v.ID()}
		for _, i := range r.Perm(len(s.Disks))[:min(len(s.Disks), v.Data.Layout.Width()+r.IntN(2))] {
			c.Disks = c.Disks.With(s.Disks[i].ID)
		}
		return c
	case 5:
		return &membership.SetMoving{Stopped: new(true)}
	case 6:
		return &membership.SetMoving{Rebalance: new(r.chance(0.8))}
	case 8:
		return &membership.VolumeMove{Vol: v.ID(), Parity: v.Data.Layout.M + pick(r, 1, 1, 1, 2)}
	case 9:
		if v.Choice.Layout.K == 0 || r.chance(0.15) {
			return &membership.VolumeMove{Vol: v.ID(), Layout: m.layout(s, v)}
		}
		return &membership.SetMoving{Stopped: new(r.chance(0.3))} // a pause leaves time for more faults
	}
	return &membership.SetMoving{Stopped: new(false), Fast: new(r.chance(0.5))}
}

// layout returns a layout that may fit the cluster. It has at least the volume's original parity,
// on which fault injection relies. On small disks, a thin volume never gets larger shards: they
// would fit while it is empty, but its hosts would later run out of space.
func (m *mover) layout(s *membership.State, v *membership.Volume) raid.Layout {
	l, domains := raid.Layout{M: v.Data.Layout.M}, len(s.Nodes)
	for _, x := range m.w.shape.volumes {
		if x.slot == v.Slot {
			l.M = x.m + pick(m.rnd, 0, 0, 1)
		}
	}
	if v.Domain == membership.DomainDisk {
		domains = len(s.Disks)
	}
	l.K = 1 + m.rnd.IntN(min(max(domains-l.M, 1), 5))
	if first := &m.w.shape.volumes[0]; first.tight && first.thin {
		l.K = max(l.K, first.k)
	}
	return l
}

// undo returns a command that cancels a random migration, or nil if there is none. If stuck is set,
// only that blocked migration is considered.
func (m *mover) undo(s *membership.State, stuck *plan.Blocked) membership.Command {
	var all []membership.Command
	for _, d := range s.Disks {
		if n := s.Node(d.Node); stuck != nil && stuck.Disk != d.ID {
			continue
		} else if d.Evacuating {
			all = append(all, &membership.DiskEvacuate{Disk: d.ID, Gen: d.AttachGen, Undo: true})
		} else if n != nil && n.Retires && !n.Leaving {
			all = append(all, &membership.NodeRetire{Node: n.ID, Undo: true})
		}
	}
	for _, v := range s.Volumes {
		if busy := v.Choice.Busy(); (stuck == nil && (busy || len(v.Choice.Disks) > 0)) ||
			(busy && stuck.Vol == v.ID()) {
			all = append(all, &membership.VolumeMove{Vol: v.ID(), Undo: true})
		}
	}
	if len(all) == 0 {
		return nil
	}
	return pick(m.rnd, all...)
}

// finish resumes the migrations, cancels those that lack space, and requires the rest to complete.
func (m *mover) finish() {
	said := false
	spread := m.rnd.chance(0.5)
	quiet := func() bool { return !slices.ContainsFunc(m.asked, func(p *process) bool { return !p.dead }) }
	late := false // the last request was sent with no other in flight that could override it
	m.w.operator.want(&task{
		what: "all moves end",
		done: func(s *membership.State) bool {
			plan := plan.Migrations(s, plan.CurrentOptions(s))
			return said && !s.Moving.Stopped && len(plan.Moves)+len(plan.Blocked) == 0 &&
				!slices.ContainsFunc(s.Nodes, func(n membership.Node) bool { return n.Retires }) &&
				!slices.ContainsFunc(s.Disks, func(d membership.Disk) bool {
					return d.Removes || d.Rebuilding || (d.Evacuating && placedMiB(s, d.ID) > 0)
				}) &&
				!slices.ContainsFunc(s.Volumes, func(v *membership.Volume) bool {
					return v.Choice.Busy() || v.Planned != nil || len(v.Data.Dests) > 0
				})
		},
		next: func(s *membership.State) wire.AdminRequest {
			var c membership.Command = &membership.SetMoving{Stopped: new(false), Rebalance: &spread}
			if plan := plan.Migrations(s, plan.Options{}); said && len(plan.Blocked) > 0 && plan.Blocked[0].NoSpace {
				if undo := m.undo(s, &plan.Blocked[0]); undo != nil {
					c = undo
				}
			}
			late = quiet()
			return proposal(c.CommandType(), c)
		},
		replied: func() { said = said || late },
	})
}

// look checks that no failure domain holds two shards of an extent, now or after the cutover. It
// also switches retired nodes off.
func (m *mover) look() {
	m.w.sched.after(moverLooksNs, m.look)
	s := m.w.newestState()
	if s == nil {
		return
	}
	for _, h := range m.w.hosts {
		if !h.off && s.Former(h.id()) && h.index < m.w.shape.nodes && !m.w.shape.backsUp() && m.rnd.chance(0.1) {
			m.w.count.hit("node retired")
			h.switchOff()
		}
	}
	for _, v := range s.Volumes {
		after := v.Data.Clone()
		if after.Exchangeable() {
			after.Exchange()
		}
		if v.Data.Recodes() && !v.Data.Exchangeable() {
			m.w.count.hit("volume grew on its way to another layout")
		}
		if v.Data.Recoding.Had > 0 {
			m.w.count.hit("copying to another layout began anew")
		}
		for i := range after.Extents {
			m.apart(s, v, v.Data.Extents[i].Shards)
			m.apart(s, v, after.Extents[i].Shards)
		}
		if v.Data.Moved > m.moved[v.ID()] {
			m.moved[v.ID()] = v.Data.Moved
			if v.Data.Unrotated > 0 {
				m.w.count.hit("round with more parity ended")
			}
			m.w.count.hit("round ended: " + string(v.MovesFor))
		}
	}
}

// apart checks that an extent's shards are in different failure domains. A disk that was missing in
// a recovery belongs to no node.
func (m *mover) apart(s *membership.State, v *membership.Volume, shards []raid.Placement) {
	for i, a := range shards {
		for _, b := range shards[:i] {
			x, y := s.Disk(a.Disk), s.Disk(b.Disk)
			if x == nil || y == nil || x == y || (!v.Separating && x.Node != 0 && v.Domain.Joins(s, x.Node, y.Node)) {
				m.w.fail("slot %d: disks %d and %d of one extent lie in one failure domain, or are no more (T13)", v.Slot, a.Disk, b.Disk)
			}
		}
	}
}

// moving is a profile that adds continuous migrations to the faults of another profile.
func moving(s *shape) {
	r := newRandom(s.seed, "moving")
	base := r.weighted([]float64{4, 2, 2, 1, 1})
	[]profile{stressed, damaged, spared, clocksStand, stressed}[base](s)
	if base == 4 { // only migrations and handoffs
		s.rates = [faultKinds]float64{faultHandoff: 0.2}
	}
	s.nodes, s.disksPerNode, s.spares, s.safetyNs = int(r.between(3, 5)), pick(r, 1, 2, 2), 0, r.between(6, 12)*second
	s.faultEachNs = r.between(100, 400) * ms
	if v := &s.volumes[0]; r.chance(0.6) { // several extents, and disks full enough to be rebalanced
		v.extentMiB, v.sizeMiB, s.disk.sizeMiB = uint32(v.k), v.k*int(r.between(2, 4)), 40
	}
	withMoves(s)
}

// withMoves adds migration commands to the faults of a shape.
func withMoves(s *shape) {
	all := 0.0
	for _, rate := range s.rates {
		all += rate
	}
	s.rates[faultEmpty], s.livenessNs = max(all*0.7, 1), 30*second
}

// healNs returns how long a disk must be lost before it is rebuilt on other disks; 0 means never.
func (s *shape) healNs() int64 {
	if s.rates[faultEmpty] == 0 {
		return 0
	}
	return s.spareNs
}
