package core

import (
	"slices"

	"clade/membership"
	"clade/raid"
)

// strayShards is data of a volume that a local disk holds although the applied state does not place
// it there, or may have forgotten it: the volume was deleted meanwhile, this node has yet to learn
// of it, or the cluster was recovered without this disk (membership.State.Orphaned).
type strayShards struct {
	disk raid.DiskID
	raid.Holding
	ver uint64 // the volume's version when the disk was last told to delete it
}

// keepsAgainNs is how often the cluster is told how much space orphaned data takes on a disk, until
// the state says the same.
const keepsAgainNs = second

// keeps reports whether a local disk holds orphaned data: data of a volume that the cluster may
// have forgotten. As the disk may be the only one with that data, the data is left untouched, and
// the volume does without the disk.
func (t *localDisks) keeps(s *membership.State, d raid.DiskID, vol raid.VolumeID) bool {
	for i := range t.odd {
		if o := &t.odd[i]; o.disk == d && o.Vol == vol && s.Orphaned(d, &o.Holding) {
			return true
		}
	}
	return false
}

// unknownOn returns the volumes of which a local disk holds data that the cluster has not known
// since it was recovered.
func (t *localDisks) unknownOn(s *membership.State, d raid.DiskID) (out []raid.VolumeID) {
	for i := range t.odd {
		if o := &t.odd[i]; o.disk == d && s.Orphaned(d, &o.Holding) && !slices.Contains(out, o.Vol) {
			out = append(out, o.Vol)
		}
	}
	return out
}

// settle deletes data of volumes that the applied state has deleted, or does not place on that
// disk. Volumes that this node has yet to learn of are looked at again when the state has moved on
// (A.3 Shards).
func (t *localDisks) settle(s *membership.State) {
	rest := t.odd[:0]
	var forgotten []strayShards
	for _, o := range t.odd {
		mv := s.Volume(o.Vol)
		switch {
		case t.keeps(s, o.disk, o.Vol): // an operator decides
		case mv == nil && o.Vol < s.NextVolume:
			t.deleteOn(o.disk, o.Vol)
			continue
		case mv == nil:
		case s.Discarded(o.disk, o.Vol, o.Start): // it was orphaned until now
			t.deleteOn(o.disk, o.Vol)
			forgotten = append(forgotten, o)
			continue
		case mv.Data.Member(o.disk) != nil:
			t.dropOldGrowth(s, mv, &o)
			continue
		case mv.Data.Ver > o.ver && !mv.AllocatesOn(o.disk) && !t.keepsSources(mv):
			o.ver = mv.Data.Ver
			t.out.Disk = append(t.out.Disk, &raid.ReqShards{Envelope: t.own(o.Vol, o.disk, 0), Gen: o.ver,
				Active: max(mv.Data.LastActive, 1), Protection: mv.Data.Protection(o.disk)})
		}
		rest = append(rest, o)
	}
	t.odd = rest
	for _, o := range forgotten {
		t.sendShards(s, s.Volume(o.Vol), o.disk)
	}
}

// dropOldGrowth makes a disk delete the shards of an earlier growth that are empty, or that an
// operator has discarded. That comes before any Start: when the disk is opened again it must not
// look as if something had been written there. The disk may have been fenced for an epoch that this
// node has yet to learn of, but shards of these generations are named by no later state either.
func (t *localDisks) dropOldGrowth(s *membership.State, mv *membership.Volume, o *strayShards) {
	end := mv.Former(&o.Holding)
	if end == 0 {
		return
	}
	t.out.Disk = append(t.out.Disk,
		&raid.ReqShards{Envelope: t.own(o.Vol, o.disk, ^raid.Epoch(0)), Since: mv.Data.Member(o.disk).Since,
			Shards: mv.Data.ShardsOn(o.disk), Gen: end - 1})
	t.sendShards(s, mv, o.disk)
}

// dropStray makes a disk that is about to join a volume delete the data that it holds of that
// volume from before the cluster was recovered, now that an operator allows it. With that record
// the disk would count as in sync, and report itself damaged when it is started: its last epoch is
// void.
func (t *localDisks) dropStray(v *volume, d raid.DiskID) {
	for i := range t.odd {
		if o := &t.odd[i]; o.disk == d && o.Vol == v.ID && v.Conf.Stray(d, &o.Holding) {
			t.deleteOn(d, v.ID)
			o.Holding = raid.Holding{Vol: v.ID} // once: the next shards are those of the growth
		}
	}
}

// keepsStep tells the cluster how much space orphaned data takes on local disks, so that new shards
// go where there is space.
func (t *localDisks) keepsStep(nowNs int64, s *membership.State) {
	if nowNs-t.keepsNs < keepsAgainNs {
		return
	}
	for _, d := range t.open {
		row := s.Disk(d)
		mib := uint64(0)
		for i := range t.odd {
			if o := &t.odd[i]; o.disk == d && s.Orphaned(d, &o.Holding) {
				mib += s.OrphanedMiB(d, &o.Holding)
			}
		}
		if row != nil && row.Node == t.node && row.OrphanedMiB != min(mib, row.CapacityMiB) {
			t.keepsNs = nowNs
			t.out.proposeRepeated(&membership.DiskOrphans{Disk: d, Gen: row.AttachGen, MiB: mib})
		}
	}
}
