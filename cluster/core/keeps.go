package core

import (
	"slices"

	"clade/membership"
	"clade/raid"
)

// oddShards is what a local disk has of a volume although the applied state does not place it
// there, or may have forgotten it: the volume was deleted meanwhile, this node has yet to learn of
// it, or the cluster was founded anew without this disk (membership.State.Orphaned).
type oddShards struct {
	disk raid.DiskID
	raid.Holding
	ver uint64 // the volume's version when the disk was last told to delete it
}

// keepsAgainNs is how often the cluster is told how much room a disk has lost to what it keeps, until the state says the same.
const keepsAgainNs = second

// keeps reports whether a local disk has something of a volume that the cluster may have forgotten. As the disk may be the only one that has it, its
// data of that volume stay as they are, and the volume does without the disk.
func (t *localDisks) keeps(s *membership.State, d raid.DiskID, vol raid.VolumeID) bool {
	for i := range t.odd {
		if o := &t.odd[i]; o.disk == d && o.Vol == vol && s.Orphaned(d, &o.Holding) {
			return true
		}
	}
	return false
}

// unknownOn returns the volumes of which a local disk holds data that the cluster does not know since it was founded anew.
func (t *localDisks) unknownOn(s *membership.State, d raid.DiskID) (out []raid.VolumeID) {
	for i := range t.odd {
		if o := &t.odd[i]; o.disk == d && s.Orphaned(d, &o.Holding) && !slices.Contains(out, o.Vol) {
			out = append(out, o.Vol)
		}
	}
	return out
}

// settle deletes data of volumes that the applied state has deleted, or does not place on that disk. Volumes that this node has yet to learn of
// are looked at again when the state has moved on (A.3 Shards).
func (t *localDisks) settle(s *membership.State) {
	rest := t.odd[:0]
	for _, o := range t.odd {
		mv := s.Volume(o.Vol)
		switch {
		case t.keeps(s, o.disk, o.Vol): // an operator decides
		case mv == nil && o.Vol < s.NextVolume:
			t.deleteOn(o.disk, o.Vol)
			continue
		case mv == nil:
		case mv.Data.Member(o.disk) != nil:
			t.dropFormer(s, mv, &o)
			continue
		case mv.Data.Ver > o.ver && !mv.AllocatesOn(o.disk):
			o.ver = mv.Data.Ver
			t.out.Disk = append(t.out.Disk, &raid.ReqShards{Envelope: t.own(o.Vol, o.disk, 0), Gen: o.ver,
				Active: max(mv.Data.LastActive, 1)})
		}
		rest = append(rest, o)
	}
	t.odd = rest
}

// dropFormer has a disk delete shards of a former growth in which nothing is, or which an operator has given up. That comes before any Start: when
// the disk is opened again it must not look as if something had been written there. The disk may have been fenced for an epoch that this node has
// yet to learn of, but shards of these generations are named by no later state either.
func (t *localDisks) dropFormer(s *membership.State, mv *membership.Volume, o *oddShards) {
	end := mv.Former(&o.Holding)
	if end == 0 {
		return
	}
	t.out.Disk = append(t.out.Disk, &raid.ReqShards{Envelope: t.own(o.Vol, o.disk, ^raid.Epoch(0)), Since: mv.Data.Member(o.disk).Since,
		Shards: mv.Data.ShardsOn(o.disk), Gen: end - 1})
	t.sendShards(s, mv, o.disk)
}

// dropStray has a disk that is to come to a volume delete what it has of it from before the cluster was founded anew, now that an operator lets it.
// With that record the disk would count as in sync, and call itself damaged when it is started: its last epoch is void.
func (t *localDisks) dropStray(v *volume, d raid.DiskID) {
	for i := range t.odd {
		if o := &t.odd[i]; o.disk == d && o.Vol == v.ID && v.Conf.Stray(d, &o.Holding) {
			t.deleteOn(d, v.ID)
			o.Holding = raid.Holding{Vol: v.ID} // once: the next shards are those of the growth
		}
	}
}

// keepsStep tells the cluster how much room local disks have lost to what they keep, so that new shards go where there is room.
func (t *localDisks) keepsStep(nowNs int64, s *membership.State) {
	if !s.Has(membership.CapRecovery) || nowNs-t.keepsNs < keepsAgainNs { // such a cluster was never founded anew
		return
	}
	for _, d := range t.open {
		row, mib := s.Disk(d), uint64(0)
		for i := range t.odd {
			if o := &t.odd[i]; o.disk == d && s.Orphaned(d, &o.Holding) {
				mib += s.OrphanedMiB(d, &o.Holding)
			}
		}
		if row != nil && row.Node == t.node && row.OrphanedMiB != min(mib, row.CapacityMiB) {
			t.keepsNs = nowNs
			_, _ = t.out.propose(&membership.DiskOrphans{Disk: d, Gen: row.AttachGen, MiB: mib})
		}
	}
}
