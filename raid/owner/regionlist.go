package owner

import (
	"slices"

	"clade/raid"
)

// The plan of a rebuild lists every written region of a disk: 14 million for 15 TB. The types in
// this file hold such a plan in about 9 bytes per region.

// regionQueue is a queue of regions, stored as runs.
type regionQueue struct {
	runs []regionRun
	len  int
}

type regionRun struct{ extent, first, end uint32 }

func (q *regionQueue) push(k raid.RegionKey) {
	q.len++
	if last := len(q.runs) - 1; last >= 0 && q.runs[last].extent == k.Extent && q.runs[last].end == k.Region {
		q.runs[last].end++
		return
	}
	q.runs = append(q.runs, regionRun{k.Extent, k.Region, k.Region + 1})
}

func (q *regionQueue) pop() raid.RegionKey {
	r := &q.runs[0]
	k := raid.RegionKey{Extent: r.extent, Region: r.first}
	q.len--
	r.first++
	if r.first == r.end {
		q.runs = q.runs[1:]
	}
	return k
}

func (q *regionQueue) contains(k raid.RegionKey) bool {
	return slices.ContainsFunc(q.runs, func(r regionRun) bool {
		return r.extent == k.Extent && r.first <= k.Region && k.Region < r.end
	})
}

// regionSeqs maps regions to seqs, in pages. Pages that hold only zeros are not allocated.
type regionSeqs map[raid.RegionKey]*[seqsPerPage]raid.Seq

const seqsPerPage = 64

func seqPageOf(k raid.RegionKey) raid.RegionKey {
	return raid.RegionKey{Extent: k.Extent, Region: k.Region / seqsPerPage}
}

func (m regionSeqs) get(k raid.RegionKey) raid.Seq {
	if page := m[seqPageOf(k)]; page != nil {
		return page[k.Region%seqsPerPage]
	}
	return 0
}

func (m regionSeqs) set(k raid.RegionKey, seq raid.Seq) {
	page := m[seqPageOf(k)]
	if page == nil {
		if seq == 0 {
			return
		}
		page = new([seqsPerPage]raid.Seq)
		m[seqPageOf(k)] = page
	}
	page[k.Region%seqsPerPage] = seq
}

// lastChanges maps regions to their lastChange. Its two bounds are nearly always equal, so their
// XOR takes no space.
type lastChanges struct{ any, xor regionSeqs }

func newLastChanges() lastChanges { return lastChanges{regionSeqs{}, regionSeqs{}} }

func (l lastChanges) get(k raid.RegionKey) lastChange {
	seq := l.any.get(k)
	return lastChange{any: seq, sure: seq ^ l.xor.get(k)}
}

func (l lastChanges) set(k raid.RegionKey, c lastChange) {
	l.any.set(k, c.any)
	l.xor.set(k, c.any^c.sure)
}
