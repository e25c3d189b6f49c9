package sim

import (
	"fmt"
	"slices"
	"strings"

	"clade/cluster/core"
	"clade/cluster/core/front"
	"clade/cluster/core/groups"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// grouping makes the volumes of a run the members of a group. It suits the profiles stressed and
// refounded. The runs are short, because there are thousands of them.
func grouping(s *shape) {
	r := newRandom(s.seed, "grouping")
	v := s.volumes[0]
	if v.tight = !s.recovers && r.chance(0.15); v.tight { // the smallest pools, on disks that all hold the same
		s.nodes, v.k, v.m = 3, 1, 2
	}
	s.volumes = nil
	for slot := range membership.Slot(pick(r, 2, 2, membersMax)) {
		v.slot, v.grouped, v.thin, v.extentMiB, v.sizeMiB = slot, true, v.tight || r.chance(0.6), uint32(v.k), v.k
		s.volumes = append(s.volumes, v)
	}
	s.runApplication()
	s.damage, s.spares, s.spareNs, s.safetyNs, s.afterNs = false, 0, 0, 2*second, 50*ms
	s.faultEachNs = r.between(400, 3000) * ms
	s.rates = [faultKinds]float64{faultCrash: 0.5, faultCrashNoProof: 0.2, faultPower: 0.4, faultPowerAll: 0.05,
		faultPartition: 0.3, faultCutOneWay: 0.3, faultReset: 0.3, faultPause: 0.6, faultFreeze: 0.3,
		faultHandoff: 1, faultSlowDisk: 0.2}
}

// grouper is an operator who takes, deletes, clones and rolls back the sets of the application's
// group, one request after the other. groups_check.go judges what becomes of the requests.
type grouper struct {
	w        *world
	rnd      random
	app      *application
	volumes  []raid.VolumeID
	separate bool // take a snapshot of each volume instead of a set, which the checker must notice

	number   int
	asked    *process // nil: no request is open
	rollback rollbackRequest
	cloned   bool

	full      bool // writes wait for space
	takenFull bool // a set was requested then

	messages groupMessages
	groupCheck
}

// rollbackRequest is the state of the grouper's next or current rollback.
type rollbackRequest struct {
	target *capture // the application has stopped for it, until the outcome is certain
	due    bool     // roll back as soon as there is a target
	queued bool     // the request has not been sent yet
}

const theGroup membership.GroupID = 1

// testGroups returns the script of a run with -group.
func testGroups(separate bool) func(*world) {
	return func(w *world) {
		w.startGrouper(separate)
		w.inject.start()
		if w.shape.recovers {
			w.recoveries()
		} else {
			w.sleep(w.shape.safetyNs)
		}
	}
}

// startGrouper creates the group, and starts the application and the grouper.
func (w *world) startGrouper(separate bool) {
	g := &grouper{w: w, rnd: newRandom(w.shape.seed, "grouper"), separate: separate, messages: newGroupMessages()}
	g.captures, g.deleted = map[membership.SetID]*capture{}, map[membership.SetID]bool{}
	w.lasting = map[membership.Slot]uint32{}
	for slot := range membership.Slot(2 * len(w.shape.volumes)) { // the second half is for clones
		w.lasting[slot] = 1
	}
	w.history.slots = append(w.history.slots, make([][]*volumeHistory, len(w.shape.volumes))...)
	for _, v := range w.newestState().Volumes {
		g.volumes = append(g.volumes, v.ID())
		w.lasting[v.Slot] = 1
	}
	w.operate("group_create", &membership.GroupCreate{Name: "app", Volumes: g.volumes})
	if at := w.newestState().Applied; w.shape.recovers {
		w.await("each disk has a backup of the group", 5*second, func() bool { return w.copied(at) })
	}
	w.operator.grouper = g
	g.app = newApplication(w)
	w.inject.calm = true // a set that begins provokes faults
	if !separate {
		g.tryUnforcedRollback()
	}
	if w.shape.volumes[0].tight { // there is something to give way
		w.operate("group_schedule", &membership.GroupSchedule{Group: theGroup,
			Schedule: membership.SetSchedule{Hourly: 5, Delete: true}})
	}
	w.inject.calm = false
	g.tick()
}

// await sends a request while no faults occur, and returns the answer.
func (g *grouper) await(q groups.Request) (reply wire.AdminReply) {
	g.ask(g.w.newestState(), string(q.Op), wire.AdminRequest{Kind: wire.KindGroup, Group: &q},
		func(r wire.AdminReply) { reply = r })
	g.w.await("an answer", 11*second, func() bool { return g.asked == nil })
	return reply
}

// tryUnforcedRollback asks for a rollback while the application runs, which must be refused.
func (g *grouper) tryUnforcedRollback() {
	g.w.await("the application has written", 5*second, func() bool { return g.app.done > 0 })
	set := g.await(groups.Request{Op: groups.Take, Group: theGroup, Name: "first"}).Set
	if set == nil {
		return
	}
	if r := g.await(groups.Request{Op: groups.Rollback, Set: set.ID}); r.Code != refusal.InUse {
		g.w.fail("G12: a rollback under a running application ends with %q", r.Err)
	}
	g.delete(g.w.newestState(), set.ID)
}

// tick advances the wall clocks quickly, so that schedules have work, and does what is due.
func (g *grouper) tick() {
	w := g.w
	w.sched.after(g.rnd.delay(30*ms), g.tick)
	if w.operator.paused {
		return
	}
	for _, h := range w.hosts {
		if h.proc != nil && !w.inject.stopped {
			h.proc.node.Machine().WallNs = 1e18 + 6000*w.sched.nowNs
		}
	}
	s := w.newestState()
	if s == nil || s.Groups.Group(theGroup) == nil {
		return
	}
	g.app.hurried = false
	g.inspectNew(s)
	if g.full = w.shape.volumes[0].tight && w.anyFull(); g.full {
		w.count.hit("disks full")
	}
	switch {
	case g.asked != nil && !g.asked.dead:
	case w.inject.stopped:
		g.makeRoom(s)
	case g.separate:
		g.takeSeparately(s)
	default:
		g.change(s)
	}
}

// ask sends a request to any node. then may be nil.
func (g *grouper) ask(s *membership.State, what string, r wire.AdminRequest, then func(wire.AdminReply)) {
	p := g.w.operator.anyone(s)
	g.asked = p
	if p == nil {
		return
	}
	p.ask(r, func(reply wire.AdminReply) {
		g.w.note("grouper: %s: %q", what, reply.Err)
		if g.asked == p {
			g.asked = nil
		}
		if then != nil {
			then(reply)
		}
	})
}

// change asks for one thing.
func (g *grouper) change(s *membership.State) {
	var target *capture
	if sets := s.Groups.Sets; len(sets) > 0 {
		if c := g.captures[pick(g.rnd, sets...).ID]; c != nil && c.sound {
			target = c
		}
	}
	mayRollBack := target != nil && g.rollback.target == nil && s.Groups.Set(target.set).Group == theGroup
	switch x := g.rnd.IntN(20); {
	case g.w.shape.volumes[0].tight && !g.rnd.chance(0.1): // scheduled sets fill the disks
	case target != nil && x < 3 && (target != g.rollback.target || g.rnd.chance(0.1)):
		g.delete(s, target.set)
	case mayRollBack && (x < 5 || g.rollback.due):
		g.rollBack(target)
	case target != nil && (x < 6 || x > 16) && !g.cloned && !g.w.shape.recovers:
		g.clone(s, target)
	case x == 6:
		keep := membership.SetSchedule{Hourly: uint16(g.rnd.IntN(3)), Delete: !g.rnd.chance(0.3)}
		c := &membership.GroupSchedule{Group: theGroup, Schedule: keep}
		g.ask(s, "schedule", proposal("group_schedule", c), nil)
	case x < 16:
		g.take(s, groups.Request{Group: theGroup})
	case x == 16: // two sets compete for the volumes
		g.take(s, groups.Request{Volumes: g.volumes})
		g.take(s, groups.Request{Group: theGroup})
	}
}

func (g *grouper) take(s *membership.State, q groups.Request) {
	g.number++
	q.Op, q.Name = groups.Take, fmt.Sprint("s", g.number)
	g.ask(s, "take "+q.Name, wire.AdminRequest{Kind: wire.KindGroup, Group: &q}, func(r wire.AdminReply) {
		switch {
		case r.Err == "":
			g.promised = append(g.promised, r.Set)
		case r.Code == refusal.Exists:
			g.w.fail("set %s: %s", q.Name, r.Err)
		case r.Err != "" && r.Code != refusal.NoAnswer:
			g.refused = append(g.refused, q.Name)
			g.w.count.hit("set refused")
		}
	})
}

// takeSeparately asks all owners for a snapshot at the same moment.
func (g *grouper) takeSeparately(s *membership.State) {
	g.number++
	name := fmt.Sprint("s", g.number)
	left := len(g.volumes)
	c := &capture{name: "the snapshots " + name, snapshot: name, volumes: g.volumes, from: g.app.done}
	g.app.hurried = true
	for _, vol := range g.volumes {
		q := &wire.SnapshotRequest{Op: wire.SnapshotCreate, Name: name}
		g.ask(s, name, wire.AdminRequest{Kind: "snapshot", Vol: vol, Snapshot: q}, func(r wire.AdminReply) {
			if r.Err != "" {
				return
			}
			if left--; left == 0 {
				c.to, g.unread = g.app.sent(), append(g.unread, c)
			}
		})
	}
}

func (g *grouper) delete(s *membership.State, id membership.SetID) {
	g.deleted[id] = true
	g.ask(s, "delete "+id.String(), proposal("set_delete", &membership.SetDelete{Set: id}), nil)
}

// makeRoom deletes sets once the faults are over, in a run whose disks may be full. If they are, it
// first takes another set.
func (g *grouper) makeRoom(s *membership.State) {
	if g.full && !g.takenFull && !g.w.shape.loses {
		g.takenFull = true
		q := &groups.Request{Op: groups.Take, Group: theGroup, Name: "full"}
		g.ask(s, "take "+q.Name, wire.AdminRequest{Kind: wire.KindGroup, Group: q}, func(r wire.AdminReply) {
			if strings.Contains(r.Err, "still starting") { // it has just rejoined a recovered cluster
				g.takenFull = false
			} else if r.Err != "" {
				g.w.fail("G10: on full disks: %s", r.Err)
			}
		})
		return
	}
	pins := s.Groups.Pins(s.Volumes)
	for _, set := range s.Groups.Sets {
		if g.w.shape.volumes[0].tight && pins[set.ID] == nil {
			g.delete(s, set.ID)
			return
		}
	}
}

// rollBack stops the application, and then asks for the rollback. If the request gets no answer, it
// may take effect at any time, so the application does not write again.
func (g *grouper) rollBack(target *capture) {
	g.rollback, g.app.stopped = rollbackRequest{target: target, queued: true}, true
	var wait func()
	wait = func() {
		s := g.w.newestState()
		if g.app.writing > 0 || s == nil || (g.asked != nil && !g.asked.dead) {
			g.w.sched.after(20*ms, wait)
			return
		}
		g.rollback.queued = false
		q := &groups.Request{Op: groups.Rollback, Set: target.set, Force: true}
		g.ask(s, "restore "+target.name, wire.AdminRequest{Kind: wire.KindGroup, Group: q}, func(r wire.AdminReply) {
			if r.Code != refusal.NoAnswer {
				g.w.sched.after(lateFramesNs, g.resume)
			}
		})
	}
	g.w.sched.after(lateFramesNs, wait)
}

// awaitRollback waits for a rollback that is queued, requested or in progress. Neither the end of
// the faults nor a pause of the operator cancels it. The hosts must be idle: a write that is still
// open then has failed, and the request is never sent.
func (g *grouper) awaitRollback() {
	g.w.await("the group's rollback ends", 30*second, func() bool {
		queued := g.rollback.queued && g.app.writing == 0
		requested := g.rollback.target != nil && g.asked != nil && !g.asked.dead
		return !queued && !requested && g.decided.undo == nil
	})
}

// lateFramesNs is how long a retransmitted write may wait for a node, and still be executed.
const lateFramesNs = front.IntakeAgeNs

func (g *grouper) resume() {
	g.app.reopen()
	g.rollback.target, g.app.stopped = nil, false
	if s := g.w.newestState(); s != nil && g.decided.late != nil {
		g.proposeLate(g.w.operator.anyone(s), g.decided.late)
	}
}

// proposeLate delivers a decision that an earlier leader has proposed for a request that has ended.
// Raft forwards proposals, so they can be delayed for any time.
func (g *grouper) proposeLate(p *process, decision *membership.GroupRollback) {
	if p == nil {
		return
	}
	g.w.count.hit("late rollback proposed")
	p.input(func(int64) { _ = p.node.Group().Propose(membership.Header{}, decision) }) // or it is lost
}

// awaitUnsaved runs until a moment at which a recovery is likely to forget something: a set has
// just become ready, or a member has just been rolled back.
func (g *grouper) awaitUnsaved() {
	event := "set ready: manual"
	if g.rollback.due = g.rnd.chance(0.5); g.rollback.due {
		event = "member rolled back"
	}
	before := g.w.count.counts[event]
	g.w.runUntil(g.w.sched.nowNs+lateFramesNs+2*second, func() bool { return g.w.count.counts[event] > before })
}

func (g *grouper) clone(s *membership.State, of *capture) {
	c := &membership.GroupClone{Set: of.set, Name: "clones"}
	for i, vol := range g.volumes {
		slot := membership.Slot(len(g.volumes) + i)
		c.Clones = append(c.Clones, membership.MemberClone{Parent: vol,
			Volume: membership.Create{Slot: slot, Name: fmt.Sprint("c", slot)}})
	}
	if g.cloned = g.rnd.chance(0.4); !g.cloned { // the last clone cannot be created
		c.Clones[len(c.Clones)-1].Volume.Name = "v0"
	}
	g.ask(s, "clone "+of.name, proposal("group_clone", c), nil)
}

// disturb checks a message of the group protocol, and reports whether it is not to be sent now.
func (g *grouper) disturb(p *process, m core.PeerOut) bool {
	if m.Msg.GroupOrder == nil && m.Msg.GroupReport == nil {
		return false
	}
	g.messages.check(p, m)
	if o := m.Msg.GroupOrder; o != nil && o.Step == groups.Release {
		g.releasing(o)
	}
	if r := m.Msg.GroupReport; r != nil && r.Order.Step == groups.Release {
		g.provoke(0.03)
	}
	return !g.w.inject.stopped && (g.raceCut(p, m) || g.messages.disturb(p, g.rnd, m))
}

// provoke may cause a fault while a set is taken or a rollback runs.
func (g *grouper) provoke(chance float64) {
	g.app.hurried = true
	j := g.w.inject
	if g.rnd.chance(chance) {
		g.w.sched.after(g.rnd.delay(5*(g.w.shape.peerDelayNs+g.w.shape.disk.syncNs)), func() {
			if kind := j.rnd.weighted(g.w.shape.rates[:]); kind >= 0 && !j.stopped {
				j.inject(faultKind(kind))
			}
		})
	}
}

// generationOf returns the number of a volume's snapshot, or 0 for the empty name.
func generationOf(o *core.OwnerView, name string) (gen uint32, ok bool) {
	have, _ := o.Map.Blocks.Snapshots.Have()
	i := slices.IndexFunc(have.Snapshots, func(s blockmap.Snapshot) bool { return s.Name == name })
	if i < 0 {
		return 0, name == ""
	}
	return have.Snapshots[i].Gen, true
}
