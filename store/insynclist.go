package store

import "clade/raid"

// An in-sync list (raid.InSyncList) names the disks that may be in sync. In the journal it is a
// record without blocks, whose volume id has inSyncListBit set: older releases know no such volume
// and skip it. A checkpoint stores all lists after its image.
const inSyncListBit raid.VolumeID = 1 << 63

// logInSyncList stores the in-sync list of a request, if it has a newer one.
func (j *journal) logInSyncList(v *volume, r *raid.InSyncList) {
	if r.Compare(v.inSyncList) <= 0 {
		return
	}
	v.inSyncList = r
	j.log(entry{kind: entryRecord, vol: v.id | inSyncListBit,
		rec: &raid.Record{Epoch: r.Epoch, Seq: raid.Seq(r.No), Parts: r.In,
			BID: extentsWord(r.Places), Prev: raid.Seq(r.Places.Moved), Commit: raid.Seq(r.Places.Moving)}})
}

// extentsWord returns what an in-sync list says of a volume's extents, as one number.
func extentsWord(p raid.Places) uint64 { return uint64(p.Pooled)<<32 | uint64(p.Extents) }

// redoInSyncList takes an in-sync list from the journal, if the entry is one.
func (vs *volumes) redoInSyncList(e *entry) bool {
	if e.rec == nil || e.vol&inSyncListBit == 0 {
		return false
	}
	r := &raid.InSyncList{Epoch: e.rec.Epoch, No: uint64(e.rec.Seq), In: e.rec.Parts,
		Places: raid.Places{Extents: uint32(e.rec.BID), Pooled: uint32(e.rec.BID >> 32), Moved: uint64(e.rec.Prev),
			Moving: uint64(e.rec.Commit)}}
	if v := vs.find(e.vol &^ inSyncListBit); v != nil && r.Compare(v.inSyncList) > 0 {
		v.inSyncList = r
	}
	return true
}

// listEntry is one disk in a volume's in-sync list, or, under a reserved disk number, one of the
// list's other fields.
type listEntry struct {
	vol   raid.VolumeID
	epoch raid.Epoch
	no    uint64
	disk  raid.DiskID
}

const (
	listEntryBytes = 28

	heldNoDisk  raid.DiskID = 0         // the list is empty: all disks of a forced volume are resyncing
	heldPlaces  raid.DiskID = 1<<32 - 1 // Places.Moved in epoch, Places.Moving in no
	heldExtents raid.DiskID = 1<<32 - 2 // extentsWord in no
)

func (vs *volumes) listEntries() (out []listEntry) {
	for _, v := range vs.all {
		if v.inSyncList == nil {
			continue
		}
		for _, x := range v.inSyncList.In {
			out = append(out, listEntry{v.id, v.inSyncList.Epoch, v.inSyncList.No, x})
		}
		if p := v.inSyncList.Places; p != (raid.Places{}) {
			// After the disks, whose entries carry the list's epoch and number.
			if len(v.inSyncList.In) == 0 {
				out = append(out, listEntry{v.id, v.inSyncList.Epoch, v.inSyncList.No, heldNoDisk})
			}
			out = append(out, listEntry{v.id, raid.Epoch(p.Moved), p.Moving, heldPlaces},
				listEntry{v.id, 0, extentsWord(p), heldExtents})
		}
	}
	return out
}

// restoreLists restores the in-sync lists from a checkpoint.
func (vs *volumes) restoreLists(names []listEntry) {
	for _, n := range names {
		v := vs.find(n.vol)
		if v == nil {
			continue
		}
		if v.inSyncList != nil && n.disk >= heldExtents {
			if n.disk == heldPlaces {
				v.inSyncList.Places.Moved, v.inSyncList.Places.Moving = uint64(n.epoch), n.no
			} else {
				v.inSyncList.Places.Extents, v.inSyncList.Places.Pooled = uint32(n.no), uint32(n.no>>32)
			}
			continue
		}
		if v.inSyncList == nil {
			v.inSyncList = &raid.InSyncList{Epoch: n.epoch, No: n.no}
		}
		if n.disk != heldNoDisk {
			v.inSyncList.In = v.inSyncList.In.With(n.disk)
		}
	}
}
