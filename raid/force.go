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
	left := v.InSync().Minus(gone).Minus(TwinsOnly(v.Twins, v.Extents))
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
func (v *Volume) Suffices(s DiskSet) bool { return v.sufficesOf(v.InSync(), s) }

// sufficesOf is like Suffices; in are the disks that hold every acknowledged write.
func (v *Volume) sufficesOf(in, s DiskSet) bool {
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

// goneOf returns the disks that were given up, but for those that are back, and whole.
func (v *Volume) goneOf(in []diskReport) DiskSet {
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

// Missed is what an owner knows about the blocks that stale disks have missed. The next owner uses it if it is in the same process.
type Missed struct {
	epoch Epoch
	of    Layout
	disks map[DiskID]*missed
	stale map[DiskID]Seq
}

// Missed returns this knowledge for the next owner in this process. This owner must be dead.
func (o *Owner) Missed() *Missed {
	m := &Missed{epoch: o.epoch, of: o.geo.layout, disks: map[DiskID]*missed{}, stale: map[DiskID]Seq{}}
	if o.state != OwnerDead || o.v.LastActive != o.epoch {
		return nil
	}
	for _, x := range o.disks {
		if row := o.v.Member(x.id); x.away.missed != nil && row != nil && !row.InSync {
			m.disks[x.id], m.stale[x.id] = x.away.missed, row.Stale
		}
	}
	return m
}

// Outdated reports whether another owner may have been active since, or the rows are others. Then this is of no use any more, and may take 20 MiB
// for each disk.
func (m *Missed) Outdated(v *Volume) bool {
	return m != nil && (m.epoch != v.LastActive || v.Unsure || m.of != v.Layout)
}

// passOn gives this knowledge to the disks of the next owner.
func (m *Missed) passOn(l disks, v *Volume) {
	for _, x := range l {
		if row := v.Member(x.id); m != nil && x.away.missed == nil && !row.InSync && row.Stale != 0 && row.Stale == m.stale[x.id] {
			x.away.missed = m.disks[x.id]
		}
	}
}

// why says why a short volume takes no writes: blocks with fewer than k shards could not be rebuilt.
func (r *refill) why() string {
	if !r.short || mutated("FORCE_EARLY") {
		return ""
	}
	return "disks are lost for good; the volume takes writes again when enough other disks are filled"
}

// comeNs is how long to wait for a reachable disk to be opened: it may have missed less than the others.
const comeNs = 10 * second

// turn reports whether x is the next disk to refill. In a short volume that is the disk that has missed the least, because it has data that others
// lack. The join of a disk that has missed more is given up for it: that disk is returned.
func (r *refill) turn(x *disk, l disks, joining joins, v *Volume, nowNs int64) (may bool, instead *disk) {
	if !r.short || mutated("FORCE_ORDER") {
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

// lose counts the rows of which a joining disk was told that its block is lost, and returns how many more rows that makes. Other disks may lack blocks of
// the same rows.
func (r *refill) lose(j *join, n int) (more uint64) {
	if j.lost.rows += uint64(n); r.short && j.lost.rows > r.lostRows {
		more = j.lost.rows - r.lostRows
		r.lostRows = j.lost.rows
	}
	return more
}

// filled notes that a disk is refilled. It reports whether lost rows have to be counted, which is possible when all disks are: earlier the number is
// unknown.
func (r *refill) filled(j *join, v *Volume) (count bool) {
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
	return n < m.geo.layout.K
}

// keepsOld reports whether a stale disk keeps its blocks of a region, because the operator prefers old data to errors. A parity is useless then, as
// it does not fit data that have changed since.
func (c *fillJob) keepsOld(v *Volume, g *Geometry) bool {
	role, _ := g.held(c.x.id, c.key)
	return v.OldData && c.join.stale != 0 && (v.Layout.K == 1 || role < v.Layout.K)
}

// keepOld leaves a joining disk its blocks, and marks every parity of their rows as lost. Parities belong to newer data, so a block rebuilt with them
// would be neither old nor new.
func (o *Owner) keepOld(c *fillJob) {
	j, blocks := c.join, slices.DeleteFunc(slices.Clone(c.blocks()), func(no uint32) bool { return !c.lacks(no) })
	o.copied(c)
	if o.v.Layout.K == 1 || mutated("FORCE_OLD") {
		return
	}
	for role := o.v.Layout.K; role < o.v.Layout.Width(); role++ {
		if y := o.shards.disk(rowKey{c.key.ext, c.first}, role); y.inSync {
			j.spoiling++
			o.startCopy(&fillJob{x: y, spoils: j, key: c.key, first: c.first, count: c.count, only: blocks, why: "its data are older than it is"})
		}
	}
}
