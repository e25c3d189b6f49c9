package store

import (
	"cmp"
	"sort"

	"clade/raid"
)

// A hard disk appends scattered blocks to its journal a hundred times faster than it can write them
// in place. So it parks every record at first, and releases committed records for write-back only
// as the replay budget allows (replaybudget.go). Recovery leaves parked records in the journal
// (S23). They are acknowledged and read like all others, but the owner regains its credit only when
// they are released. That slows hosts down to the disk's speed without delaying an acknowledgement.
// Other disks park records only while their write-back is behind (pacing.go).

// parking says whether a record may be written in place. Along a volume's log it never falls.
type parking uint8

const (
	released  parking = iota
	releasing         // the group in flight releases it
	parked
)

// Each group ends with the seq of the first parked record of every volume that has one. That has
// the form of a commit point for a volume id with parkedBit. Older releases know no such volume,
// skip the entry, and replay all records.
const (
	parkedBit        raid.VolumeID = 1 << 63
	parkedEntryBytes               = 17
)

// backlog is the state of a volume's parked records.
type backlog struct {
	servedNs int64 // disk time that the volume was given, on the scale of replayBudget.servedNs

	// A new stream begins with credit for all committed records, even if they are parked. Until the
	// disk has caught up, the quota is smaller, and two released blocks earn credit for one.
	credited  raid.Seq
	inherited uint64 // bytes that were parked when the stream began; 0: the disk has caught up
	earned    int    // eighths of released blocks that have not been turned into credit
	gentle    bool   // parkExcess has made the backlog, so nine released blocks earn credit for eight
}

// from returns the records that are in the given state or a later one.
func (v *volume) from(state parking) []*record {
	if n := len(v.log); n == 0 || v.log[n-1].parking < state {
		return nil
	}
	return v.log[sort.Search(len(v.log), func(i int) bool { return v.log[i].parking >= state }):]
}

// nextToRelease returns the oldest parked record if it is committed, otherwise nil.
func (v *volume) nextToRelease() *record {
	if list := v.from(parked); len(list) > 0 && list[0].Seq <= v.logged {
		return list[0]
	}
	return nil
}

// creditPoint returns the seq up to which records no longer count against the owner's quota.
func (v *volume) creditPoint() raid.Seq {
	list := v.from(releasing)
	if len(list) == 0 {
		return v.durable
	}
	return min(v.durable, max(list[0].Seq-1, v.quota.backlog.credited))
}

// inheritBacklog notes that a stream begins.
func (v *volume) inheritBacklog() {
	v.quota.backlog = backlog{servedNs: v.quota.backlog.servedNs, credited: v.logged}
	for _, r := range v.from(parked) {
		if r.Seq <= v.logged {
			v.quota.backlog.inherited += uint64(recordBytes(r.Record))
		}
	}
}

// parkExcess parks the newest released records again, until about keep bytes are left. A disk
// accepts many seconds of scattered writes before it notices a cap, and a recovery would have to
// write them all. Records stay released if some of their blocks may be in place already (S23).
func (v *volume) parkExcess(keep int64) {
	released := v.log[:len(v.log)-len(v.from(parked))]
	first := 0
	for i, r := range released {
		if keep -= r.dataBytes(); keep >= 0 || r.touched || len(r.long) > 0 {
			first = i + 1
		}
	}
	if first == len(released) {
		return
	}
	b := &v.quota.backlog
	b.credited = v.creditPoint() // the owner keeps the credit that it has got
	b.gentle = b.gentle || b.inherited == 0
	for _, r := range released[first:] {
		r.parking = parked
		b.inherited += uint64(recordBytes(r.Record))
	}
}

// earnCredit counts a record that was just released towards an inherited backlog, and reports
// whether that has cleared the backlog.
func (v *volume) earnCredit(r *record, crowded bool) (cleared bool) {
	b, rest := &v.quota.backlog, v.from(parked)
	if b.inherited == 0 {
		return false
	}
	if len(rest) == 0 || rest[0].Seq > b.credited {
		b.inherited = 0
		return true
	}
	cost := 16
	if b.gentle && !crowded {
		cost = 9
	}
	b.earned += 8 * len(r.Blocks)
	for _, next := range rest[sort.Search(len(rest), func(i int) bool { return rest[i].Seq > b.credited }):] {
		if next.Seq > v.logged || b.earned < cost*len(next.Blocks) {
			break
		}
		b.earned -= cost * len(next.Blocks)
		b.credited = next.Seq
	}
	return false
}

// A hard disk offers the quotas of a journal of at most hardDiskJournalBytes. That is enough for a
// stream, and already half a minute of scattered writes for one volume.
const (
	hardDiskJournalBytes = 64 << 20
	inheritedQuotaMin    = 128 << 10
)

// ownersQuota returns the quota that a volume's owner is told, for the given extra.
func (j *journal) ownersQuota(v *volume, extra uint64) uint64 {
	quota := j.baseQuota(len(j.vols.all)) + extra
	if !j.vols.hardDisk {
		return min(quota, cmp.Or(v.quota.limit, quota))
	}
	quota = max(quota/uint64(max(j.size/hardDiskJournalBytes, 2)), 1)
	return max(quota-min(quota, v.quota.backlog.inherited), min(quota, inheritedQuotaMin))
}

// unlimited reports whether records are released regardless of the budget. Parked records must
// never fill the journal (S8), nor make hosts wait for a disk whose write-back is failing.
func (j *journal) unlimited() bool {
	if j.vols.pacing.on {
		return j.vols.budget.stalled
	}
	return !j.vols.hardDisk || j.vols.budget.stalled || j.vols.pinned > j.pinnedBytesMax()*3/4
}

// leastServed returns the volume whose turn it is to have a record released, or nil.
func (vs *volumes) leastServed() (least *volume) {
	for _, v := range vs.active {
		if (least == nil || v.quota.backlog.servedNs < least.quota.backlog.servedNs) && v.nextToRelease() != nil {
			least = v
		}
	}
	return least
}

// releasable returns the volume of which the next group would release a record, or nil.
func (j *journal) releasable() *volume {
	v := j.vols.leastServed()
	if v == nil || j.unlimited() {
		return v
	}
	if p := &j.vols.pacing; p.on {
		switch {
		case p.credit <= 0:
			return nil
		case j.crowded():
			return j.vols.longestParked()
		}
		return v
	}
	if b := &j.vols.budget; b.batchFull() || !b.covers(v.nextToRelease()) {
		return nil
	}
	return v
}

// release chooses the records that the group being built releases. Volumes get equal disk time.
func (j *journal) release() {
	b := &j.vols.budget
	for v := j.releasable(); v != nil; v = j.releasable() {
		r := v.nextToRelease()
		r.parking = releasing
		b.releasing = append(b.releasing, r)
		b.servedNs = max(b.servedNs, v.quota.backlog.servedNs)
		if j.vols.hardDisk {
			v.quota.backlog.servedNs = b.servedNs + b.batch.add(v, r.Blocks)
			b.charge(v, r.Blocks)
		} else {
			v.quota.backlog.servedNs = b.servedNs + j.vols.pacing.spend(r)
		}
		if v.earnCredit(r, j.crowded()) {
			j.offer(v, v.quota.offered)
		}
	}
}

// releaseEnded notes that the group in flight is durable.
func (b *replayBudget) releaseEnded() {
	for _, r := range b.releasing {
		if r.parking == releasing { // parkExcess may have parked it again
			r.parking = released
		}
	}
	b.releasing = nil
}

// parkedEntries appends the entries that say which records are parked.
func (w *buf) parkedEntries(vs *volumes) {
	for _, v := range vs.active {
		if list := v.from(parked); len(list) > 0 {
			w.entry(&entry{kind: entryCommit, vol: v.id | parkedBit, seq: list[0].Seq})
		}
	}
}

// parkAgain parks the records that the entries of the journal's last group call parked.
func (vs *volumes) parkAgain(last []entry) {
	for i := range last {
		e := &last[i]
		v := vs.find(e.vol &^ parkedBit)
		if e.kind != entryCommit || e.vol&parkedBit == 0 || v == nil {
			continue
		}
		for _, r := range v.log {
			if r.Seq >= e.seq {
				r.parking = parked
			}
		}
	}
}
