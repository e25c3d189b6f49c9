package mapped

import (
	"slices"

	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// holding is a wire.Holding with its snapshots, oldest first.
type holding struct {
	wire.Holding
	snapshots []blockmap.Snapshot
}

// holdings lists everything for which a volume holds space beyond its live data, in the order of
// release. Reclaiming chooses from this list, and status and df show it.
func holdings(v *Volume, have *blockmap.Result) (list []holding) {
	m, parts := v.Map, v.Conf.Pool.Parts
	var byKind [wire.HoldKinds + 1]holding
	add := func(kind wire.HoldKind, blocks uint64) *holding {
		h := &byKind[kind]
		h.Kind, h.Bytes = kind, h.Bytes+blocks*raid.BlockBytes
		return h
	}
	if needed := v.partsNeededAfter(0); needed < len(parts) {
		add(wire.HoldUnused, parts[len(parts)-1]-parts[needed-1])
	}
	if have.Copying.Unfinished() && !have.Copying.Discarded {
		add(wire.HoldCopy, have.Written)
	}
	if space := m.Blocks.Space(); m.Flatten.expendable() {
		// The map does not count the copied blocks, so this is the most that they can be.
		add(wire.HoldFlatten, min(m.Flatten.copied(), space.Pool-min(space.Free, space.Pool)))
	}
	expendable := expendableKinds(v, have)
	held := heldBlocks(have.Snapshots, m.Blocks.Space(), v.Conf.Pool.Home)
	m.Member.addExpendable(expendable, have)
	for i := range have.Snapshots {
		s := &have.Snapshots[i]
		h := add(holdKind(v, s, &have.Link, expendable[s.Gen]), held[i])
		if h.Snapshots == 0 {
			h.Oldest, h.OldestMs = s.Name, s.TimeMs
		}
		h.Snapshots, h.snapshots = h.Snapshots+1, append(h.snapshots, *s)
	}
	for _, h := range byKind {
		if h.Kind != 0 {
			list = append(list, h)
		}
	}
	return list
}

// heldBlocks estimates how many blocks each snapshot keeps alive: those written after it, but no
// more than the volume had then, because appending to a volume replaces nothing.
func heldBlocks(snapshots []blockmap.Snapshot, space blockmap.Space, home uint64) []uint64 {
	held, used := make([]uint64, len(snapshots)), space.Pool-min(space.Free, space.Pool)
	var before, after uint64
	for i := range snapshots {
		after += snapshots[i].BlocksAfter
	}
	for i := range snapshots {
		s := &snapshots[i]
		before += s.Blocks
		// Deleted snapshots are missing from before, and blocks that were freed again are in after.
		had := home + max(before, used-min(after, used))
		held[i], after = min(s.BlocksAfter, had), after-s.BlocksAfter
		if replication.HoldsDivergedData(*s) { // the resync takes the volume back to an older point
			held[i] = max(held[i], s.Blocks)
		}
	}
	return held
}

// expendableKinds returns the kinds of the snapshots that their schedule or link would delete, by
// generation.
func expendableKinds(v *Volume, have *blockmap.Result) map[uint32]wire.HoldKind {
	kinds := map[uint32]wire.HoldKind{}
	addScheduled(kinds, v.schedule(have), have.Snapshots)
	for _, s := range replication.Expendable(have) {
		if have.Link.Pins(s.ID) || !v.Map.Member.pinnedBySibling(&s) {
			kinds[s.Gen] = v.pointKind(have)
		}
	}
	return kinds
}

// schedule returns the volume's own schedule, together with the cluster's rules that select it.
func (v *Volume) schedule(have *blockmap.Result) blockmap.Schedule {
	return blockmap.Schedule(v.node.Known.State.VolumeSchedule(v.Conf, membership.SetSchedule(have.Keep)))
}

// pointKind returns how the volume holds recovery points, and the snapshots of backups. They give
// way on full disks only if an operator has chosen that, for the volume or for its group.
func (v *Volume) pointKind(have *blockmap.Result) wire.HoldKind {
	s := v.node.Known.State
	if g := s.Groups.Of(v.ID); v.schedule(have).Delete || (g != nil && s.ScheduleOf(g).Delete) {
		return wire.HoldPoints
	}
	return wire.HoldKeptPoints
}

// addScheduled adds the snapshots of a list that a schedule would delete to kinds.
func addScheduled(kinds map[uint32]wire.HoldKind, keep blockmap.Schedule, list []blockmap.Snapshot) {
	for _, s := range keep.Expendable(list, false) {
		kinds[s.Gen] = wire.HoldNewest
	}
	for _, s := range keep.Expendable(list, true) {
		kinds[s.Gen] = wire.HoldScheduled
	}
}

// holdKind returns the strongest reason for which a snapshot is kept. expendable may be 0. A
// temporary snapshot that nothing pins yet is about to be cloned, or to be deleted.
func holdKind(v *Volume, s *blockmap.Snapshot, link *blockmap.Link, expendable wire.HoldKind) wire.HoldKind {
	switch {
	case len(v.Map.pins.clones.Of(s.ID)) > 0:
		return wire.HoldCloned
	case v.Conf.ExportOf(s.ID) != nil:
		return wire.HoldExported
	case expendable != 0 && v.Conf.Trash == nil: // full disks take nothing from the trash
		return expendable
	case s.Flags&blockmap.Received != 0 || (link.Role == blockmap.Replica && link.Pins(s.ID)):
		return wire.HoldReceived
	case s.Flags&blockmap.Scheduled != 0:
		return wire.HoldProtected
	case s.Flags&blockmap.Temporary != 0:
		return wire.HoldCloned
	}
	return wire.HoldManual
}

// firstOf returns the first holding of one of the given kinds, or nil.
func firstOf(list []holding, kinds ...wire.HoldKind) *holding {
	if i := slices.IndexFunc(list, func(h holding) bool { return slices.Contains(kinds, h.Kind) }); i >= 0 {
		return &list[i]
	}
	return nil
}

// snapshotsOf returns the snapshots of the holdings of the given kinds, in the order of release.
func snapshotsOf(list []holding, kinds ...wire.HoldKind) (out []blockmap.Snapshot) {
	for i := range list {
		if slices.Contains(kinds, list[i].Kind) {
			out = append(out, list[i].snapshots...)
		}
	}
	return out
}
