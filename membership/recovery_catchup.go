package membership

import (
	"slices"

	"clade/raid"
)

// The state from which a cluster is recovered may know a growth only as planned, although it was
// committed later and initiators have written to the new extents. If the recovered cluster had the
// disks allocate those shards again and treated them as empty, a disk that has missed writes would
// count as in sync.

// catchUp returns the state with those growths committed that the disks show to have been
// committed. For the other growths, disks that are new to the volume must confirm their shards
// again: the whole volume must not wait for such a disk if it is missing, and one that returns may
// have been written to since (State.Orphaned). Migrations are brought up to date in the same way.
// forced lists the volumes that dropCancelledMigration has forced.
func (f *Recovery) catchUp(s *State) (out *State, forced []raid.VolumeID) {
	out = s
	for i, v := range s.Volumes {
		if v.Growth == nil && v.Planned == nil && len(v.Data.Dests) == 0 && v.ShrinkStage() < ShrinkEmpty {
			continue
		}
		if out == s {
			out = s.Clone()
		}
		w := *v
		w.Data = v.Data.Clone()
		if v.ShrinkStage() >= ShrinkEmpty { // disks may have deleted them
			w.dropParts(w.Data)
		}
		if v.Planned != nil || len(v.Data.Dests) > 0 {
			found, _ := f.observed(s, v.ID())
			w.catchUpMigration(found.InSyncList)
		}
		if w.Growth == nil {
		} else if f.growthCommitted(s, v) {
			w.takeIn(w.Data, 0)
		} else {
			g := *v.Growth
			g.Made = g.Made.Minus(v.comers())
			w.Growth = &g
		}
		if f.dropCancelledMigration(s, &w) {
			forced = append(forced, v.ID())
		}
		w.sumUp()
		out.Volumes[i] = &w
	}
	return out, forced
}

// growthCommitted reports whether a volume has committed its Growth since the state was written.
// That begins an epoch whose in-sync list has k disks of each new extent, all of which have
// allocated their shards. The same may be true without a commit, but then the shards are empty, and
// committing is harmless.
func (f *Recovery) growthCommitted(s *State, v *Volume) bool {
	g := v.Growth
	found, _ := f.observed(s, v.ID())
	if n, told := v.extentsSince(found.InSyncList); told {
		if g.Mapped { // another part may have been planned instead
			return len(g.Extents) > 0 && found.InSyncList.Places.Pooled == uint32(g.Gen)
		}
		return n > len(v.Data.Extents)
	}
	if found.InSyncList == nil || found.InSyncList.Epoch <= v.Data.Epoch ||
		!(&raid.Volume{Layout: v.Data.Layout, Extents: g.Extents}).EveryExtentKeeps(found.InSyncList.In) {
		return false
	}
	return !slices.ContainsFunc(f.Disks, func(d FoundDisk) bool {
		row := s.DiskUUID(d.UUID)
		return row != nil && g.Disks.Has(row.ID) && found.InSyncList.In.Has(row.ID) &&
			!slices.ContainsFunc(d.Volumes, func(x FoundVolume) bool { return x.ID == v.ID() && x.Gen >= g.Gen })
	})
}

// listedDisks returns the disks that the in-sync lists of the found disks name.
func (f *Recovery) listedDisks(s *State) (out raid.DiskSet) {
	for _, v := range s.Volumes {
		if found, _ := f.observed(s, v.ID()); found.InSyncList != nil {
			out = out.Union(found.InSyncList.In)
		}
	}
	return out
}

// The state from which a cluster is recovered may be older than the last migrations. The disks'
// newest in-sync list says with which placement the volume was served (raid.Places). No migration
// starts before the metadata backups contain it, so the state knows the placement of the last one.
// If it does not, too many disks are lost, and the volume waits for a newer state.

// catchUpMigration brings the migration that an old state knows up to date. r is the volume's
// newest in-sync list, or nil. A migration that never started is forgotten.
func (v *Volume) catchUpMigration(r *raid.InSyncList) {
	d := v.Data // a clone
	planned, told := v.Planned, r != nil && r.Epoch > d.LastActive && r.Places.Extents > 0
	v.Planned, v.Dropped, v.Retries = nil, false, 0
	if d.Swapped { // a cutover was in progress
		d.Exchange()
	}
	if !told {
		return
	}
	for _, gen := range []uint64{r.Places.Moved, r.Places.Moving} {
		if planned != nil && planned.Gen == gen && planned.Parity > 0 {
			if len(planned.Shards) == len(d.Extents)*(planned.Parity-d.Layout.M) && d.Moved != gen {
				planned.addParity(d, 0)
			}
		} else if planned != nil && planned.Gen == gen && (planned.Layout.K == 0 || planned.Follows(d)) {
			planned.begin(d)
			v.MovesFor = planned.Why
		}
		if gen == r.Places.Moved && d.Exchangeable() && raid.NewestGen(d.Dests) == gen {
			v.commitCutover()
		}
	}
	if r.Places.Moving == 0 {
		d.DropDests()
	}
	v.updateMembers(d, 0)
}

// dropCancelledMigration forgets a migration that was cancelled after the newest in-sync list was
// written. The disks have deleted its destination shards by then, and would count as damaged for
// lacking them, although their source shards are intact.
//
// The list still names the migration. If the list is from a later epoch than the state, an owner
// disregards that only for a forced volume, so the volume is forced until its first activation.
// That risks nothing unless the missing disks may have served the volume alone, and then the
// operator has to accept LossNewer anyway.
func (f *Recovery) dropCancelledMigration(s *State, v *Volume) (forced bool) {
	if len(v.Data.Dests) == 0 {
		return false
	}
	found, whole := f.observed(s, v.ID())
	r := found.InSyncList
	if r == nil || r.Places.Moving != raid.NewestGen(v.Data.Dests) {
		return false
	}
	if !slices.ContainsFunc(f.Disks, func(disk FoundDisk) bool {
		row := s.DiskUUID(disk.UUID)
		return row != nil && whole.Has(row.ID) && r.In.Has(row.ID) &&
			slices.ContainsFunc(disk.Volumes, func(x FoundVolume) bool { return x.provesCancellation(v.Data, row.ID) })
	}) {
		return false
	}
	w := *v
	w.Data = v.Data.Clone()
	w.Data.DropDests()
	w.updateMembers(w.Data, 0)
	if forced = r.Epoch > w.Data.LastActive; forced {
		w.Data.Forced = true
		if !s.mayForce(&w, f) {
			return false
		}
	}
	*v = w
	return forced
}

// provesCancellation reports whether an undamaged disk has deleted its destination shards of d and
// kept its source shards. A wrong answer after a cutover would delete the only copy of the data.
//
// The disk's own in-sync list must name the migration: a disk that was restored from an older copy
// never had the destination shards. Generations are compared with the disk's own destination
// shards, because the disk may have none in the last batch of a new layout.
func (x *FoundVolume) provesCancellation(d *raid.Volume, disk raid.DiskID) bool {
	if x.ID != d.ID || x.InSyncList == nil || x.InSyncList.Places.Moving != raid.NewestGen(d.Dests) {
		return false
	}
	dests := d.DestsOn(disk)
	sources := len(d.ShardsOn(disk)) - len(dests)
	return sources > 0 && x.Shards == sources &&
		slices.ContainsFunc(dests, func(dest raid.ShardRef) bool { return dest.Gen > x.Gen })
}

// mayForce reports whether the found disks suffice to serve a volume. Otherwise the volume must not
// be forced: it would be served from the first disks that return, which may be stale.
func (s *State) mayForce(v *Volume, f *Recovery) bool {
	loss := s.fate(v, f).Loss
	return loss == LossNone || loss == LossNewer || loss == LossGrowth
}

// staysForced reports whether an earlier recovery has forced a volume that has not been active
// since, and whose newest in-sync list, r, still names a migration that the state has forgotten.
func (v *Volume) staysForced(r *raid.InSyncList) bool {
	d := v.Data
	return d.Unsure && d.Forced && r != nil && d.LastActive < r.Epoch && r.Epoch <= d.Epoch &&
		r.Places.Moving != 0 && len(d.Dests) == 0
}

// commitCutover permanently replaces the source shards with the destination shards. v.Data must be
// a clone.
func (v *Volume) commitCutover() {
	d := v.Data
	gen := raid.NewestGen(d.Dests)
	if g := v.Growth; g != nil && len(g.Extents) > 0 && d.Recodes() {
		v.Growth = nil // its extents have the old layout (T19)
	}
	d.Exchange()
	d.DropDests()
	d.Moved = gen
}

// adoptPlaces brings a volume's migration up to date when its disks show that Raft has lost
// entries. The placement changes only between epochs, so a change ends the current epoch.
func (v *Volume) adoptPlaces(p raid.Places) {
	if p == (raid.Places{}) {
		return
	}
	v.Data = v.Data.Clone()
	was := v.Data.Places()
	v.catchUpMigration(&raid.InSyncList{Epoch: v.Data.LastActive + 1, Places: p})
	if v.Data.Places() != was {
		v.Data.Released = v.Data.Epoch
	}
}

// extentsSince returns the number of extents that the newest in-sync list records. told is false if
// the list does not record it, or is not from a later epoch than the state.
func (v *Volume) extentsSince(r *raid.InSyncList) (n int, told bool) {
	if r == nil || r.Epoch <= v.Data.LastActive || r.Places.Extents == 0 {
		return 0, false
	}
	return int(r.Places.Extents), true
}
