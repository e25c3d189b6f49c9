package membership

import (
	"slices"

	"clade/raid"
)

// The state from which a cluster is founded anew may know of a growth that was only planned then, while the disks have gone on: it was taken in, and
// initiators have written to the new part. If the new cluster let disks make those shards again and took them for empty ones, one that has missed
// writes would count as in sync.

// grown returns the state with the growths taken in that were, as far as the disks show. For the others, disks that are new to the volume say once
// more that they have made their shards: a disk that is missing must not be waited for by all that the volume has, and one that returns may have been
// written to since (State.Keeps). Moves are brought up to date in the same way.
func (f *Founding) grown(s *State) *State {
	out := s
	for i, v := range s.Volumes {
		if v.Growth == nil && v.Round == nil && len(v.Data.Twins) == 0 && v.ShrinkStage() < ShrinkEmpty {
			continue
		}
		if out == s {
			out = s.Clone()
		}
		w := *v
		w.Data = v.Data.Clone()
		if v.ShrinkStage() >= ShrinkEmpty && !mutated("REFOUND_SHRUNK") { // disks may have deleted them
			w.dropParts(w.Data)
		}
		if v.Round != nil || len(v.Data.Twins) > 0 {
			found, _ := f.of(s, v.ID())
			w.movedSince(found.Roster)
		}
		if w.Growth == nil {
		} else if f.tookIn(s, v) && !mutated("REFOUND_PLANNED") {
			w.takeIn(w.Data, 0)
		} else {
			g := *v.Growth
			if !mutated("REFOUND_MADE") {
				g.Made = g.Made.Minus(v.comers())
			}
			w.Growth = &g
		}
		w.sumUp()
		out.Volumes[i] = &w
	}
	return out
}

// tookIn reports whether a volume has taken in its Growth since the state was written. That begins an epoch, whose roster then has k disks of each
// new extent, and all of those have made their shards before. The same may be true without it; then the shards are empty, and it does no harm.
func (f *Founding) tookIn(s *State, v *Volume) bool {
	g := v.Growth
	found, _ := f.of(s, v.ID())
	if n, told := v.extentsSince(found.Roster); told {
		if g.Mapped { // another part may have been planned instead
			return len(g.Extents) > 0 && found.Roster.Places.Pooled == uint32(g.Gen)
		}
		return n > len(v.Data.Extents)
	}
	if found.Roster == nil || found.Roster.Epoch <= v.Data.Epoch || !(&raid.Volume{Layout: v.Data.Layout, Extents: g.Extents}).EveryExtentKeeps(found.Roster.In) {
		return false
	}
	return !slices.ContainsFunc(f.Disks, func(d FoundDisk) bool {
		row := s.DiskUUID(d.UUID)
		return row != nil && g.Disks.Has(row.ID) && found.Roster.In.Has(row.ID) &&
			!slices.ContainsFunc(d.Volumes, func(x FoundVolume) bool { return x.ID == v.ID() && x.Gen >= g.Gen })
	})
}

// named returns the disks that the rosters of the disks that are there name.
func (f *Founding) named(s *State) (out raid.DiskSet) {
	for _, v := range s.Volumes {
		if found, _ := f.of(s, v.ID()); found.Roster != nil {
			out = out.Union(found.Roster.In)
		}
	}
	return out
}
