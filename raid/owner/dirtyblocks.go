package owner

import (
	"math/bits"
	"slices"

	"clade/raid"
)

// missed lists the blocks of a disk's shards that batches have changed since it was dropped. A
// returning disk gets these instead of whole regions: with random writes that is a hundredth of the
// data. The list is lost with the owner; a resync then relies on the region tables of the other
// disks (A.4.5).
type missed struct {
	from    raid.Seq // the list includes all batches from here on
	rows    rowSet
	whole   map[raid.RegionKey]bool  // regions to be copied whole
	refused map[raid.RegionKey]int64 // since when the disk refuses even that: see noteRefusal
}

// missedBytesMax limits a list to about two million scattered blocks. A longer list is discarded
// whole, because a block that is not listed counts as not missed.
const missedBytesMax = 20 << 20

// trackMissed starts to record what x misses, unless that is being done. Batches in flight count,
// since x will be stale as of the commit point.
func (x *disk) trackMissed(commit raid.Seq, inflight []*batch, at *shardMap) {
	if x.away.missed != nil {
		return
	}
	x.away.missed = &missed{from: commit + 1}
	for _, b := range inflight {
		for i := range b.rows {
			br := &b.rows[i]
			for role, block := range br.fresh {
				if block != nil && at.on(x, br.row.key, role) {
					x.away.misses(br.row.key)
				}
			}
		}
	}
}

// trackLeftOut starts to record the missed blocks of a disk that a takeover has left out. The
// reports contain the requests (kept) of all batches from the disk's S to the end of the previous
// epoch; written finds out what they have changed. A disk that was stale before may have whole
// regions that a power cut has torn, and gets whole regions again. If the choice is unsure, the end
// of the last epoch that the disk knows may be forgotten.
func (x *disk) trackLeftOut(v *raid.Volume, c *choice, kept []*raid.RecordID,
	written func(*raid.ReqHeader) (off uint64, bytes int), at *shardMap) {
	s := v.Member(x.id).Stale
	if c.unsure || c.forced || s == 0 || s < c.c0 || s > c.end {
		return
	}
	x.away.missed = &missed{from: s + 1}
	outside := func(p raid.Piece) bool { return p.Offset >= v.Size || uint64(p.Bytes) > v.Size-p.Offset }
	told := map[raid.Seq]bool{}
	for _, id := range kept {
		if id.Seq <= s {
			continue
		}
		told[id.Seq] = true
		pieces := changedBy(id.Reqs, written)
		if pieces == nil || slices.ContainsFunc(pieces, outside) {
			x.away.missed = nil
			return
		}
		for _, p := range pieces {
			x.missesWrite(p.Offset, p.Bytes, at)
		}
	}
	if uint64(len(told)) != uint64(c.end-s) {
		x.away.missed = nil
	}
}

// missesWrite records the blocks of a write that belong to x: data or parity.
func (x *disk) missesWrite(off uint64, n int, at *shardMap) {
	k := at.geo.Layout.K
	for _, s := range at.geo.Spans(nil, off, n) {
		for role := range at.geo.Layout.Width() {
			if (role == s.Role || role >= k) && at.on(x, s.Key, role) {
				x.away.misses(s.Key)
			}
		}
	}
}

// misses records that a batch changes the disk's block of a row.
func (a *absence) misses(key raid.RowKey) {
	if a.missed == nil {
		return
	}
	a.missed.rows.add(key)
	a.limitMissed()
}

func (a *absence) limitMissed() {
	if a.missed.rows.bytes > missedBytesMax {
		a.missed = nil
	}
}

// covers reports whether the list has all that a disk has missed since it was stale as of s. It
// works for nil, too.
func (m *missed) covers(s raid.Seq) bool { return m != nil && s != 0 && m.from <= s+1 }

// takeMissed returns the list of what the disk has missed if it is stale as of s, for its resync;
// nil: unknown. A new list begins, because the disk will lack later changes too if the join fails.
func (a *absence) takeMissed(s raid.Seq) *missed {
	m := a.missed
	if !m.covers(s) {
		return nil
	}
	a.missed = &missed{from: m.from}
	return m
}

// complete reports whether the disk is known to have missed nothing since it was stale as of s.
// Then no other disk is needed to take it back, not even while the volume is suspended.
func (a *absence) complete(s raid.Seq) bool {
	return a.missed.covers(s) && a.missed.rows.empty()
}

// restoreMissed merges the list of a failed join with the newer one. If the newer list was lost and
// restarted later, only that remains.
func (a *absence) restoreMissed(m *missed) {
	if m == nil || a.missed == nil || a.missed.from != m.from {
		return
	}
	m.rows.addAll(&a.missed.rows)
	a.missed = m
	a.limitMissed()
}

// copyWhole marks a region to be copied whole from now on.
func (m *missed) copyWhole(k raid.RegionKey) {
	if m.whole == nil {
		m.whole = map[raid.RegionKey]bool{}
	}
	m.whole[k] = true
}

// noteRefusal notes that a disk has refused the copy of a whole region. The copy omits blocks that
// the sources lack and that the disk has not missed, so the disk must have lost those blocks too.
// If that lasts, all of the region counts as missed.
func (m *missed) noteRefusal(k raid.RegionKey, nowNs int64) {
	if m.refused == nil {
		m.refused = map[raid.RegionKey]int64{}
	}
	if since, known := m.refused[k]; !known {
		m.refused[k] = nowNs
	} else if nowNs-since >= lostAfterNs {
		m.rows.addRun(raid.RowKey{Extent: k.Extent, Block: k.Region * raid.BlocksPerRegion}, raid.BlocksPerRegion)
	}
}

// nothingOf reports whether a disk has missed nothing of a region.
func (m *missed) nothingOf(k raid.RegionKey) bool {
	return m.rows.region(k) == blockSet{}
}

// A Read and its reply cost as much as a few blocks, so short gaps are read as well. Many Reads
// cost more than the whole region.
const (
	rangeGapMax = 4
	rangesMax   = 32
)

// ranges returns the missed blocks of a region, with short gaps between them, or nil if copying the
// whole region is as fast. Then it is copied whole from now on, since a power cut may tear blocks
// of such a copy that the disk had not missed.
func (m *missed) ranges(k raid.RegionKey) []blockRange {
	if m.whole[k] {
		return nil
	}
	var out []blockRange
	total := uint32(0)
	for i, b := range m.rows.region(k) {
		for ; b != 0; b &= b - 1 {
			no := k.Region*raid.BlocksPerRegion + uint32(8*i+bits.TrailingZeros8(b))
			if n := len(out) - 1; n >= 0 && no-out[n].end() <= rangeGapMax {
				total += no + 1 - out[n].end()
				out[n].count = no + 1 - out[n].first
				continue
			}
			out, total = append(out, blockRange{no, 1}), total+1
		}
	}
	if len(out) <= rangesMax && total <= raid.MissedBlocksMax {
		return out
	}
	m.copyWhole(k)
	return nil
}

// blockRange is a run of blocks of one region.
type blockRange struct{ first, count uint32 }

func (r blockRange) end() uint32 { return r.first + r.count }

// blockSet is a set of blocks of one region.
type blockSet [raid.BlocksPerRegion / 8]byte

func (s *blockSet) has(no uint32) bool {
	at := no % raid.BlocksPerRegion
	return s[at/8]&(1<<(at%8)) != 0
}

func (s *blockSet) add(no uint32) {
	at := no % raid.BlocksPerRegion
	s[at/8] |= 1 << (at % 8)
}

func (s *blockSet) remove(no uint32) {
	at := no % raid.BlocksPerRegion
	s[at/8] &^= 1 << (at % 8)
}

// Missed is what an owner knows about the blocks that stale disks have missed. The next owner uses
// it if it is in the same process.
type Missed struct {
	epoch raid.Epoch
	of    raid.Layout
	disks map[raid.DiskID]*missed
	stale map[raid.DiskID]raid.Seq
}

// Missed returns this knowledge for the next owner in this process. This owner must be dead.
func (o *Owner) Missed() *Missed {
	m := &Missed{epoch: o.epoch, of: o.geo.Layout, disks: map[raid.DiskID]*missed{}, stale: map[raid.DiskID]raid.Seq{}}
	if o.state != raid.OwnerDead || o.v.LastActive != o.epoch {
		return nil
	}
	for _, x := range o.disks {
		if row := o.v.Member(x.id); x.away.missed != nil && row != nil && !row.InSync {
			m.disks[x.id], m.stale[x.id] = x.away.missed, row.Stale
		}
	}
	return m
}

// Outdated reports whether another owner may have been active since, or the layout has changed. The
// list is then useless, and may occupy 20 MiB for each disk. Nor does it describe an old copy of a
// mirror, which is kept even if it was restored from an image.
func (m *Missed) Outdated(v *raid.Volume) bool {
	return m != nil && (m.epoch != v.LastActive || v.Unsure || m.of != v.Layout || v.KeepsOldCopies())
}

// passOn gives this knowledge to the disks of the next owner.
func (m *Missed) passOn(l disks, v *raid.Volume) {
	for _, x := range l {
		member := v.Member(x.id)
		stale := !member.InSync && member.Stale != 0
		if m != nil && x.away.missed == nil && stale && member.Stale == m.stale[x.id] {
			x.away.missed = m.disks[x.id]
		}
	}
}
