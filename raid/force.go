package raid

import "slices"

// A volume that has lost more than m disks for good goes on without them if an operator says so (A.4 Forced volumes). Some extents then have fewer
// than k in-sync disks, and are refilled before anything is written:
//
//   - The next takeover may do without the disks that were given up. They are stale as of 0, so nothing that they hold counts, should one come back.
//   - While some extent has fewer than k in-sync disks the volume is suspended. Whatever needs no more than the disks that are left can be read.
//   - Disks join one after another, those that have missed the least first. What no disk has any more is filled as lost: it reads as an error until it is
//     written. A region counts as changed if no disk is left that would know.

// Force returns the volume with an operator's word that these disks are gone for good: the next Activate may do without them. With oldData, stale
// disks keep their old data where newer data are lost, instead of errors. The present owner ends its epoch: if one of the disks is back, the next
// owner finds it.
func (v *Volume) Force(gone DiskSet, oldData bool) (*Volume, error) {
	left := v.InSync().Minus(gone).Minus(DestOnlyDisks(v.Dests, v.Extents))
	if v.Unsure { // the disks know better which of them are in sync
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

// Suffices reports whether the volume can go on with the in-sync disks of s: the guard of Activate, Stale and Damaged (B: C17). These must have k
// shards of every extent, or all that are left of an extent that has lost more for good.
func (v *Volume) Suffices(s DiskSet) bool { return v.SufficesOf(v.InSync(), s) }

// SufficesOf is like Suffices; in are the disks that hold every acknowledged write.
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
		if have < v.Layout.K && (there >= v.Layout.K || away > 0) { // a lost disk that is back does not replace one that is merely away
			return false
		}
	}
	return true
}

// Short reports whether some extent has fewer than k in-sync disks: the volume was forced and is not refilled yet.
func (v *Volume) Short() bool { return !v.EveryExtentKeeps(v.InSync()) }
