package front

import (
	"clade/aoe"
	"clade/raid"
)

// sectors is a range of a volume, without its end.
type sectors struct{ from, to uint64 }

func (s sectors) overlaps(other sectors) bool { return s.from < other.to && other.from < s.to }

// writeOrder checks that AoE writes are taken in the order of receipt (A.4.1). Otherwise a late
// copy of an answered write could undo the next write of the same sectors.
//
// A violation is no bug of the driver: a card with several queues often delivers a frame after a
// slightly later one. A dropped frame costs its host a timeout, so only writes that overlap count.
type writeOrder struct {
	recent [1024]takenWrite // a ring, sorted by time
	taken  uint64
}

type takenWrite struct {
	vol     raid.VolumeID
	sectors sectors
	rxNs    int64 // the latest receive time of this write and all before it
}

// admits reports whether a frame may be taken. If so, and if it is a write, it is noted.
func (o *writeOrder) admits(vol raid.VolumeID, r *aoe.Request, f *SANFrame) bool {
	if r.Command != aoe.CommandATA || len(f.Data) < aoe.ATAHeaderBytes {
		return true
	}
	lba, count := aoe.WrittenBy((*aoe.ATAHeader)(f.Data))
	if count == 0 {
		return true
	}
	written := sectors{lba, lba + uint64(count)}
	if o.overtaken(vol, written, f.RxNs) {
		return false
	}
	o.note(vol, written, f.RxNs)
	return true
}

// overtaken reports whether a later write of the same sectors may have been taken.
func (o *writeOrder) overtaken(vol raid.VolumeID, s sectors, rxNs int64) bool {
	for age := range min(o.taken, uint64(len(o.recent))) {
		w := o.before(age)
		if w.rxNs <= rxNs {
			return false
		}
		if w.vol == vol && w.sectors.overlaps(s) {
			return true
		}
	}
	return o.taken > uint64(len(o.recent)) // the ring has forgotten it
}

func (o *writeOrder) note(vol raid.VolumeID, s sectors, rxNs int64) {
	rxNs = max(rxNs, o.before(0).rxNs)
	o.taken++
	*o.before(0) = takenWrite{vol, s, rxNs}
}

// before returns the write that was taken age writes before the last one.
func (o *writeOrder) before(age uint64) *takenWrite {
	return &o.recent[(o.taken-age)%uint64(len(o.recent))]
}
