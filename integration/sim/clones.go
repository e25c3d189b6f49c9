package sim

import (
	"encoding/hex"
	"fmt"
	"slices"

	"clade/aoe/initiator"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// cloning turns the profiles stressed and refounded into runs with clones. Slot 0 starts with a
// volume, and the cloner fills the other slots. Load and runs are short, so that many seeds meet
// many different orders of commands and faults.
func cloning(s *shape) {
	r := newRandom(s.seed, "cloning")
	v := s.volumes[0]
	mtu := pick(r, 1500, 9000, 9000)
	clones := pick(r, 2, 2, 2, 3, 3, 5)
	if v.tight = !s.recovers && r.chance(0.2); v.tight { // the smallest pools, on disks that all hold the same
		s.nodes, v.k, v.m, mtu, clones = 3, 1, 2, 9000, 2
	}
	v.snapshots, v.thin, v.extentMiB, v.sizeMiB = true, r.chance(0.6), uint32(v.k), v.k
	s.volumes = []volumeShape{v}
	for range clones {
		v.slot, v.clone, v.thin, v.strict = v.slot+1, true, true, !s.recovers && r.chance(0.2)
		if r.chance(0.15) { // larger than its origin
			v.sizeMiB++
		}
		s.volumes = append(s.volumes, v)
	}
	s.initiators = s.initiators[:2]
	for i := range s.initiators {
		s.initiators[i] = initiatorShape{mode: initiator.ModeLibrary, mtu: mtu, depth: 1, reads: 0.5,
			sectorsMax: pick(r, 8, 16), hot: 4, thinkNs: 30 * ms}
	}
	s.damage, s.spares, s.safetyNs, s.afterNs = false, 0, 2*second, 200*ms
	s.faultEachNs = r.between(150, 700) * ms
	s.rates = [faultKinds]float64{faultCrash: 0.5, faultCrashNoProof: 0.2, faultPower: 0.4, faultPowerAll: 0.05,
		faultPartition: 0.4, faultCutOneWay: 0.5, faultReset: 0.3, faultPause: 0.4, faultHandoff: 1, faultSlowDisk: 0.2}
}

// clones reports whether the run has clones.
func (s *shape) clones() bool { return s.volumes[len(s.volumes)-1].clone }

// cloner is an operator who clones, flattens and deletes volumes. It does not wait for one request
// before it sends the next, so requests race with each other and with the keepers' requests.
type cloner struct {
	w        *world
	rnd      random
	requests map[string]cloneRequest // by name of the clone
	pending  []*process              // one entry for each unanswered request
}

// cloneRequest is what a clone was asked to be.
type cloneRequest struct {
	atNs     int64
	snapshot string // its id; empty: the live volume
}

// planClones starts the cloner, and gives the first volume data to inherit.
func (w *world) planClones() {
	if !w.shape.clones() {
		return
	}
	c := &cloner{w: w, rnd: newRandom(w.shape.seed, "cloner"), requests: map[string]cloneRequest{}}
	w.operator.cloner = c
	s := w.clients[0].sessions[0]
	for _, lba := range s.hot {
		lba %= uint64(s.vol.sizeMiB) << 20 / sectorBytes
		s.prefill(lba-min(lba, 16), 48)
	}
	s.prefill(8*c.rnd.Uint64N(100), pick[uint64](c.rnd, 8, 8, 160, 400)) // a flatten then takes several steps
	c.turn()
}

// prefill writes a range once, besides the session's load.
func (s *session) prefill(lba, n uint64) {
	s.extra++
	s.begin(s.writeOf(lba, min(n, uint64(s.vol.sizeMiB)<<20/sectorBytes-lba)))
}

func (c *cloner) turn() {
	w := c.w
	w.sched.after(c.rnd.delay(40*ms), c.turn)
	s := w.newestState()
	if s == nil || w.operator.paused {
		return
	}
	c.countCrossings(s)
	if w.inject.stopped {
		c.relieve(s)
		return
	}
	slot := c.rnd.IntN(len(w.shape.volumes))
	v := s.Slot(w.shape.volumes[slot].slot)
	x := c.rnd.IntN(20)
	switch {
	case v == nil:
		c.create(s, slot)
	case x > 11 && w.shape.volumes[0].tight && len(s.Volumes) > 1:
		c.fill(s.Slot(w.shape.volumes[w.shape.seed%2].slot))
	case x < 1 && !w.shape.recovers: // a recovery that revives a deleted volume reports it as lost
		c.delete(s, v)
	case x < 6 && v.Origin.Pins() && c.known(v):
		c.flatten(v, false)
		if c.rnd.chance(0.6) {
			w.sched.after(c.rnd.delay(pick(c.rnd, 5*ms, 50*ms)), func() { c.flatten(v, true) })
		}
	}
}

// fill uses up a volume's pool: it takes a snapshot, and overwrites the volume. v may be nil.
func (c *cloner) fill(v *membership.Volume) {
	if v == nil || c.w.clients[0].sessions[position(v.Slot)].extra > 0 {
		return
	}
	q := &wire.SnapshotRequest{Op: wire.SnapshotCreate, Name: fmt.Sprint("f", c.w.sched.nowNs)}
	c.ask("snapshot "+q.Name, wire.AdminRequest{Kind: "snapshot", Vol: v.ID(), Snapshot: q}, func(wire.AdminReply) {})
	c.w.clients[0].sessions[position(v.Slot)].prefill(0, 2048)
}

// ask sends a request to any node. then gets a reply without an error.
func (c *cloner) ask(what string, q wire.AdminRequest, then func(wire.AdminReply)) {
	w := c.w
	s := w.newestState()
	if s == nil {
		return
	}
	p := w.operator.anyone(s)
	if p == nil {
		return
	}
	w.note("cloner asks node %d: %s", p.index+1, what)
	c.pending = append(c.pending, p)
	p.ask(q, func(r wire.AdminReply) {
		i := slices.Index(c.pending, p)
		c.pending = slices.Delete(c.pending, i, i+1)
		w.note("cloner: %s: %q", what, r.Err)
		if r.Err == "" {
			then(r)
		} else if r.Code != "" {
			w.count.hit(fmt.Sprint("cloner refused: ", r.Code))
		}
	})
}

// create fills a slot with a clone of a volume in a lower slot, mostly the nearest one.
func (c *cloner) create(s *membership.State, slot int) {
	w := c.w
	create := w.volumeOf(w.shape.volumes[slot])
	if slot == 0 {
		c.ask("create slot 0", proposal("create", create), func(wire.AdminReply) {})
		return
	}
	parent := s.Slot(w.shape.volumes[pick(c.rnd, slot-1, slot-1, c.rnd.IntN(slot))].slot)
	if parent == nil {
		return
	}
	create.Name = fmt.Sprint("c", len(c.requests))
	q := &wire.SnapshotRequest{Op: wire.SnapshotClone, Clone: &wire.CloneRequest{Volume: *create}}
	read := slices.DeleteFunc(slices.Clone(w.history.volume(parent.Slot, uint64(parent.ID())).moments.all),
		func(x *moment) bool { return x.gone || x.values == nil })
	if len(read) > 0 && c.rnd.chance(0.6) {
		x := pick(c.rnd, read...)
		q.Name, q.ID, q.Clone.Flatten = x.name, x.id, c.rnd.chance(0.15)
	}
	c.requests[create.Name] = cloneRequest{w.sched.nowNs, q.ID}
	c.ask(fmt.Sprintf("clone %d@%s as %s in slot %d", parent.ID(), q.Name, create.Name, slot),
		wire.AdminRequest{Kind: "snapshot", Vol: parent.ID(), Snapshot: q}, func(wire.AdminReply) {
			for _, host := range w.clients { // it may have the slot's previous volume open
				host.sessions[slot].close()
			}
		})
}

// known reports whether the keeper has read a volume's origin. Until then the origin has to stay
// pinned: otherwise nobody would know what the clone should contain.
func (c *cloner) known(v *membership.Volume) bool {
	o := c.w.history.volume(v.Slot, uint64(v.ID())).origin
	return v.Origin == nil || (o != nil && o.values() != nil)
}

func (c *cloner) flatten(v *membership.Volume, cancel bool) {
	q := &wire.SnapshotRequest{Op: wire.SnapshotFlatten, Cancel: cancel}
	c.ask(fmt.Sprintf("flatten %d, cancel %t", v.ID(), cancel),
		wire.AdminRequest{Kind: "snapshot", Vol: v.ID(), Snapshot: q}, func(wire.AdminReply) {})
}

// delete asks for the deletion of a volume, even if it has clones.
func (c *cloner) delete(s *membership.State, v *membership.Volume) {
	if !c.known(v) || (v.Slot == 0 && len(s.Volumes) == 1) {
		return
	}
	c.w.operator.doomed[v.ID()] = true
	c.ask(fmt.Sprint("delete ", v.ID()), wire.AdminRequest{Kind: "delete", Vol: v.ID()},
		func(wire.AdminReply) { c.w.count.hit("volume deleted") })
}

// relieve does what status asks for once the faults are over and the disks are full: it deletes the
// clones that pin the snapshots of a full volume, and cancels flattens that wait for space.
func (c *cloner) relieve(s *membership.State) {
	if !c.w.shape.volumes[0].tight || c.busy() {
		return
	}
	for _, k := range c.w.operator.keepers {
		v, room := s.Slot(k.slot), k.room()
		if room == nil {
			continue
		}
		if all := membership.Descendants(s.Volumes, v.ID()); room.Full && !room.Deleting && len(all) > 0 {
			c.delete(s, all[len(all)-1])
		} else if v.Origin.Pins() && v.Origin.State == membership.Flattening &&
			room.Clone != nil && room.Clone.NoSpace {
			c.w.count.hit("flatten without space")
			c.flatten(v, true)
		}
	}
}

// cloneNeedsOthersSpace reports whether writes wait for a clone that has no snapshots to delete,
// and all automatic steps are exhausted. Only the other volumes' operators can then free space.
func (w *world) cloneNeedsOthersSpace() (needs bool) {
	for _, k := range w.operator.keepers {
		room := k.room()
		if room == nil {
			continue
		}
		if room.Deleting || room.Offer.Step != 0 || room.Sweep.Shrink.Moving {
			return false
		}
		s := w.newestState()
		needs = needs || (room.Full && room.Snapshots == 0 && room.Clone != nil &&
			s.Slot(k.slot).PoolHeadroomMiB(s, s.Working()) == 0)
	}
	return needs
}

// busy reports whether a living node has yet to answer a request.
func (c *cloner) busy() bool {
	return slices.ContainsFunc(c.pending, func(p *process) bool { return !p.dead })
}

// countCrossings notes when two nodes each own a clone of a volume that the other one owns.
func (c *cloner) countCrossings(s *membership.State) {
	waits := map[[2]raid.NodeID]bool{}
	for _, v := range s.Volumes {
		if all := membership.Ancestors(s.Volumes, v); len(all) > 0 && v.Data.Owner != all[0].Data.Owner {
			waits[[2]raid.NodeID{v.Data.Owner, all[0].Data.Owner}] = true
			if waits[[2]raid.NodeID{all[0].Data.Owner, v.Data.Owner}] {
				c.w.count.hit("crossed owners")
			}
		}
	}
}

// unwell returns what is still under way, or "".
func (c *cloner) unwell() string {
	if c.busy() {
		return "a request of the cloner has no answer"
	}
	for _, v := range c.w.newestState().Volumes {
		if !c.known(v) {
			return fmt.Sprintf("slot %d: its origin was not read", v.Slot)
		}
		if v.Origin.Pins() && v.Origin.State == membership.Flattening {
			return fmt.Sprintf("slot %d: its flatten does not end", v.Slot)
		}
	}
	return ""
}

// follow records the origins of new clones, and checks that no clone has lost its parent.
func (c *cloner) follow(s *membership.State) {
	w := c.w
	for _, list := range w.history.slots {
		if n := len(list) - 1; n >= 0 && w.operator.doomed[raid.VolumeID(list[n].vol)] && !list[n].moments.deleted {
			id := raid.VolumeID(list[n].vol)
			list[n].moments.deleted = id < s.NextVolume && s.Volume(id) == nil
		}
	}
	for _, v := range s.Volumes {
		h := w.history.volume(v.Slot, uint64(v.ID()))
		if v.Origin == nil {
			continue
		}
		parent := s.Volume(v.Origin.Parent)
		if parent == nil && v.Origin.Pins() {
			w.fail("slot %d: its parent, volume %d, was deleted", v.Slot, v.Origin.Parent)
		}
		if h.origin == nil || h.origin.name != v.Name {
			c.created(s, v, h)
		}
		switch o, now := h.origin, v.Origin; { // a node that lags still has an earlier state
		case !o.flattened && now.State == membership.Independent:
			o.flattened, o.flattenedNs = true, c.w.sched.nowNs
			w.count.hit("clone flattened")
		case now.Changes > o.changes:
			o.changes = now.Changes
			if now.State == membership.Linked {
				w.count.hit("flatten cancelled")
			}
		}
	}
}

func (c *cloner) created(s *membership.State, v *membership.Volume, h *volumeHistory) {
	w, q, id := c.w, c.requests[v.Name], hex.EncodeToString(v.Origin.Snapshot[:])
	depth := len(membership.Ancestors(s.Volumes, v))
	switch {
	case h.origin != nil && len(h.epochs) > 0: // a recovery may forget a clone that nobody has used
		w.fail("slot %d: volume %d was the clone %s, and is %s", v.Slot, v.ID(), h.origin.name, v.Name)
	case q.snapshot != "" && q.snapshot != id:
		w.fail("slot %d: a clone of snapshot %s was asked for, and it is one of %s", v.Slot, q.snapshot, id)
	case depth > 4:
		w.fail("slot %d: the clone has %d ancestors", v.Slot, depth)
	}
	h.origin = &origin{name: v.Name, parent: w.history.withID(uint64(v.Origin.Parent)), snapshot: id,
		live: q.snapshot == "", askedNs: q.atNs, seenNs: w.sched.nowNs}
	w.count.hit(fmt.Sprintf("clone with %d ancestors", depth))
	if h.origin.live {
		w.count.hit("live volume cloned")
	}
}
