package sim

import (
	"bytes"
	"maps"
	"slices"

	"clade/aoe/initiator"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// featMapped are the features that give volumes a block map.
const featMapped = featSnap | featClone | featGroup | featFull

// salvage ends a run with block maps in which a volume was forced or rewound. A lost part of a map
// cannot be rewritten, so such a cluster need not become healthy. salvage follows the manual
// instead: read what is left, restore the rest, scrub, and delete the volumes that stay damaged.
func (w *world) salvage() {
	w.sleep(operatorAgainNs) // until then, a rollback may still take effect
	w.awaitAnswers()
	w.survey()
	if g := w.operator.grouper; g != nil {
		g.checkSalvagedSets()
	}
	for _, s := range w.clients[0].sessions {
		s.restore()
	}
	w.survey()
	w.scrubSalvaged()
	w.deleteDamaged()
	w.demandSpace()
	w.rest()
	w.checks.everything()
}

// awaitAnswers waits for the hosts' requests. Lost data must cause errors, never silence.
func (w *world) awaitAnswers() {
	w.idleExcept(func(s *session) bool {
		state := w.newestState()
		deleted := state.Slot(s.vol.slot) == nil
		return deleted || (s.vol.tight && s.waitsForSpace(w.anyFull())) || w.rollbackIsStuck(state)
	})
}

// waitsForSpace reports whether full disks explain a session's open requests. They never hold up
// reads alone.
func (s *session) waitsForSpace(full bool) bool {
	writes := slices.ContainsFunc(s.out, func(o *initiator.Op) bool { return o.Kind == initiator.OpWrite })
	return s.c.w.history.exempt.when(waitsForSpace, writes && full)
}

// rollbackIsStuck reports whether the group's rollback waits for a member that has lost data. All
// members stay closed until an operator removes that one (G13).
func (w *world) rollbackIsStuck(s *membership.State) bool {
	g := s.Groups.Group(theGroup)
	if g == nil || g.Rollback == nil {
		return false
	}
	salvaged := func(id raid.VolumeID) bool { return w.history.withID(uint64(id)).salvaged() }
	return w.history.exempt.when(stuckRollback, slices.ContainsFunc(g.Rollback.Pending, salvaged))
}

// restore reads, overwrites and rereads every block that was written or is lost. The history
// judges the data and the errors.
func (s *session) restore() {
	w := s.c.w
	mv := w.newestState().Slot(s.vol.slot)
	if mv == nil || len(s.out) > 0 {
		return
	}
	h := w.history.volume(mv.Slot, uint64(mv.ID()))
	blocks := h.sentBlocks()
	for block, loss := range h.losses.survey.live {
		if loss == dataLost {
			blocks[block] = true
		}
	}
	each := func(request func(lba, sectors uint64) *initiator.Op) (ops []*initiator.Op) {
		for batch := range slices.Chunk(slices.Sorted(maps.Keys(blocks)), 32) {
			if len(s.out) > 0 {
				return nil
			}
			for _, block := range batch {
				ops = append(ops, request(block*sectorsEach, sectorsEach))
				s.begin(ops[len(ops)-1])
			}
			w.awaitAnswers()
		}
		return ops
	}
	each(s.readOf)
	writes := each(s.writeOf)
	for i, read := range each(s.readOf) {
		if writes[i].Err != nil || len(s.out) > 0 {
			continue
		}
		if read.Err != nil || !bytes.Equal(read.Data, writes[i].Data) {
			w.fail("slot %d: lba %d does not return the restored data: %v", mv.Slot, read.LBA, read.Err)
		}
		if h.losses.survey.live[read.LBA/sectorsEach] == dataLost && mv.Pool != nil {
			w.count.hit("lost block restored")
		}
	}
}

// scrubSalvaged demands that volumes whose lost blocks are all unused become whole again.
func (w *world) scrubSalvaged() {
	w.scrubUntilWhole(func(v *membership.Volume) bool {
		return !w.history.volume(v.Slot, uint64(v.ID())).losses.survey.damaged
	})
}

// deleteDamaged deletes the volumes that still have holes, and their clones.
func (w *world) deleteDamaged() {
	w.operator.paused = true
	w.operator.grouper = nil
	for _, v := range w.newestState().Volumes {
		if v.Origin != nil { // it may pin a set of a damaged volume
			w.operator.doomed[v.ID()] = true
		}
		if !v.Data.Holes {
			if v.Pool != nil && w.history.withID(uint64(v.ID())).losses.forced {
				w.count.hit("mapped volume whole again")
			}
			continue
		}
		for _, x := range append(membership.Descendants(w.newestState().Volumes, v.ID()), v) {
			w.operator.doomed[x.ID()] = true
			w.operator.want(&task{
				what: "delete " + x.Name,
				done: func(s *membership.State) bool { return s.Volume(x.ID()) == nil },
				next: func(s *membership.State) wire.AdminRequest { return nextStepToDelete(s, x.ID()) },
			})
		}
		w.count.hit("damaged volume deleted")
	}
	if !w.runUntil(w.sched.nowNs+60*second, func() bool { return w.operator.busy() == "" }) {
		w.fail("after a salvage, the operator waits in vain: %s", w.operator.busy())
	}
}

// nextStepToDelete removes what depends on a volume, and then the volume.
func nextStepToDelete(s *membership.State, id raid.VolumeID) wire.AdminRequest {
	for _, g := range s.Groups.All {
		if slices.Contains(g.Volumes, id) {
			return proposal("group_remove",
				&membership.GroupRemove{Group: g.ID, Volumes: []raid.VolumeID{id}, Force: true})
		}
	}
	for _, set := range s.Groups.Sets {
		if set.Member(id) == nil {
			continue
		}
		if pinned := s.Groups.Pins(s.Volumes)[set.ID] != nil; pinned && s.Volume(id).Origin == nil {
			return nextStepToDelete(s, s.Volumes[len(s.Volumes)-1].ID()) // a clone of the set
		}
		return proposal("set_delete", &membership.SetDelete{Set: set.ID})
	}
	return wire.AdminRequest{Kind: "delete", Vol: id}
}

// checkSalvagedSets checks that what is left of each set is what the set held before, and that no
// set lists a snapshot that a rewind has discarded.
func (g *grouper) checkSalvagedSets() {
	groups := &g.w.newestState().Groups
	for _, set := range groups.Sets {
		for member, vol := range g.volumes {
			found, id := g.w.history.withID(uint64(vol)).losses.survey, set.SnapshotID(vol)
			x, c := found.snapshots[id], g.captures[set.ID]
			if x == nil && !found.tableLost && groups.SetWith(vol, id) != nil {
				g.w.fail("set %s lists a snapshot of volume %d that does not exist", set.Name, vol)
			}
			if x == nil || c == nil || !c.sound {
				continue
			}
			for block := range uint64(chainBlocks) {
				value := x.values[block*sectorsEach] &^ inheritable
				if x.lost[block] == intact && value != c.image[member*chainBlocks+int(block)] {
					g.w.fail("set %s has changed: block %d of volume %d has %d", set.Name, block, vol, value)
				}
			}
			g.w.count.hit("salvaged set read")
		}
	}
}
