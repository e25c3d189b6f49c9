package owner

import (
	"math/bits"

	"clade/raid"
)

// A disk has a bad sector while another one is away: all in-sync disks have answered, and still a
// row has fewer than k good blocks. The disk that is away may have a block that makes it readable.
// Reporting the data as lost would be wrong, and would make its file system read-only. So requests
// that need such a block are dropped silently, as in a suspension: their initiators send them again
// (A.4.6).
//
// Linux fails the whole device if it gets no answer for aoe_deadsecs, 180 s by default. So a row
// whose requests have been dropped for awaitedLongNs gives errors from then on, until a disk that
// may have the block is back.
//
// Nothing waits here, which bounds the memory and keeps the way free for other requests. The rows
// are remembered, so that requests for them are dropped without another attempt to read the bad
// sector, for which a drive may take seconds.

// awaited are the rows that cannot be read until a disk is back.
type awaited struct {
	rows   map[raid.RowKey]awaitedRow
	from   raid.DiskSet // the disks that may have what is missing
	fullNs int64        // when a row was not remembered for the first time
}

type awaitedRow struct {
	sinceNs int64      // when requests were dropped for the first time
	bad     raid.Roles // blocks that their disks could not read
	want    raid.Roles // blocks that are needed
	againNs int64      // when the disks are read again: a bad sector may be readable after all
}

const (
	awaitedMax     = 1 << 14 // further rows are not remembered
	awaitedAgainNs = 10 * second
	awaitedLongNs  = 120 * second
)

// volumeChanged forgets what could not be read, as the volume's disks have changed. The hosts'
// waiting time keeps running unless an awaited disk has returned, so that another flapping disk
// cannot extend it.
func (a *awaited) volumeChanged(v *raid.Volume) {
	if len(a.from.And(v.InSync())) > 0 {
		*a = awaited{}
	}
	for key, r := range a.rows {
		a.rows[key] = awaitedRow{sinceNs: r.sinceNs}
	}
}

// bad returns which blocks of a row need not be read, as that has failed a moment ago.
func (a *awaited) bad(key raid.RowKey, want raid.Roles, nowNs int64) raid.Roles {
	if len(a.rows) == 0 {
		return 0
	}
	if r := a.rows[key]; r.want&want != 0 && nowNs < r.againNs {
		return r.bad
	}
	return 0
}

// add notes a row. It reports whether it is the first one, and whether hosts have waited for it too
// long.
func (a *awaited) add(f *fetch, from raid.DiskSet, nowNs int64) (first, long bool) {
	if a.rows == nil {
		a.rows = map[raid.RowKey]awaitedRow{}
	}
	first = len(a.rows) == 0
	r, known := a.rows[f.row.key]
	if !known && len(a.rows) >= awaitedMax {
		if a.fullNs == 0 {
			a.fullNs = nowNs
		}
		return false, nowNs-a.fullNs >= awaitedLongNs
	}
	if !known {
		r.sinceNs = nowNs
	}
	if nowNs >= r.againNs {
		r.againNs = nowNs + awaitedAgainNs
	}
	r.bad, r.want = f.bad, r.want|f.want
	a.rows[f.row.key], a.from = r, a.from.Union(from)
	return first, nowNs-r.sinceNs >= awaitedLongNs
}

// written notes that a batch has changed a row: it may be readable now.
func (a *awaited) written(key raid.RowKey) { delete(a.rows, key) }

func (a *awaited) status(k int) (s raid.AwaitedStatus) {
	for _, r := range a.rows {
		if r.want == 0 { // not asked for since the disks have changed
			continue
		}
		s.Blocks += max(bits.OnesCount64(uint64(r.want)&(1<<k-1)), 1)
	}
	if s.Blocks > 0 {
		s.Disks = a.from
	}
	return s
}

// elsewhere returns the disks that are not in sync and may have what a fetch lacks; none if even
// they would not make the row readable. In a volume that was forced and still has holes, hosts get
// errors immediately: an operator has accepted the loss of the absent disks.
func (l *reader) elsewhere(f *fetch, v *raid.Volume, resyncs joins) (from raid.DiskSet) {
	if v.Holes {
		return nil
	}
	good := 0
	away := raid.Roles(0)
	for role := range v.Layout.Width() {
		switch x := l.shards.disk(f.row.key, role); {
		case f.row.comm[role] != nil, x.inSync && !f.bad.Has(role):
			good++
		case !x.inSync && x.mayHave(f.row.key, v, resyncs.of(x)):
			away, from = away.With(role), from.With(x.id)
		}
	}
	missing := f.want
	for role := range v.Layout.Width() {
		if f.row.comm[role] != nil {
			missing &^= raid.Roles(0).With(role)
		}
	}
	if good+len(from) < v.Layout.K && missing&^away != 0 {
		return nil
	}
	return from
}

// mayHave reports whether a disk that is not in sync may have the current version of its block of a
// row. j is its resync, or nil.
func (x *disk) mayHave(key raid.RowKey, v *raid.Volume, j *join) bool {
	if j != nil {
		return j.mayHave(key)
	}
	s := v.Member(x.id).Stale
	if s == 0 || x.damaged { // it is empty, or will be wiped
		return false
	}
	return x.away.missed == nil || x.away.missed.from > s+1 || !x.away.missed.has(key)
}

// has reports whether a block is among the missed ones.
func (m *missed) has(key raid.RowKey) bool {
	set := m.rows.region(key.Region())
	return set.has(key.Block)
}

// lostBlocks are the rows of which a joining disk was told that its block is lost.
type lostBlocks struct {
	rows uint64
	of   map[raid.RegionKey]blockSet
}

func (l *lostBlocks) add(k raid.RegionKey, blocks []uint32) {
	if l.of == nil {
		l.of = map[raid.RegionKey]blockSet{}
	}
	set := l.of[k]
	for _, no := range blocks {
		set.add(no)
	}
	l.of[k] = set
}

// mayHave reports whether the joining disk has, or may have, the current version of its block of a
// row.
func (j *join) mayHave(key raid.RowKey) bool {
	k := key.Region()
	if lost := j.lost.of[k]; lost.has(key.Block) {
		return false
	}
	if j.step >= joinCopying && !j.todo.contains(k) && j.lacking[k] == 0 {
		return true // it is copied, or about to be
	}
	return (j.stale != 0 || j.held.get(k) != 0) && (j.missed == nil || !j.missed.has(key))
}
