package raidtest

import (
	"slices"

	"clade/raid"
)

// Checkers use these plain versions of functions of raid. If they called the originals, a mistake
// there would excuse itself.

// Readable reports whether the given disks hold k shards of every extent.
func Readable(v *raid.Volume, disks raid.DiskSet) bool {
	return !slices.ContainsFunc(v.Extents, func(x raid.Extent) bool { return shardsOn(x.Shards, disks) < v.Layout.K })
}

// ReadableAfterCutover reports whether the given disks would hold k shards of every extent after
// the cutover of the volume's migration.
func ReadableAfterCutover(v *raid.Volume, disks raid.DiskSet) bool {
	k := v.Layout.K
	after := make([][]raid.Placement, len(v.Extents))
	if v.Recodes() {
		k = v.Recoding.Layout.K
	} else {
		for i, x := range v.Extents {
			after[i] = slices.Clone(x.Shards)
		}
	}
	for _, dest := range v.Dests {
		if v.Recodes() {
			after[dest.Extent] = append(after[dest.Extent], dest.Placement)
		} else {
			after[dest.Extent][dest.Position] = dest.Placement
		}
	}
	return !slices.ContainsFunc(after, func(shards []raid.Placement) bool { return shardsOn(shards, disks) < k })
}

func shardsOn(shards []raid.Placement, disks raid.DiskSet) (count int) {
	for _, shard := range shards {
		if slices.Contains(disks, shard.Disk) {
			count++
		}
	}
	return count
}

// EpochEnd returns the recorded end of an epoch, and whether there is one.
func EpochEnd(hist []raid.HistRange, e raid.Epoch) (raid.Seq, bool) {
	for _, h := range hist {
		if h.From <= e && e <= h.To {
			return h.End, true
		}
	}
	return 0, false
}
