package store

import (
	"slices"

	"clade/raid"
)

// A disk may have thousands of volumes, of which few write at a time. So the extras (quota.go)
// follow the load: a volume that writes gets a share, and those that have more than their share are
// asked to return the rest.
//
// Each change is an offer. Offers are numbered, and the newest durable one is repeated in every
// acknowledgement. A higher extra is logged before it is offered. A lower one takes effect only
// when the owner confirms it, which it does once its outstanding records fit (A10). A recall is
// repeated under a new number, because the owner confirms each number only once, and a confirmation
// may free just a part. Owners of older releases ignore offers, and keep their extras until the
// next epoch.

const (
	busyNs   = 10_000_000_000 // a volume counts as busy for this long after a record
	reviewNs = 100_000_000    // the least time between two recounts, and between two recalls
)

// volumeQuota is the part of a volume's quota beyond the base.
type volumeQuota struct {
	extra   uint64 // reserved in the journal
	offered uint64 // what the owner is to use of it
	limit   uint64 // of the whole quota, on a slow device; 0: none
	no      uint64 // of the newest offer; a Start counts as one
	firstNo uint64 // of the first offer since which offered is unchanged
	told    offer  // for acknowledgements; zero: there was none in this stream
	usedNs  int64  // time of the newest record
	unsent  bool   // no acknowledgement has carried told yet
	busy    bool
	listed  bool // among the holders
	backlog backlog
}

// offer is a whole quota, base included, as the owner is told it.
type offer struct{ no, bytes uint64 }

// quotaShares keeps the totals over all volumes' extras.
type quotaShares struct {
	holders    []*volume // those that have an extra or are busy
	reserved   uint64    // the sum of their extras
	busy       int       // how many of them are busy
	countedNs  int64
	recalledNs int64
}

func (s *quotaShares) list(v *volume) {
	if !v.quota.listed {
		v.quota.listed = true
		s.holders = append(s.holders, v)
	}
}

// adopt counts the extra of a volume from a checkpoint.
func (s *quotaShares) adopt(v *volume) {
	extra := v.quota.extra
	v.quota.extra = 0
	s.reserve(v, extra)
}

// reserve sets a volume's extra.
func (s *quotaShares) reserve(v *volume, extra uint64) {
	s.reserved = s.reserved - v.quota.extra + extra
	v.quota.extra = extra
	if extra > 0 {
		s.list(v)
	}
}

// forget releases the share of a deleted volume.
func (s *quotaShares) forget(v *volume) {
	s.reserve(v, 0)
	if v.quota.busy {
		s.busy--
	}
	s.holders = slices.DeleteFunc(s.holders, func(other *volume) bool { return other == v })
}

// use notes that a volume has written a record, and now and then recounts the busy volumes.
func (s *quotaShares) use(v *volume, nowNs int64) {
	v.quota.usedNs = nowNs
	if !v.quota.busy {
		v.quota.busy = true
		s.busy++
		s.list(v)
	}
	if nowNs-s.countedNs < reviewNs {
		return
	}
	s.countedNs = nowNs
	s.holders = slices.DeleteFunc(s.holders, func(other *volume) bool {
		q := &other.quota
		if q.busy && nowNs-q.usedNs >= busyNs {
			q.busy = false
			s.busy--
		}
		q.listed = q.busy || q.extra > 0
		return !q.listed
	})
}

// available returns the largest extra that a volume can have beside those of the others.
func (j *journal) available(v *volume) uint64 {
	others := j.vols.shares.reserved - v.quota.extra
	return j.extraBytesMax() - min(j.extraBytesMax(), others)
}

// setExtra changes a volume's extra, durably with the next group.
func (j *journal) setExtra(v *volume, extra uint64) {
	if extra != v.quota.extra {
		j.vols.shares.reserve(v, extra)
		j.log(entry{kind: entryQuota, vol: v.id, seq: raid.Seq(extra)})
	}
}

// share runs after a volume's record was logged. If the volume has less than half of its share, it
// gets what is free, and the others are asked for the rest. One share stays free for a newcomer.
func (j *journal) share(v *volume, nowNs int64) {
	s := &j.vols.shares
	s.use(v, nowNs)
	fair := j.extraBytesMax() / uint64(s.busy+1)
	if v.quota.offered >= fair/2 || fair < raid.BlockBytes {
		return
	}
	extra := min(fair, j.available(v))
	if extra >= max(2*v.quota.offered, raid.BlockBytes) { // small gains are not worth an offer
		j.setExtra(v, max(extra, v.quota.extra))
		j.offer(v, extra)
	}
	if v.quota.offered >= fair/2 || nowNs-s.recalledNs < reviewNs {
		return
	}
	s.recalledNs = nowNs
	for _, other := range s.holders {
		keep := uint64(0)
		if other.quota.busy {
			keep = min(fair, other.quota.offered)
		}
		if other != v && other.stream != 0 && other.quota.extra > keep {
			j.offer(other, keep)
		}
	}
}

// offer tells the owner a new extra when the group that is being built is durable.
func (j *journal) offer(v *volume, extra uint64) {
	v.quota.no++
	if extra != v.quota.offered {
		v.quota.offered, v.quota.firstNo = extra, v.quota.no
	}
	epoch, stream, o := v.start, v.stream, offer{v.quota.no, j.ownersQuota(v, extra)}
	j.building.done = append(j.building.done, func() []raid.DiskReply {
		if v.start == epoch && v.stream == stream { // each owner numbers its streams from 1
			v.quota.told, v.quota.unsent = o, true
			v.activate()
		}
		return nil
	})
}

// confirmed takes the owner's promise to stay within an offer. Records that it has discarded may
// still be here, so their space remains reserved. Every offer of the current extra counts: a slow
// disk repeats a recall before the confirmation can arrive.
func (j *journal) confirmed(v *volume, no uint64) {
	current := v.quota.firstNo <= no && no <= v.quota.no
	if no == 0 || !current {
		return
	}
	outstanding := uint64(0)
	for _, r := range v.log {
		if r.Seq > v.durable {
			outstanding += uint64(recordBytes(r.Record))
		}
	}
	j.setExtra(v, min(v.quota.extra, max(v.quota.offered, outstanding)))
}
