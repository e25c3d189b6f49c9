package owner

import "clade/raid"

// shardMap finds the disk that holds a shard. A large volume has hundreds of thousands of them, and
// the node has a lease to renew, so the map is computed once: it does not change while an owner
// lives.
type shardMap struct {
	geo *raid.Geometry
	at  []*disk // by extent and position

	destinations []*destination // likewise; nil: the volume has none

	rewriter *rewriter // locates destination shards of a new layout, once the owner is active; nil: no such change

	urgency   urgency      // see rebuildUrgency
	urgencyOf *raid.Volume // the state for which it was computed
}

// destination is the location of a destination shard.
type destination struct {
	x   *disk
	gen uint64
}

// newShardMap also tells each disk its shards.
func newShardMap(v *raid.Volume, g *raid.Geometry, l disks) shardMap {
	w := v.Layout.Width()
	m := shardMap{geo: g, at: make([]*disk, len(v.Extents)*w)}
	byID := map[raid.DiskID]*disk{}
	for _, x := range l {
		byID[x.id] = x
		x.shards = make([]raid.ShardRef, 0, len(m.at)/len(l)+1)
	}
	for i, x := range v.Extents {
		for pos, p := range x.Shards {
			if d := byID[p.Disk]; d != nil {
				m.at[i*w+pos] = d
				d.shards = append(d.shards, raid.ShardRef{Extent: uint32(i), Gen: p.Gen, Regions: x.Regions})
			}
		}
	}
	if len(g.Dests) > 0 {
		m.destinations = make([]*destination, len(m.at))
	}
	for _, t := range g.Dests { // a disk's resync includes its destination shards (T4)
		x := byID[t.Disk]
		m.destinations[int(t.Extent)*w+t.Position] = &destination{x, t.Gen}
		x.shards = append(x.shards,
			raid.ShardRef{Extent: t.Extent, Gen: t.Gen, Regions: v.Extents[t.Extent].Regions})
	}
	for _, x := range l {
		x.resyncShards = x.shards
	}
	if v.Recodes() && !v.Swapped { // these count for damage, and are wiped, but a resync leaves them out (T18)
		for _, t := range v.Dests {
			x := byID[t.Disk]
			x.shards = append(x.shards, raid.ShardRef{Extent: t.Extent, Gen: t.Gen, Regions: t.Regions})
		}
	}
	return m
}

// disk returns the disk with the block of a role in a row.
func (m *shardMap) disk(key raid.RowKey, role int) *disk {
	return m.at[int(key.Extent)*m.geo.Layout.Width()+m.geo.Position(key.Block/raid.BlocksPerRegion, role)]
}

// destination returns the destination shard of that block, or nil.
func (m *shardMap) destination(key raid.RowKey, role int) *destination {
	if m.destinations == nil {
		return nil
	}
	return m.destinations[int(key.Extent)*m.geo.Layout.Width()+m.geo.Position(key.Block/raid.BlocksPerRegion, role)]
}

// on reports whether disk x has the block of a role in a row, or its destination shard.
func (m *shardMap) on(x *disk, key raid.RowKey, role int) bool {
	if m.disk(key, role) == x {
		return true
	}
	t := m.destination(key, role)
	return t != nil && t.x == x
}

// extent returns the disks of an extent, by position.
func (m *shardMap) extent(ext uint32) []*disk {
	w := m.geo.Layout.Width()
	return m.at[int(ext)*w : (int(ext)+1)*w]
}

// rebuildUrgency returns how urgent a rebuild of the volume is. v is the owner's current state.
func (m *shardMap) rebuildUrgency(v *raid.Volume) urgency {
	if m.urgencyOf == v {
		return m.urgency
	}
	m.urgencyOf, m.urgency = v, urgencyRebuild
	for ext := range uint32(len(m.geo.Extents)) {
		missing := 0
		for _, x := range m.extent(ext) {
			if !x.inSync {
				missing++
			}
		}
		if missing > 0 && missing >= m.geo.Layout.M {
			m.urgency = urgencyNoParity
			break
		}
	}
	return m.urgency
}
