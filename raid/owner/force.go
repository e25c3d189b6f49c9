package owner

import (
	"slices"

	"clade/raid"
	"clade/raid/rule"
)

// goneOf returns the disks that were given up, but for those that are back, and whole.
func goneOf(v *raid.Volume, in []diskReport) raid.DiskSet {
	gone := v.GoneForGood
	for _, r := range in {
		if !r.rep.Damaged {
			gone = gone.Without(r.disk)
		}
	}
	return gone
}

// refill is an owner's state for a volume that was forced.
type refill struct {
	short    bool  // see Volume.Short
	sinceNs  int64 // of this epoch
	lostRows uint64
	uncount  bool // a disk was refilled with lost blocks: a scrubbing pass has to count them
	whole    bool // such a pass has found no lost blocks
}

// why says why a short volume takes no writes: blocks with fewer than k shards could not be rebuilt.
func (r *refill) why() string {
	if !r.short || rule.Off("FORCE_EARLY") {
		return ""
	}
	return "disks are permanently lost; the volume accepts writes again when enough other disks are resynced"
}

// comeNs is how long to wait for a reachable disk to be opened: it may have missed less than the others.
const comeNs = 10 * second

// turn reports whether x is the next disk to refill. In a short volume that is the disk that has missed the least, because it has data that others
// lack. The join of a disk that has missed more is given up for it: that disk is returned.
func (r *refill) turn(x *disk, l disks, joining joins, v *raid.Volume, nowNs int64) (may bool, instead *disk) {
	if !r.short || rule.Off("FORCE_ORDER") {
		return true, nil
	}
	s := v.Member(x.id).Stale
	for _, y := range l {
		if y == x || y.inSync || !y.link.up {
			continue
		}
		t := v.Member(y.id).Stale
		first := t > s || t == s && y.id < x.id
		there := y.link.started && nowNs >= y.away.rejoinNs && !(y.damaged && t != 0)
		switch joined := joining.of(y) != nil; {
		case first && (joined || there || t > 0 && !y.link.started && nowNs-r.sinceNs < comeNs):
			return false, nil
		case !first && joined:
			if !y.inW && x.away.backoffNs < backoffOtherMaxNs { // else x comes and goes, and the other one would never be filled
				instead = y
			}
			return false, instead
		}
	}
	return true, nil
}

// lose counts the rows of which a joining disk was told that its block is lost, and returns how
// many more rows that makes. Other disks may lack blocks of the same rows.
func (r *refill) lose(j *join, n int) (more uint64) {
	if j.lost.rows += uint64(n); r.short && j.lost.rows > r.lostRows {
		more = j.lost.rows - r.lostRows
		r.lostRows = j.lost.rows
	}
	return more
}

// filled notes that a disk is refilled. It reports whether lost rows have to be counted, which is possible when all disks are: earlier the number is
// unknown.
func (r *refill) filled(j *join, v *raid.Volume) (count bool) {
	r.uncount = r.uncount || j != nil && j.lost.rows > 0
	count = r.uncount && len(v.InSync()) == len(v.Members)
	r.uncount = r.uncount && !count
	return count
}

// sourceless reports whether an extent has too few in-sync disks to rebuild a block of x. In a short volume there will be no more of them, so what x
// lacks is lost.
func (m *shardMap) sourceless(ext uint32, x *disk) bool {
	n := 0
	for _, y := range m.extent(ext) {
		if y != x && y.inSync {
			n++
		}
	}
	return n < m.geo.Layout.K
}

// keepsOld reports whether a stale disk keeps its blocks of a region, because the operator prefers old data to errors. A parity is useless then, as
// it does not fit data that have changed since.
func (c *fillJob) keepsOld(v *raid.Volume, g *raid.Geometry) bool {
	role, _ := g.Held(c.x.id, c.key)
	return v.OldData && c.join.stale != 0 && (v.Layout.K == 1 || role < v.Layout.K)
}

// keepOld leaves a joining disk its blocks, and marks every parity of their rows as lost. Parities belong to newer data, so a block rebuilt with them
// would be neither old nor new.
func (o *Owner) keepOld(c *fillJob) {
	j, blocks := c.join, slices.DeleteFunc(slices.Clone(c.blocks()), func(no uint32) bool { return !c.lacks(no) })
	o.copied(c)
	if o.v.Layout.K == 1 || rule.Off("FORCE_OLD") {
		return
	}
	for role := o.v.Layout.K; role < o.v.Layout.Width(); role++ {
		if y := o.shards.disk(raid.RowKey{Extent: c.key.Extent, Block: c.first}, role); y.inSync {
			j.spoiling++
			o.startCopy(&fillJob{kind: jobMarkLost, x: y, join: j, key: c.key, first: c.first, count: c.count,
				only: blocks, why: "its data is out of date"})
		}
	}
}
