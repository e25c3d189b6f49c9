package mapped

import (
	"fmt"
	"slices"

	"clade/cluster/core/wire"
	coded "clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// ofSet marks a snapshot that lives only as long as its set, or as something else pins it.
const ofSet = blockmap.Temporary | blockmap.Grouped

// start prepares the member of a new epoch, before the map does anything.
func (g *Member) start() {
	g.blocks().Keeps = func(s *blockmap.Snapshot) bool {
		unsavedUndo := s.Flags&(ofSet|blockmap.Undo) == ofSet|blockmap.Undo && g.rollback.unsaved != 0
		return g.state().Keeps(g.v.ID, s.ID) || g.orphaned(s) || unsavedUndo
	}
	g.rollback.unsaved = g.node.Known.State.Applied
	g.unverified = g.node.Groups.inheritedBy(g.v.ID)
	if d := g.v.Conf.Data; d.Rewinds > 0 || len(d.RewindTo) > 0 { // a rewind may discard any member
		g.unverified = nil
		for _, set := range g.state().Sets {
			if set.Member(g.v.ID) != nil {
				g.unverified = append(g.unverified, set.ID)
			}
		}
	}
	g.follow()
}

// orphaned reports whether a snapshot has lost its set through a recovery (G9) or a forced removal
// (G13), and must be kept. A recovery point needs no set: its link pins it as long as necessary.
func (g *Member) orphaned(s *blockmap.Snapshot) bool {
	return s.Flags&(ofSet|blockmap.Point) == ofSet && g.state().Orphaned(g.v.ID, membership.SetOf(s.ID))
}

// listed returns the snapshots as operators see them. The member of a ready set is not temporary
// to them, and is scheduled if its set is. Other members are hidden (G6), unless a clone, an
// export or replication keeps them.
func (g *Member) listed(r blockmap.Result) blockmap.Result {
	all := r.Snapshots
	r.Snapshots = all[:0]
	for _, s := range all {
		switch set := g.state().SetWith(g.v.ID, s.ID); {
		case s.Flags&ofSet != ofSet, set != nil && set.Kind.Internal():
		case set != nil && set.Kind == membership.SetScheduled:
			s.Flags = s.Flags&^blockmap.Temporary | blockmap.Scheduled
		case set != nil:
			s.Flags &^= blockmap.Temporary
		case s.Flags&blockmap.Pinned == 0, g.state().Keeps(g.v.ID, s.ID):
			continue
		}
		r.Snapshots = append(r.Snapshots, s)
	}
	return r
}

// have is Keeper.Have for listed snapshots.
func (g *Member) have() (blockmap.Result, bool) {
	r, known := g.v.Map.Blocks.Snapshots.Have()
	return g.listed(r), known
}

// describe adds a snapshot's set to its description.
func (g *Member) describe(s *blockmap.Snapshot, out *wire.Snapshot) {
	set := g.state().SetWith(g.v.ID, s.ID)
	if set == nil {
		return
	}
	if set.Kind == membership.SetBackup {
		out.PinnedBy = append(out.PinnedBy, "backup")
		return
	}
	out.Set, out.PinnedBy = set.ID.String(), append(out.PinnedBy, "group")
	if group := g.state().Group(set.Group); group != nil {
		out.Group = group.Name
	}
}

// refusal returns an error if a snapshot is a member of a set. action is what cannot be done to it
// alone, and the error suggests the group's command, with more arguments after the set.
func (g *Member) refusal(s *blockmap.Snapshot, action, command string, more ...any) error {
	set := g.state().SetWith(g.v.ID, s.ID)
	if set == nil {
		return nil
	}
	if set.Kind == membership.SetBackup {
		return fmt.Errorf("snapshot %q is %w by backups, as the base of the next increment; "+
			"to end them, see: clade backup schedule --help", s.Name, membership.ErrInUse)
	}
	name := g.state().SetName(set)
	return fmt.Errorf("snapshot %q is %w by the group snapshot %q, and cannot be %s alone; use: %s",
		s.Name, membership.ErrInUse, name, action, coded.Command(slices.Concat([]any{"group", command, name}, more)...))
}

// rollbackRefusal returns an error if the volume's group, and not the volume alone, has to be
// rolled back to a snapshot.
func (g *Member) rollbackRefusal(s *blockmap.Snapshot) error {
	set := g.state().SetWith(g.v.ID, s.ID)
	group := g.state().Of(g.v.ID)
	if set == nil || group == nil || set.Group != group.ID {
		return nil
	}
	return g.refusal(s, "rolled back", "rollback")
}

// reconcile makes the snapshots and the sets agree. Orphaned members become manual snapshots, and
// sets that lack their member after a recovery become incomplete (G9). So do the sets of backups
// after a salvage: no run may build on them, or finish them (B31).
func (g *Member) reconcile(have *blockmap.Result) {
	m, vol := g.v.Map, g.v.ID
	g.unverified = slices.DeleteFunc(g.unverified, func(id membership.SetID) bool {
		snapshot := id.SnapshotID(vol)
		return g.state().SetWith(vol, snapshot) == nil || withID(have.Snapshots, snapshot) != nil
	})
	for _, id := range g.unverified {
		g.node.Wants.Commands = append(g.node.Wants.Commands, &membership.SetLose{Set: id, Vol: vol})
	}
	for _, s := range have.Snapshots {
		if s.Salvaged() && g.ofBackup(s) {
			g.node.Wants.Commands = append(g.node.Wants.Commands,
				&membership.SetLose{Set: membership.SetOf(s.ID), Vol: vol})
		}
	}
	for i := range have.Snapshots {
		if s := &have.Snapshots[i]; !m.upkeep.busy && g.orphaned(s) && !have.Link.Pins(s.ID) {
			m.runJob(func(k *blockmap.Keeper, token uint64) { k.Retain(token, s.Gen) }, func(error) {})
		}
	}
}

// ofBackup reports whether a snapshot is a member of a backup's set.
func (g *Member) ofBackup(s blockmap.Snapshot) bool {
	set := g.state().SetWith(g.v.ID, s.ID)
	return set != nil && set.Kind == membership.SetBackup
}

// salvagedBackup reports whether a snapshot is one that reconcile has yet to take from its backup.
func (g *Member) salvagedBackup(id [16]byte) bool {
	if g.v.salvages() == 0 {
		return false
	}
	have, _ := g.v.Map.Blocks.Snapshots.Have()
	s := withID(have.Snapshots, id)
	return s.Salvaged() && g.ofBackup(*s)
}

// addExpendable adds the members of sets that may give way on full disks to kinds. Each group's
// schedule decides as a volume's does. The sets of backups go last, with recovery points (B16).
func (g *Member) addExpendable(kinds map[uint32]wire.HoldKind, have *blockmap.Result) {
	byGroup := map[membership.GroupID][]blockmap.Snapshot{}
	for _, s := range have.Snapshots {
		set := g.state().SetWith(g.v.ID, s.ID)
		if g.ofBackup(s) {
			kinds[s.Gen] = g.v.pointKind(have)
		}
		if set != nil && s.Flags&blockmap.Scheduled != 0 && g.node.Groups.expendable(set) {
			s.Flags &^= blockmap.Pinned // by the set
			byGroup[set.Group] = append(byGroup[set.Group], s)
		}
	}
	for id, list := range byGroup { // the lists are disjoint, so their order has no effect
		addScheduled(kinds, blockmap.Schedule(g.node.Known.State.ScheduleOf(g.state().Group(id))), list)
		newest := list[len(list)-1].Gen
		if kinds[newest] == wire.HoldNewest && g.v.Map.reclaim.siblings.stuck() {
			kinds[newest] = wire.HoldScheduled // the set is that member's own, too
		}
	}
}

// pinnedBySibling reports whether another member's part of a received recovery point is cloned or
// exported. The point then cannot be deleted as a whole.
func (g *Member) pinnedBySibling(s *blockmap.Snapshot) bool {
	group, state := g.state().Of(g.v.ID), g.node.Known.State
	if group == nil {
		return false
	}
	set := membership.SetOf(s.ID)
	exported := func(x membership.Export) bool { return membership.SetOf(x.Snapshot) == set }
	cloned := func(c *membership.Volume) bool { return c.Origin.Pins() && membership.SetOf(c.Origin.Snapshot) == set }
	return slices.ContainsFunc(group.Volumes, func(id raid.VolumeID) bool {
		return slices.ContainsFunc(state.Volume(id).Exports, exported) ||
			slices.ContainsFunc(g.node.clones.of(state, id), cloned)
	})
}
