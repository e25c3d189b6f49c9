package raid

import "slices"

// A volume that has permanently lost more than m disks continues without them if an operator forces
// it (A.4 Forced volumes). Some extents then have fewer than k in-sync disks, and are resynced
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
	case !gone.SubsetOf(v.Disks()):
		return nil, ErrSet
	case len(gone) == 0, !v.Unsure && v.EveryExtentKeeps(left):
		return nil, ErrEnough
	case len(left) == 0 && !oldData:
		return nil, ErrNothingLeft
	}
	n := v.Clone()
	n.GoneForGood, n.OldData = slices.Clone(gone), oldData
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
