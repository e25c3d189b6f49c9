package owner

import (
	"slices"

	"clade/raid"
)

// The owner records in Raft how many rows scrubbing has found lost. Otherwise a damaged volume
// would look healthy after a power failure, until the next pass reached those rows.

// RecordLostRows starts that, and tells the owner whether the volume has a block map.
func (o *Owner) RecordLostRows(mapped bool) {
	o.scrub.mapped = mapped
	if o.scrub.records {
		return
	}
	o.scrub.records = true
	if o.v.Holes && o.v.LostRows == 0 && o.cfg.Scrub.Total == 0 { // a restart has interrupted the count
		o.scrub.Total = o.geo.Regions()
		o.scrub.request()
	}
}

// unrecorded reports whether the count of lost rows has to be proposed. A requested pass proposes
// only its first finding and its result.
func (s *scrubber) unrecorded(v *raid.Volume) bool {
	return s.records && s.Lost != v.LostRows && (s.Left == 0 || v.LostRows == 0)
}

// recordLostStep proposes the count while no command about a disk can be waiting for its turn.
func (o *Owner) recordLostStep() {
	if o.scrub.unrecorded(o.v) && o.disks.chained() && len(o.joins) == 0 && o.suspendedNs == 0 && o.mayPropose() {
		o.propose(raid.VolumeCommand{Kind: raid.CmdLost, LostRows: o.scrub.Lost})
	}
}

// writesBesideHoles reports whether a write may discard the parities of a row that has lost too
// many blocks. Hosts rarely write two blocks of a row simultaneously, so they could not restore
// such a row otherwise.
func (e *encoder) writesBesideHoles(v *raid.Volume) bool {
	if v.Holes || v.LostRows == 0 {
		return v.Holes
	}
	// During a rebuild, a single passing read error would make an intact row look lost.
	steady := len(v.Dests) == 0 && len(v.InSync()) == len(v.Members)
	return steady
}

// protectFresh keeps a write from discarding the parities of its newly allocated blocks: the write
// fails instead, and the block map chooses another row. A forced volume may have no other rows.
func (o *Owner) protectFresh(r *request, fresh []uint64) {
	if o.v.Holes || o.v.LostRows == 0 {
		return
	}
	for i, s := range r.spans {
		if slices.Contains(fresh, o.geo.Address(s.Key, s.Role)/raid.BlockBytes) {
			r.hints.protected = append(r.hints.protected, i)
		}
	}
}

// lostRegion has the lost data blocks that a scrub has found in a region, by role.
type lostRegion struct {
	key    raid.RegionKey
	blocks []blockSet
}

// noteLost keeps a region's lost rows for TakeLostRows.
func (s *scrubber) noteLost(c *fillJob, rows blockSet) {
	if !s.mapped || rows == (blockSet{}) || len(s.lost) == unreadableRegionsMax {
		return
	}
	found := lostRegion{c.key, make([]blockSet, s.geo.Layout.K)}
	for role := range found.blocks {
		for i := range c.count {
			if rows.has(c.first+i) && len(c.got[role][i]) != raid.BlockBytes {
				found.blocks[role].add(c.first + i)
			}
		}
	}
	s.lost = append(s.lost, found)
}

// TakeLostRows returns some of the lost rows that scrubbing has found in a volume with a block map,
// each as the addresses of its lost data blocks. The rows may have been written since.
func (o *Owner) TakeLostRows() (rows [][]uint64) {
	if len(o.scrub.lost) == 0 {
		return nil
	}
	found := o.scrub.lost[0]
	o.scrub.lost = o.scrub.lost[1:]
	for i := range uint32(raid.BlocksPerRegion) {
		key := found.key.Row(i)
		var row []uint64
		for role := range found.blocks {
			if found.blocks[role].has(key.Block) && o.geo.Holds(key.Extent, key.Block, role) {
				row = append(row, o.geo.Address(key, role)/raid.BlockBytes)
			}
		}
		if row != nil {
			rows = append(rows, row)
		}
	}
	return rows
}

// confirmLossNs is how long a row has to stay unreadable before a write may discard its parities.
const confirmLossNs = 5 * second

// unreadableRows are the rows that a scrub or a write has found with too few good blocks. One such
// finding may be a transient read error, so only a later one confirms the loss.
type unreadableRows map[raid.RegionKey]unreadableRegion

type unreadableRegion struct {
	rows    blockSet
	sinceNs int64 // when the last of the rows was added
}

const unreadableRegionsMax = 1 << 14

// add notes rows of a region.
func (u *unreadableRows) add(k raid.RegionKey, rows blockSet, nowNs int64) {
	if rows == (blockSet{}) {
		return
	}
	if *u == nil || len(*u) > unreadableRegionsMax { // forgetting only delays writes
		*u = unreadableRows{}
	}
	r := (*u)[k]
	for i, bits := range rows {
		if bits&^r.rows[i] != 0 {
			r.rows[i] |= bits
			r.sinceNs = nowNs
		}
	}
	(*u)[k] = r
}

// keepOnly forgets the other rows of a region.
func (u unreadableRows) keepOnly(k raid.RegionKey, rows blockSet) {
	r := u[k]
	for i, bits := range rows {
		r.rows[i] &= bits
	}
	if r.rows == (blockSet{}) {
		delete(u, k)
	} else {
		u[k] = r
	}
}

// written forgets a row to which a batch has given valid parities.
func (u unreadableRows) written(br *batchRow) {
	key := br.row.key
	if r, ok := u[key.Region()]; ok && !isNoParity(br.fresh[len(br.fresh)-1]) {
		r.rows.remove(key.Block)
		u.keepOnly(key.Region(), r.rows)
	}
}

// confirms reports whether a row that cannot be read now was already unreadable long enough ago.
func (u unreadableRows) confirms(key raid.RowKey, nowNs int64) bool {
	r := u[key.Region()]
	return r.rows.has(key.Block) && nowNs-r.sinceNs >= confirmLossNs
}

// doubt notes a row that a write could not read. Its whole region is read too, so that a host which
// restores many rows does not wait for each of them.
func (s *scrubber) doubt(key raid.RowKey, nowNs int64) {
	r := s.unreadable[key.Region()]
	if r.rows.has(key.Block) {
		return
	}
	r.rows.add(key.Block)
	s.unreadable.add(key.Region(), r.rows, nowNs)
	if l := s.scrubOf(key.Region()); !slices.Contains(s.suspects, l) {
		l.forWrite = true
		s.keep(l)
	}
}
