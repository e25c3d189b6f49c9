package store

import (
	"fmt"

	"clade/raid"
	"clade/store/device"
)

// The journal's room is promised before anything is logged, so that a group always fits (B: L4):
//
//	used + building + the request + what would have to be copied forward + waste at the journal's end <= size - reserve
//
// A request that would break this rule makes room first: it flushes, applies records, or makes a checkpoint. If it still does not fit, it is refused.
// Only Fence, Start and commit points, which are small, may use the reserve.

// requestBytesMax bounds one request's blocks: a whole region, and more where the journal is larger.
func (j *journal) requestBytesMax() int64 { return max(j.size/16, raid.RegionBytes) }

// groupBytesMax is the length above which a group is written before it gets more.
func (j *journal) groupBytesMax() int64 { return max(j.size/16, raid.RegionBytes+64<<10) }

// groupBytesLimit is more than any group has: what one request may add to groupBytesMax, its meta part included.
func (j *journal) groupBytesLimit() int64 {
	return j.groupBytesMax() + j.requestBytesMax() + metaBytesMax
}

func (j *journal) reserve() int64 { return j.size / 32 }

// pinnedBytesMax bounds all volumes' records above the commit point (B: L12). Once they have been copied forward, they and room
// for another copy, with three groups of the largest size and the reserve, are less than the journal.
func (j *journal) pinnedBytesMax() int64 {
	if j.size < 16<<20 {
		return j.size * 3 / 16
	}
	return j.size * 5 / 16
}

const (
	baseVolumesMin = 4   // a disk's first volumes have equal base quotas
	baseVolumesMax = 256 // with more, the bases fall faster, so that their sum stays bounded
	baseDivisor    = 18  // see baseQuota
)

// A quota is how many bytes of records above the durable commit point a volume may have here. It is told to the owner with Started and
// is a base, which every volume gets, and an extra, by which a disk with few volumes gives them most of its room. What both are in sum
// over all volumes that are here is less than pinnedBytesMax, in whatever order volumes came, were started again, and went:
//
// Extras are state of the volume, in the journal before they are told, in the checkpoint since. A Start gives what the other volumes'
// extras leave of extraBytesMax, so their sum is never more. One that was told may have been used up at once, so it falls only where
// nothing can be left of what was sent on its credit: in the Start of a later epoch, when records of former ones are refused, and every
// record that the disk still has is at or below the commit point that this Start makes durable; and with the volume.
// It also falls when the owner has confirmed a lower one (quotashares.go).
//
// Bases need no memory. See baseQuota.

// baseQuota is the part of a quota that is told while the disk has so many volumes.
//
// Of those that are still here at most n were told it when there were at most n: when the last of these was told, the others were here,
// too. So the n-th largest is at most baseQuota(n), whatever was told again since, and the sum is at most the sum of baseQuota(n) over
// all n: 1 + (H(256) - H(4)) + 1/2 = 5.5 of 18 parts of pinnedBytesMax, H the harmonic numbers.
func (j *journal) baseQuota(volumes int) uint64 {
	n := int64(max(volumes, baseVolumesMin))
	q := j.pinnedBytesMax() / baseDivisor / n
	if n > baseVolumesMax {
		q = q * baseVolumesMax / n * baseVolumesMax / n
	}
	return uint64(max(q, 1)) // 0 would be none: no owner has more than one record above a quota that is too small for it
}

// extraBytesMax bounds all volumes' extras. With the bases that is 15/16 of pinnedBytesMax; owners count a little less than records take.
func (j *journal) extraBytesMax() uint64 { return uint64(j.pinnedBytesMax() * 5 / 8) }

// grant sets the extra of a volume that is started: its fair share, but at most half of what is left, so that there is something for
// those to come. anew says that the epoch is new; in the same one it only grows.
func (j *journal) grant(v *volume, anew bool) {
	extra := min(j.extraBytesMax()/uint64(len(j.vols.all)), j.available(v)/2)
	if len(j.vols.all) > baseVolumesMax { // such small shares would only have to be recalled
		extra = 0
	}
	if n := len(v.log); !anew || n > 0 && v.log[n-1].Seq > v.logged { // history is silent about such a record: it stays
		extra = max(extra, v.quota.extra)
	}
	j.setExtra(v, extra)
	v.quota.offered, v.quota.told, v.quota.unsent = extra, offer{}, false
	v.quota.no++
	v.quota.firstNo = v.quota.no
}

// metaBytes is an upper bound of what a request takes in its group's meta part.
func metaBytes(r raid.DiskRequest) int64 {
	const least = 256
	switch r := r.(type) {
	case *raid.ReqPrepare:
		return int64(least + 20*len(r.Rec.Blocks) + 4*len(r.Rec.Parts) + 41*len(r.Rec.Reqs) +
			peerAckBytes*len(r.PeerAcks))
	case *raid.ReqFill:
		return int64(least + 20*len(r.Blocks))
	case *raid.ReqFence:
		return int64(least + 24*len(r.Shards))
	case *raid.ReqStart:
		return int64(least+24*len(r.Hist)+24*len(r.Shards)) + inSyncListBytes(r.InSyncList)
	case *raid.ReqInSyncList:
		return least + inSyncListBytes(r.InSyncList)
	case *raid.ReqWipe:
		return int64(least + 24*len(r.Shards))
	case *raid.ReqShards:
		return int64(least + 24*len(r.Shards))
	case *raid.ReqMake:
		return int64(least + 24*len(r.Shards))
	}
	return least
}

// named returns the shards that a request makes if they are missing.
func named(r raid.DiskRequest) []raid.ShardRef {
	switch r := r.(type) {
	case *raid.ReqShards:
		return r.Shards
	case *raid.ReqMake:
		return r.Shards
	case *raid.ReqWipe:
		return r.Shards
	case *raid.ReqStart:
		if r.Forced {
			return r.Shards
		}
	}
	return nil
}

func inSyncListBytes(r *raid.InSyncList) int64 {
	if r == nil {
		return 0
	}
	return int64(64 + 4*len(r.In))
}

// brought returns the blocks that a request brings.
func brought(r raid.DiskRequest) []raid.Block {
	switch r := r.(type) {
	case *raid.ReqPrepare:
		return r.Rec.Blocks
	case *raid.ReqFill:
		return r.Blocks
	}
	return nil
}

// journalBytes is an upper bound of what a request takes in the journal, but for the page that begins a group.
func journalBytes(r raid.DiskRequest) int64 {
	return metaBytes(r) + int64(pageBytes*len(brought(r)))
}

// takes returns upper bounds of what a request may add to the journal in all, and to a group's meta part.
func (j *journal) takes(r raid.DiskRequest) (n, meta int64) {
	n, meta = journalBytes(r), metaBytes(r)
	more := 0
	switch r.(type) {
	case *raid.ReqShards, *raid.ReqDelete: // it may delete all of them
		if v := j.vols.find(r.Env().Vol); v != nil {
			more = shardsBytes(v.shards)
		}
	}
	if refs := named(r); len(refs) > 0 && len(j.vols.find(r.Env().Vol).lacks(refs)) > 0 { // new shards may fill all gaps between the others
		for _, v := range j.vols.all {
			more += pieceStateBytes * len(v.shards)
			for i := range v.shards {
				more += pieceStateBytes * len(v.shards[i].pieces)
			}
		}
	}
	return n + int64(more), meta + int64(more)
}

// small reports whether a request may use the reserve: the next one makes room again.
func (j *journal) small(r raid.DiskRequest) bool {
	n, _ := j.takes(r)
	return n <= j.reserve()/4
}

// journaled reports whether anything of a request goes to the journal.
func journaled(r raid.DiskRequest) bool {
	switch r := r.(type) {
	case *raid.ReqRead, *raid.ReqRegions, *raid.ReqVerify:
		return false
	case *raid.ReqFill:
		return !r.Resync || r.Last
	}
	return true
}

// brings reports whether a request may bring blocks: such a one never uses the reserve.
func brings(r raid.DiskRequest) bool {
	switch r.(type) {
	case *raid.ReqPrepare, *raid.ReqFill:
		return true
	}
	return false
}

// admit makes room for a request before it is executed, and reports whether there is any. It may sync: that happens only under
// a load that the journal is too small for.
func (d *Disk) admit(r raid.DiskRequest) (bool, error) {
	if !journaled(r) {
		return true, nil
	}
	n, meta := d.jrn.takes(r)
	reserve := int64(0)
	if _, record := r.(*raid.ReqPrepare); record || len(brought(r)) > 0 {
		reserve = d.jrn.reserve()
	}
	if meta > metaBytesMax/2 {
		return false, nil // no group could be read again that has such requests; no owner sends them
	}
	return d.admitBytes(n, meta, reserve)
}

// admitBytes makes room for entries of n bytes, of which meta are not blocks, and reports whether there is any.
func (d *Disk) admitBytes(n, meta, reserve int64) (bool, error) {
	if !d.jrn.joins(n, meta) {
		if err := d.flush(); err != nil {
			return false, err
		}
	}
	if d.jrn.fits(n, reserve) {
		return true, nil
	}
	if d.jrn.fullAt == d.jrn.head.lsn && d.jrn.idle() || d.outage() {
		return false, nil // nothing has changed since there was no room to be made, or it would cost what may soon be there again
	}
	if err := d.reclaim(); err != nil {
		return false, err
	}
	if d.jrn.fits(n, reserve) {
		return true, nil
	}
	d.jrn.fullAt = d.jrn.head.lsn
	return false, nil
}

// fits is the promise above.
func (j *journal) fits(n, reserve int64) bool {
	group := j.building.bytes() + n + pageBytes
	waste := max(group, j.groupBytesMax())
	return j.used()+group+j.vols.pinned+n+waste <= j.size-reserve
}

// recordBytes is what a record takes when it is copied forward, its share of a group's padding included.
func recordBytes(r *raid.Record) int64 {
	return int64(128 + (pageBytes+20)*len(r.Blocks) + 4*len(r.Parts) + 41*len(r.Reqs))
}

// flush makes everything logged durable before it returns; the answers are kept for the caller of Step or EndSync.
func (d *Disk) flush() error {
	for !d.jrn.idle() {
		if d.jrn.inflight == nil {
			d.jrn.beginGroup()
		}
		if err := d.jrn.inflight.job.Run(); err != nil {
			return fmt.Errorf("sync: %w", err)
		}
		d.jrn.inflight.job.state = jobEnded // it must not be started any more: its bytes are the next group's
		d.settle()
		if d.failed != nil { // a Fill is not in place, so no checkpoint may drop it from the journal
			return d.failed
		}
	}
	return nil
}

// maintain keeps the journal from filling up to the point where a request has to wait. Up to half of it that is the business of a
// checkpoint in pieces, if there is one.
func (d *Disk) maintain() error {
	used := d.jrn.used()
	if used <= d.jrn.size*3/8 || used <= d.jrn.size/2 && (d.saved.cp != nil || d.jrn.frees(used)) || d.outage() {
		return nil
	}
	if d.paceInstead() {
		return nil
	}
	return d.reclaim()
}

// outage reports whether records wait for checksums that cannot be read, as nothing can: a cable is loose, or a controller has gone. They are not given up then to make room: that would be all blocks of
// all regions that are written to. If the journal is full before the device answers again, the disk takes nothing more, and is given later what it has missed.
func (d *Disk) outage() bool { return d.vols.budget.stalled && d.checkDevice() != nil }

// reclaim makes all room that can be made: everything logged becomes durable, what may be is applied, the tail moves.
func (d *Disk) reclaim() error {
	d.vols.pacing.on = false // releases all parked records
	if err := d.flush(); err != nil {
		return err
	}
	if _, fits := d.jrn.place(d.jrn.reserve()); fits && d.jrn.unlimited() && d.jrn.releasable() != nil {
		d.jrn.beginGroup()
		if err := d.flush(); err != nil {
			return err
		}
	}
	for {
		if some, err := d.apply(applyBlocks); err != nil {
			return err
		} else if !some {
			return d.saved.make(d.clockNs)
		}
	}
}

// copyForward writes records that are not applied once more at the head, the oldest first and under the same identity, until what is
// left lies within a quarter of the journal. Each group is synced before the next (S1). If the power fails in between, the next
// copyForward goes on where this one was: never is more copied than there is.
func (j *journal) copyForward() error {
	return j.copyWhile(func() bool { return j.distance(j.oldestStart()) > j.size/4 })
}

func (j *journal) copyWhile(wanted func() bool) error {
	return j.copyRecords(j.vols.unapplied(), wanted)
}

// copyRecords copies a prefix of volumes.unapplied forward.
func (j *journal) copyRecords(list []kept, wanted func() bool) error {
	for len(list) > 0 && wanted() {
		g, n := &group{}, 0
		for ; n < len(list) && (n == 0 || g.bytes()+recordBytes(list[n].Record) <= j.size/32); n++ {
			g.add(entry{kind: entryRecord, vol: list[n].vol, rec: list[n].Record})
		}
		bytes, off := j.form(g)
		if g.job.err != nil {
			return g.job.err
		}
		if err := device.WriteDurable(j.dev, bytes, off); err != nil {
			return fmt.Errorf("copy forward: %w", err)
		}
		for _, r := range list[:n] {
			r.lsn, r.long = g.lsn, nil
		}
		list = list[n:]
	}
	return nil
}

// oldestStart returns where the group of the oldest record that is not applied begins; the head if there is none.
func (j *journal) oldestStart() position {
	if lsn, ok := j.vols.oldest(); ok {
		return j.startOf(lsn)
	}
	return j.head
}

// frees reports whether a checkpoint would free enough of the journal. Usually the first record of each volume is its oldest, except for those that
// were copied forward.
func (j *journal) frees(used int64) bool {
	for _, v := range j.vols.active {
		if len(v.log) > 0 && v.log[0].lsn > 0 && !enough(used, j.distance(j.startOf(v.log[0].lsn))) {
			return false
		}
	}
	return enough(used, j.distance(j.oldestStart()))
}

// enough reports whether a checkpoint is worthwhile that leaves `left` of the `used` bytes.
func enough(used, left int64) bool { return left <= used-used/4 }
