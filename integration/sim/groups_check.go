package sim

import (
	"fmt"
	"slices"

	"clade/cluster/core"
	"clade/cluster/core/groups"
	"clade/membership"
	"clade/raid/blockmap"
)

// groupCheck is what the checker knows about the sets of a run.
type groupCheck struct {
	cluster membership.UUID // and applied identify the newest state that it has followed
	applied uint64
	ready   []*membership.Set // in that state

	captures map[membership.SetID]*capture // all sets that were ever begun; only for lookups
	unread   []*capture
	clones   *capture
	decided  decidedRollback

	promised []*membership.Set         // reported as taken, or ready when a recovery forgot them
	refused  []string                  // names that were reported as not taken
	deleted  map[membership.SetID]bool // their deletion was requested
}

// decidedRollback is the last rollback that Raft has decided.
type decidedRollback struct {
	undo    *capture                  // nil: it has finished
	pending int                       // members that have not been rolled back
	late    *membership.GroupRollback // a second decision for the same request
}

// holdLimitNs is the longest pause that the manual promises.
const holdLimitNs = 200 * ms

// afterStep follows the state of a process that has just had its turn, and checks its holds.
func (g *grouper) afterStep(p *process, thorough bool) {
	if s := p.node.State(); s.Groups.Group(theGroup) != nil && (s.ID() != g.cluster || s.Applied > g.applied) {
		if s.ID() != g.cluster {
			g.followRecovery(s)
		}
		g.cluster, g.applied, g.ready = s.ID(), s.Applied, s.Groups.Sets
		g.followSets(s)
		g.followRollback(s)
		g.followClones(s)
	}
	if !thorough {
		return
	}
	for _, o := range p.node.Owners(p.now()) {
		if o.Map == nil {
			continue
		}
		endNs, holding := o.Map.Blocks.Snapshots.Sets.HoldEndNs()
		if heldNs := p.now() - (endNs - blockmap.HoldMaxNs); holding && heldNs > holdLimitNs {
			g.w.fail("node %d has held the writes of volume %d for %d ms", p.index+1, o.Vol, heldNs/ms)
		}
	}
}

// followRecovery notes the sets that were ready, and that the recovered state lacks.
func (g *grouper) followRecovery(s *membership.State) {
	g.decided.late = nil // no message of the previous cluster reaches this one
	for _, set := range g.ready {
		if s.Groups.Set(set.ID) == nil {
			g.promised = append(g.promised, set)
			g.w.count.hit("set forgotten by a recovery")
		}
	}
}

// owner returns the process that owns a member, or nil.
func (g *grouper) owner(member int) *process {
	if s := g.w.newestState(); s != nil && s.Volume(g.volumes[member]) != nil {
		return g.w.ownerOf(s.Volume(g.volumes[member]).Data)
	}
	return nil
}

// releasing notes whether a member's hold has ended before its release is first sent.
func (g *grouper) releasing(o *groups.Order) {
	c, member := g.captures[o.Set], slices.Index(g.volumes, o.Vol)
	if c == nil || c.released[member] {
		return
	}
	p := g.owner(member)
	c.released[member] = true
	c.expired = c.expired || (p != nil && p.recipient(o) != nil && !p.holdsFor(o))
}

// backedUp takes a state that a disk has stored as a metadata backup.
func (g *grouper) backedUp(s *membership.State) {
	if c := g.undoIn(s); c != nil {
		c.backedUp = true
	}
}

// undoIn returns the undo set of the rollback that is in progress in a state, or nil.
func (g *grouper) undoIn(s *membership.State) *capture {
	if group := s.Groups.Group(theGroup); group != nil && group.Rollback != nil {
		return g.captures[group.Rollback.Undo.ID]
	}
	return nil
}

// followSets notes which steps a set may show: it is cut after its row exists, and before it is
// ready.
func (g *grouper) followSets(s *membership.State) {
	if len(s.Groups.Taking) > 1 { // all sets have the same volumes
		g.w.fail("G7: %d sets are being taken", len(s.Groups.Taking))
	}
	for _, set := range slices.Concat(s.Groups.Taking, s.Groups.Sets) {
		c := g.captures[set.ID]
		if c == nil && set.Kind != membership.SetUndo {
			c = g.newCapture(set)
			g.w.count.hit("set begun")
			g.provoke(0.15)
		}
		if s.Groups.Begun(set.ID) != nil {
			c.void = c.void || g.messages.moved(s, set)
		} else if c != nil && c.to < 0 {
			if c.expired {
				g.w.fail("G3: set %s is ready although a hold had ended before its release", set.Name)
			}
			if c.void {
				g.w.fail("G4: set %s is ready although a member has changed its owner since the cut", set.Name)
			}
			c.to, g.unread = g.app.sent(), append(g.unread, c)
			g.w.count.hit(fmt.Sprint("set ready: ", set.Kind))
		}
		incomplete := slices.ContainsFunc(set.Members, func(m membership.SetMember) bool { return m.Lost })
		if incomplete && !g.w.shape.recovers && !g.app.rewound() {
			g.w.fail("set %s is incomplete", set.Name)
		}
	}
}

func (g *grouper) newCapture(set *membership.Set) *capture {
	c := &capture{name: "set " + set.Name, snapshot: set.Name, set: set.ID, volumes: g.volumes,
		from: g.app.done, to: -1}
	g.captures[set.ID] = c
	return c
}

// followRollback makes a rollback a step of the application's history.
func (g *grouper) followRollback(s *membership.State) {
	a, r := g.app, s.Groups.Group(theGroup).Rollback
	switch {
	case r != nil && g.captures[r.Undo.ID] == nil:
		if g.rollback.target == nil || g.rollback.target.set != r.Target {
			g.w.fail("the group is rolled back although no request for that is open")
		}
		g.decided.undo = g.newCapture(r.Undo)
		g.decided.undo.to, a.images = a.sent(), append(a.images, g.rollback.target.image)
		g.w.history.rolledBack = true
		g.decided.pending = len(g.volumes)
		g.decided.late = &membership.GroupRollback{Set: r.Target, Version: s.Groups.Group(theGroup).Version - 1,
			Name: "late"}
		g.provoke(0.6)
	case r != nil && len(r.Pending) < g.decided.pending:
		g.decided.pending = len(r.Pending)
		g.memberRolledBack(g.undoIn(s))
	case r != nil || g.decided.undo == nil:
	case s.Groups.Set(g.decided.undo.set) != nil:
		g.memberRolledBack(g.decided.undo)
		g.unread, g.decided.undo, a.done = append(g.unread, g.decided.undo), nil, a.sent()
		g.w.count.hit("group rolled back")
		a.reopen()
	default: // no member may have been rolled back
		g.decided.undo, a.images = nil, append(a.images, a.images[a.done])
		a.done = a.sent()
		g.w.count.hit("rollback forgotten by a recovery")
		a.reopen()
	}
}

func (g *grouper) memberRolledBack(undo *capture) {
	if g.w.shape.recovers && !undo.backedUp {
		g.w.fail("G13: a member is rolled back, but no metadata backup has the decision")
	}
	g.w.count.hit("member rolled back")
}

// followClones checks that there are clones of all members or of none, and has them read.
func (g *grouper) followClones(s *membership.State) {
	group := s.Groups.Named("clones")
	clones := len(s.Volumes) - len(g.volumes)
	switch {
	case clones == 0 && group == nil, g.clones != nil:
	case group == nil || clones != len(g.volumes):
		g.w.fail("%d of %d volumes were cloned", clones, len(g.volumes))
	default:
		of := g.captures[membership.SetOf(s.Volume(group.Volumes[0]).Origin.Snapshot)]
		g.clones = &capture{name: "the clone of " + of.name, volumes: group.Volumes, from: of.from, to: of.to}
		g.unread = append(g.unread, g.clones)
		g.w.count.hit("group cloned")
	}
}

// inspectNew reads the captures that have not been judged, unless they were deleted first.
func (g *grouper) inspectNew(s *membership.State) {
	g.unread = slices.DeleteFunc(g.unread, func(c *capture) bool {
		if c.sound {
			g.w.count.hit("consistent state read")
		}
		return c.sound || (c.set != membership.SetID{} && s.Groups.Set(c.set) == nil && s.Applied == g.applied)
	})
	for _, c := range g.unread {
		g.app.inspect(s, c)
	}
}

// anyFull reports whether writes to any volume wait for space.
func (w *world) anyFull() bool {
	full := func(o core.OwnerView) bool { return o.Space != nil && o.Space.Full }
	return slices.ContainsFunc(w.hosts, func(h *host) bool {
		return h.proc != nil && slices.ContainsFunc(h.proc.node.Owners(h.proc.now()), full)
	})
}

// unwell returns what is still under way or left behind, or "".
func (g *grouper) unwell() string {
	s := g.w.newestState()
	switch {
	case len(g.unread) > 0:
		return g.unread[0].name + " cannot be read"
	case len(s.Groups.Taking) > 0:
		return "set " + s.Groups.Taking[0].Name + " is still being taken"
	case s.Groups.Group(theGroup).Rollback != nil:
		return "the rollback has not finished"
	}
	for _, name := range g.refused {
		if s.Groups.SetNamed(theGroup, name) != nil || s.Groups.SetNamed(0, name) != nil {
			g.w.fail("set %s exists although its request was refused", name)
		}
	}
	for _, vol := range g.volumes {
		p := g.w.ownerOf(s.Volume(vol).Data)
		for _, o := range p.node.Owners(p.now()) {
			if o.Vol != vol || o.Map == nil {
				continue
			}
			have, known := o.Map.Blocks.Snapshots.Have()
			if why := g.mismatch(s, s.Volume(vol), have.Snapshots); why != "" || !known {
				return fmt.Sprintf("volume %d: its snapshots are unknown or wrong: %s", vol, why)
			}
		}
	}
	return ""
}

// mismatch compares a volume's snapshots with the sets. Aborted and deleted sets must leave nothing
// behind, and no recovery may cost the snapshots of a set that was promised.
func (g *grouper) mismatch(s *membership.State, v *membership.Volume, have []blockmap.Snapshot) string {
	for _, x := range have {
		if x.Flags&blockmap.Grouped != 0 && s.Groups.SetWith(v.ID(), x.ID) == nil {
			return x.Name + " belongs to no set"
		}
	}
	for _, set := range slices.Concat(s.Groups.Sets, g.promised) {
		id := set.SnapshotID(v.ID())
		lasts := set.Kind == membership.SetManual || s.Groups.Forgotten(set.ID)
		wanted := s.Groups.SetWith(v.ID(), id) != nil || (lasts && !g.deleted[set.ID])
		if wanted && !slices.ContainsFunc(have, func(x blockmap.Snapshot) bool { return x.ID == id }) {
			return set.Name + " is missing"
		}
	}
	return ""
}
