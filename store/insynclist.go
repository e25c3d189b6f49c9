package store

import "clade/raid"

// A roster lists the disks that may be in sync (raid.Roster). In the journal it is a record without blocks, whose volume id has rosterBit set: older
// releases know no such volume and skip it. Behind a checkpoint's image there is a list of all rosters.
const rosterBit raid.VolumeID = 1 << 63

// logRoster stores the roster of a request, if it has a newer one.
func (j *journal) logRoster(v *volume, r *raid.Roster) {
	if r.Compare(v.roster) <= 0 {
		return
	}
	v.roster = r
	j.log(entry{kind: entryRecord, vol: v.id | rosterBit, rec: &raid.Record{Epoch: r.Epoch, Seq: raid.Seq(r.No), Parts: r.In,
		BID: extentsWord(r.Places), Prev: raid.Seq(r.Places.Moved), Commit: raid.Seq(r.Places.Moving)}})
}

// extentsWord returns what a roster says of a volume's extents, as one number.
func extentsWord(p raid.Places) uint64 { return uint64(p.Pooled)<<32 | uint64(p.Extents) }

// redoRoster takes a roster from the journal, if the entry is one.
func (vs volumes) redoRoster(e *entry) bool {
	if e.rec == nil || e.vol&rosterBit == 0 {
		return false
	}
	r := &raid.Roster{Epoch: e.rec.Epoch, No: uint64(e.rec.Seq), In: e.rec.Parts,
		Places: raid.Places{Extents: uint32(e.rec.BID), Pooled: uint32(e.rec.BID >> 32), Moved: uint64(e.rec.Prev), Moving: uint64(e.rec.Commit)}}
	if v := vs.find(e.vol &^ rosterBit); v != nil && r.Compare(v.roster) > 0 {
		v.roster = r
	}
	return true
}

// heldName is one disk in a volume's roster, or with a number that no disk has what the roster says besides.
type heldName struct {
	vol   raid.VolumeID
	epoch raid.Epoch
	no    uint64
	disk  raid.DiskID
}

const (
	heldNameBytes = 28

	heldNoDisk  raid.DiskID = 0         // the roster names none: all disks of a forced volume are being filled
	heldPlaces  raid.DiskID = 1<<32 - 1 // Places.Moved in epoch, Places.Moving in no
	heldExtents raid.DiskID = 1<<32 - 2 // extentsWord in no
)

func (vs volumes) heldNames() (out []heldName) {
	for _, v := range vs {
		if v.roster == nil {
			continue
		}
		for _, x := range v.roster.In {
			out = append(out, heldName{v.id, v.roster.Epoch, v.roster.No, x})
		}
		if p := v.roster.Places; p != (raid.Places{}) { // behind the disks, whose names have the roster's epoch and number
			if len(v.roster.In) == 0 {
				out = append(out, heldName{v.id, v.roster.Epoch, v.roster.No, heldNoDisk})
			}
			out = append(out, heldName{v.id, raid.Epoch(p.Moved), p.Moving, heldPlaces}, heldName{v.id, 0, extentsWord(p), heldExtents})
		}
	}
	return out
}

// keepNames restores the rosters from a checkpoint.
func (vs volumes) keepNames(names []heldName) {
	for _, n := range names {
		v := vs.find(n.vol)
		if v == nil {
			continue
		}
		if v.roster != nil && n.disk >= heldExtents {
			if n.disk == heldPlaces {
				v.roster.Places.Moved, v.roster.Places.Moving = uint64(n.epoch), n.no
			} else {
				v.roster.Places.Extents, v.roster.Places.Pooled = uint32(n.no), uint32(n.no>>32)
			}
			continue
		}
		if v.roster == nil {
			v.roster = &raid.Roster{Epoch: n.epoch, No: n.no}
		}
		if n.disk != heldNoDisk {
			v.roster.In = v.roster.In.With(n.disk)
		}
	}
}
