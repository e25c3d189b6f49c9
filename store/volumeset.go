package store

import (
	"cmp"
	"slices"

	"clade/raid"
)

// volumes are those of which a disk holds anything. There may be thousands, and most are idle. So
// the work for a request or a group uses only the running totals and the list of active volumes.
type volumes struct {
	all []*volume // sorted by id
	// Those that may have records, long writes or an acknowledgement to send; sorted by id.
	active []*volume
	// Those of them whose acknowledgement may have changed since the last group; sorted by id.
	changed []*volume
	pinned  int64 // bytes of the journal that a copy of all records that are not applied takes
	shares  quotaShares

	hardDisk bool // Config.HardDisk
	budget   replayBudget
	pacing   pacing
	load     loadMeter
}

// adopt fills an empty set with the volumes of a checkpoint, which are sorted by id.
func (vs *volumes) adopt(list []*volume) {
	vs.all = list
	for _, v := range list {
		v.set = vs
		vs.shares.adopt(v)
	}
}

func search(list []*volume, id raid.VolumeID) (int, bool) {
	return slices.BinarySearchFunc(list, id, func(v *volume, id raid.VolumeID) int { return cmp.Compare(v.id, id) })
}

// find returns a volume, or nil.
func (vs *volumes) find(id raid.VolumeID) *volume {
	i, ok := search(vs.all, id)
	if !ok {
		return nil
	}
	return vs.all[i]
}

// add returns a volume, which may be new.
func (vs *volumes) add(id raid.VolumeID) *volume {
	i, ok := search(vs.all, id)
	if !ok {
		vs.all = slices.Insert(vs.all, i, newVolume(id))
		vs.all[i].set = vs
	}
	return vs.all[i]
}

func (vs *volumes) remove(v *volume) {
	same := func(other *volume) bool { return other == v }
	vs.all, vs.active = slices.DeleteFunc(vs.all, same), slices.DeleteFunc(vs.active, same)
	vs.changed = slices.DeleteFunc(vs.changed, same)
	vs.pinned -= v.logBytes
	vs.shares.forget(v)
	v.set = nil
}

// activate has the next group check whether the volume owes an acknowledgement. It also puts the
// volume on the active list, where it stays until prune finds it idle.
func (v *volume) activate() {
	if v.set != nil {
		v.set.active = with(v.set.active, v)
		v.set.changed = with(v.set.changed, v)
	}
}

// with adds a volume to a sorted list, unless it is there.
func with(list []*volume, v *volume) []*volume {
	if i, ok := search(list, v.id); !ok {
		return slices.Insert(list, i, v)
	}
	return list
}

// prune takes idle volumes off the active list.
func (vs *volumes) prune() {
	vs.active = slices.DeleteFunc(vs.active, func(v *volume) bool {
		return len(v.log) == 0 && len(v.long.targets) == 0 && !v.owesAck()
	})
}

// pin counts the bytes of a record that joins the log, or, if negative, of one that leaves it.
func (v *volume) pin(bytes int64) {
	v.logBytes += bytes
	if v.set != nil {
		v.set.pinned += bytes
	}
}

// oldest returns the group of the oldest record that is logged and not applied.
func (vs *volumes) oldest() (lsn uint64, ok bool) {
	for _, v := range vs.active {
		for _, r := range v.log {
			if r.lsn > 0 && (!ok || r.lsn < lsn) {
				lsn, ok = r.lsn, true
			}
		}
	}
	return lsn, ok
}

// kept is a record of a volume that is not applied.
type kept struct {
	*record
	vol raid.VolumeID
}

// unapplied returns all records that are not applied, in order of their groups.
func (vs *volumes) unapplied() []kept {
	var list []kept
	for _, v := range vs.active {
		for _, r := range v.log {
			list = append(list, kept{r, v.id})
		}
	}
	slices.SortStableFunc(list, func(a, b kept) int { return cmp.Compare(a.lsn, b.lsn) })
	return list
}

// owesAck reports whether more is durable than the volume's owner was told, or its quota is new.
func (v *volume) owesAck() bool {
	return v.stream != 0 && v.fence == v.start &&
		(v.durableEnd() > v.reported.end || v.creditPoint() > v.reported.commit || v.quota.unsent)
}

// acks returns a cumulative acknowledgement for every volume that owes one.
func (vs *volumes) acks(from raid.DiskID, out []raid.DiskReply) []raid.DiskReply {
	for _, v := range vs.changed {
		if !v.owesAck() {
			continue
		}
		seq := v.durableEnd()
		v.reported.end, v.reported.commit, v.quota.unsent = max(v.reported.end, seq), v.creditPoint(), false
		out = append(out, raid.DiskReply{Kind: raid.RepAck, Vol: v.id, Disk: from, Epoch: v.start, Stream: v.stream,
			To: v.owner, Seq: seq, EndSeq: seq, Commit: v.reported.commit, ID: v.quota.told.no,
			Quota: v.quota.told.bytes, First: vs.ackTraits(v)})
	}
	// The release of a parked record moves the credit point, without any request for its volume.
	vs.changed = slices.DeleteFunc(vs.changed, func(v *volume) bool { return len(v.from(releasing)) == 0 })
	vs.prune()
	return out
}
