package raid

import "slices"

// A volume that has permanently lost more than m disks continues without them if an operator forces
// it (docs/dev/lost-state.md). Some extents then have fewer than k in-sync disks, and are resynced
// before anything is written:
//
//   - The next takeover does not need the abandoned disks. They are stale as of 0, so their
//     contents are ignored if they return.
//   - The volume is suspended while any extent has fewer than k in-sync disks. Data that needs only
//     the remaining disks can still be read.
//   - Disks are resynced one at a time, starting with those that have missed the least. Blocks that
//     no disk holds are marked as lost: reading them fails until they are rewritten. A region
//     counts as changed if no remaining disk can tell whether it has changed.

// Force returns the volume after an operator has declared the disks in gone permanently lost: the
// next Activate does not need them. With oldData, stale disks keep their old data where the newer
// data is lost, instead of returning errors. The current owner ends its epoch, so that the next
// owner notices if one of the disks has returned.
func (v *Volume) Force(gone DiskSet, oldData bool) (*Volume, error) {
	left := v.InSync().Minus(gone).Minus(DestOnlyDisks(v.Dests, v.Extents))
	if v.Unsure { // only the on-disk lists say which disks are in sync
		left = v.Disks().Minus(gone)
	}
	switch {
	case v.Forked():
		return nil, ErrForked
	case !gone.SubsetOf(v.Disks()):
		return nil, ErrSet
	case len(gone) == 0, !v.Unsure && v.EveryExtentKeeps(left):
		return nil, ErrEnough
	case len(left) == 0 && !oldData:
		return nil, ErrNothingLeft
	}
	n := v.Clone()
	n.GoneForGood, n.OldData = slices.Clone(gone), oldData
	n.RewindTo, n.Salvage = nil, false
	n.Ver++
	return n, nil
}

// Suffices reports whether the volume can continue with the in-sync disks in s. It guards Activate,
// Stale and Damaged (B: C17). The disks must hold k shards of every extent, or all remaining shards
// of an extent that has permanently lost more than m.
func (v *Volume) Suffices(s DiskSet) bool { return v.SufficesOf(v.InSync(), s) }

// SufficesOf is like Suffices, with in as the set of disks that hold every acknowledged write.
func (v *Volume) SufficesOf(in, s DiskSet) bool {
	if v.EveryExtentKeeps(s) {
		return true
	}
	left := in.Minus(v.GoneForGood)
	if v.EveryExtentKeeps(left) {
		return false
	}
	for i := range v.Extents {
		have, there, away := 0, 0, 0
		for _, p := range v.Extents[i].Shards {
			in, is := left.Has(p.Disk), s.Has(p.Disk)
			if is {
				have++
			}
			if in {
				there++
			}
			if in && !is {
				away++
			}
		}
		// A lost disk that has returned does not replace a disk that is merely unavailable.
		if have < v.Layout.K && (there >= v.Layout.K || away > 0) {
			return false
		}
	}
	return true
}

// Short reports whether any extent has fewer than k in-sync disks: the volume was forced and has
// not been resynced yet.
func (v *Volume) Short() bool { return !v.EveryExtentKeeps(v.InSync()) }

// KeepsOldCopies reports whether a mirror was forced to use old data. Any copy is then valid,
// however old it is, and it may be the last one.
func (v *Volume) KeepsOldCopies() bool { return v.OldData && v.Layout.K == 1 }

// ReadableAlone reports whether the block with a role in its row is of use without k-1 matching
// blocks. That is true of data, and of every copy in a mirror.
func (l Layout) ReadableAlone(role int) bool { return l.K == 1 || role < l.K }

// AtRisk returns how many bytes at most become unreadable if the volume is forced to continue with
// the disks in whole, which have every write, and the stale disks in old keep their contents.
//
// Stale disks keep their blocks only until an extent has k in-sync disks again. The others are
// resynced from those, so only as many stale disks count as the extent lacks.
func (v *Volume) AtRisk(whole, old DiskSet) (bytes uint64) {
	geo := NewGeometry(v)
	isWhole, isOld := whole.Table(), old.Table()
	var kept, stale []uint64 // for each disk, the MiB that are readable without other disks
	for _, x := range v.Extents {
		kept, stale = kept[:0], stale[:0]
		for position, p := range x.Shards {
			if isWhole.Has(p.Disk) {
				kept = append(kept, geo.regionsReadableAlone(x.Regions, position))
			} else if isOld.Has(p.Disk) {
				stale = append(stale, geo.regionsReadableAlone(x.Regions, position))
			}
		}
		lacking := v.Layout.K - len(kept)
		if lacking <= 0 {
			continue
		}
		slices.Sort(stale) // any of them may be resynced first
		kept = append(kept, stale[:min(lacking, len(stale))]...)
		lostMiB := uint64(v.Layout.K) * uint64(x.Regions)
		for _, mib := range kept {
			lostMiB -= mib
		}
		bytes += min(lostMiB, x.MiB(v.Layout)) * RegionBytes
	}
	return min(bytes, v.Size)
}

// regionsReadableAlone counts the regions of the shard at a position whose role is ReadableAlone.
func (g *Geometry) regionsReadableAlone(regions uint32, position int) (count uint64) {
	period := uint32(g.rotated)
	for first := range min(period, regions) {
		if g.Layout.ReadableAlone(g.roleOf(first, position)) {
			count += uint64((regions - first + period - 1) / period)
		}
	}
	return count
}
