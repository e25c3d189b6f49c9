package membership

import (
	"encoding/base64"
	"maps"
	"slices"

	"clade/raid"
)

// extentTotals caches sums over a list of extents. A large volume has hundreds of thousands, and the node waits while they are added up. A list never
// changes in place, so that is done once.
type extentTotals struct {
	of     []raid.Extent
	packed []byte                 // the extents as in a snapshot's JSON
	used   map[raid.DiskID]uint64 // MiB; look up only, never depend on the map's order
	shares []diskShare            // the same as a list, which is much quicker to go through
}

type diskShare struct {
	disk raid.DiskID
	mib  uint64
}

// totalsOf returns the totals of a list. known is reused if it is of that list.
func totalsOf(known *extentTotals, list []raid.Extent) *extentTotals {
	if known != nil && len(known.of) == len(list) && (len(list) == 0 || &known.of[0] == &list[0]) {
		return known
	}
	t := &extentTotals{of: list, packed: base64.StdEncoding.AppendEncode(nil, packExtents(list)), used: map[raid.DiskID]uint64{}}
	for i := range list {
		for _, p := range list[i].Shards {
			t.used[p.Disk] += uint64(list[i].Regions)
		}
	}
	for _, d := range slices.Sorted(maps.Keys(t.used)) {
		t.shares = append(t.shares, diskShare{d, t.used[d]})
	}
	return t
}

// totals returns the totals of the volume's extents and, if it grows, of the new ones.
func (v *Volume) totals() []*extentTotals {
	return v.appendTotals(make([]*extentTotals, 0, 2)) // short enough to be inlined, so the list stays on the caller's stack
}

func (v *Volume) appendTotals(out []*extentTotals) []*extentTotals {
	out = append(out, totalsOf(v.known, v.Data.Extents))
	if v.Growth != nil {
		out = append(out, totalsOf(v.Growth.known, v.Growth.Extents))
	}
	return out
}

// sumUp stores the totals of a volume before State takes it, so that copies of it have them.
func (v *Volume) sumUp() {
	t := v.totals()
	if v.known = t[0]; v.Growth != nil && v.Growth.known != t[1] { // only if it differs: another goroutine may be reading (StorageWrite.Snapshot)
		v.Growth.known = t[1]
	}
}

// TakesMiB returns the space that a volume's shards take on all disks together. The sum over all
// volumes, plus orphaned data, is the cluster's used space.
func (v *Volume) TakesMiB() (mib uint64) {
	for _, t := range v.totals() {
		for _, share := range t.shares {
			mib += share.mib
		}
	}
	for _, t := range v.Destinations() {
		mib += uint64(t.MiB(v.Data))
	}
	return mib
}
