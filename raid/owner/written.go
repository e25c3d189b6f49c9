package owner

import (
	"slices"

	"clade/raid"
)

// writtenTable says which regions of an extent may hold data. The disks report the writes that were
// admitted before the table was created, and the owner marks all later ones.
type writtenTable struct {
	regionTable
	order     uint64 // admission number of the last request before its creation
	createdNs int64
	usedNs    int64
}

// writtenTables are the tables that were used recently, oldest first.
type writtenTables []*writtenTable

const (
	writtenTablesMax  = 8
	writtenLifeNs     = 60 * second // of a table that is not used
	writtenPatienceNs = 500 * ms    // after this, callers read on instead of waiting for the disks
	writtenGuessBytes = 64 << 20    // how much they read before they ask again
	writtenPiecesMax  = 1024
)

// Written returns the parts of the volume between offset and end that may have been written. All
// other bytes in that range are zeros. If the disks cannot tell, everything counts as written. ok
// is false while the disks are being asked: call it again after the next Turn.
func (o *Owner) Written(nowNs int64, offset uint64) (pieces []raid.Piece, end uint64, ok bool) {
	o.tick(nowNs)
	ext := uint32(o.geo.ExtentAt(offset))
	// A forced volume may have lost the only disks that knew of a write.
	if o.state == raid.OwnerActive && !o.v.Holes && !o.forcedResync.short {
		switch t := o.writtenTable(ext); {
		case t == nil:
		case t.knows(ext):
			pieces, end = t.pieces(o.geo, offset)
			return pieces, end, true
		case o.now-t.createdNs < writtenPatienceNs:
			return nil, 0, false
		}
	}
	end = min(offset+writtenGuessBytes, o.geo.Starts[ext+1])
	return []raid.Piece{{Offset: offset, Bytes: int(end - offset)}}, end, true
}

// writtenTable returns the table of an extent, and asks the disks for it if that is due. It returns
// nil if too many other tables are awaited.
func (o *Owner) writtenTable(ext uint32) *writtenTable {
	t := o.written.of(ext)
	if t == nil {
		if !o.written.makeSpace(o.now) {
			return nil
		}
		t = &writtenTable{order: o.queue.order, createdNs: o.now}
		t.reset(ext, o.v.Extents[ext].Regions)
		o.written = append(o.written, t)
	}
	t.usedNs = o.now
	committed := len(o.queue.open) == 0 || o.queue.open[0] > t.order
	if committed && !t.knows(ext) && t.due(o.now, ext) {
		o.askRegions(&t.regionTable, ext)
	}
	return t
}

func (l writtenTables) of(ext uint32) *writtenTable {
	for _, t := range l {
		if t.ext == ext {
			return t
		}
	}
	return nil
}

// makeSpace reports whether another table may be added. It removes one if necessary.
func (l *writtenTables) makeSpace(nowNs int64) bool {
	if len(*l) < writtenTablesMax {
		return true
	}
	i := slices.IndexFunc(*l, func(t *writtenTable) bool { return t.knows(t.ext) || t.expired(nowNs) })
	if i >= 0 {
		*l = slices.Delete(*l, i, i+1)
	}
	return i >= 0
}

func (t *writtenTable) expired(nowNs int64) bool { return nowNs-t.usedNs > writtenLifeNs }

// mark notes a write that has been admitted.
func (l *writtenTables) mark(nowNs int64, spans []raid.Span) {
	if len(*l) == 0 {
		return
	}
	*l = slices.DeleteFunc(*l, func(t *writtenTable) bool { return t.expired(nowNs) })
	for _, s := range spans {
		if t := l.of(s.Key.Extent); t != nil {
			t.changed[s.Key.Region().Region] = unknownChange
		}
	}
}

// pieces returns the written parts of the extent between offset and end.
func (t *writtenTable) pieces(geo *raid.Geometry, offset uint64) (out []raid.Piece, end uint64) {
	start, size := geo.Starts[t.ext], uint64(geo.Layout.K)*raid.RegionBytes
	address := func(region uint32) uint64 { return min(max(start+uint64(region)*size, offset), geo.Starts[t.ext+1]) }
	region := uint32((offset - start) / size)
	for len(out) < writtenPiecesMax {
		region += t.unwritten(region)
		if int(region) == len(t.changed) {
			break
		}
		out = append(out, raid.Piece{Offset: address(region), Bytes: int(address(region+1) - address(region))})
		region++
	}
	return out, address(region)
}
