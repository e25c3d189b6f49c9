package owner

import (
	"clade/raid"
	"clade/raid/rule"
)

// shardMap finds the disk that holds a shard. A large volume has hundreds of thousands of them, and the node has a lease to renew, so this is found
// out once: it does not change while an owner lives.
type shardMap struct {
	geo *raid.Geometry
	at  []*disk // by extent and position

	twins []*twinPlace // likewise; nil: the volume has none

	rewriter *rewriter // knows where twins with another layout lie, once the owner is active; nil: there are none

	urgency   urgency      // see rebuildUrgency
	urgencyOf *raid.Volume // the state for which it was computed
}

// twinPlace is where a twin lies.
type twinPlace struct {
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
	if len(g.Twins) > 0 {
		m.twins = make([]*twinPlace, len(m.at))
	}
	for _, t := range g.Twins { // a resync of a twin's disk includes its twins (T4)
		x := byID[t.Disk]
		m.twins[int(t.Extent)*w+t.Position] = &twinPlace{x, t.Gen}
		if !rule.Off("T4") {
			x.shards = append(x.shards, raid.ShardRef{Extent: t.Extent, Gen: t.Gen, Regions: v.Extents[t.Extent].Regions})
		}
	}
	for _, x := range l {
		x.refilled = x.shards
	}
	if v.Recodes() && !v.Swapped { // these count for damage, and are wiped, but a resync leaves them out (T18)
		for _, t := range v.Twins {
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

// twin returns where the twin of that block lies, or nil.
func (m *shardMap) twin(key raid.RowKey, role int) *twinPlace {
	if m.twins == nil {
		return nil
	}
	return m.twins[int(key.Extent)*m.geo.Layout.Width()+m.geo.Position(key.Block/raid.BlocksPerRegion, role)]
}

// on reports whether disk x has the block of a role in a row, or its twin.
func (m *shardMap) on(x *disk, key raid.RowKey, role int) bool {
	if m.disk(key, role) == x {
		return true
	}
	t := m.twin(key, role)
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
