package raid

import "cmp"

// InSyncList is a disk's copy of its volume's in-sync set: the disks that hold every acknowledged
// write, as the owner listed them in Epoch. Normally Raft decides this. The on-disk lists are used
// when Raft's log is lost or was restored from a backup (docs/dev/lost-state.md).
//
// No numbers the lists of an epoch. If it is 1<<32 or more, the upper half is that number, and the
// lower half counts steps, which the owner takes periodically to date its lists.
type InSyncList struct {
	Epoch Epoch   `json:"epoch"`
	No    uint64  `json:"no"`
	In    DiskSet `json:"in"`

	Places Places `json:"places,omitzero"` // where the data is stored
}

// list returns the number of the list within its epoch, starting at 1.
func (r *InSyncList) list() uint64 {
	if r.No < 1<<32 {
		return r.No
	}
	return r.No >> 32
}

// Steps returns how many times the owner had dated its lists in this epoch.
func (r *InSyncList) Steps() uint64 {
	if r.No < 1<<32 {
		return 0
	}
	return r.No & (1<<32 - 1)
}

// Compare orders the lists of one volume by age; nil is the oldest. The list number takes
// precedence over the steps: many steps may stem from a forgotten epoch with the same number, in
// which the volume was written to for longer (Forgotten).
func (r *InSyncList) Compare(s *InSyncList) int {
	switch {
	case r == nil && s == nil:
		return 0
	case r == nil:
		return -1
	case s == nil:
		return 1
	}
	lists, steps := cmp.Compare(r.list(), s.list()), cmp.Compare(r.Steps(), s.Steps())
	return cmp.Or(cmp.Compare(r.Epoch, s.Epoch), lists, steps)
}

// NextList returns the number of the next list.
func (r *InSyncList) NextList() uint64 {
	if r.No < 1<<32 {
		return r.No + 1
	}
	return r.No + 1<<32
}

// NextStep returns the number of the same list after one more step.
func (r *InSyncList) NextStep() uint64 { return r.list()<<32 | (r.Steps() + 1) }

// Outdated reports whether disk d, which holds list r, has missed writes that preceded the newest
// list of the same epoch. An owner takes a step only when all disks of W have stored the previous
// step, so such a disk was restored from an old image. There may be no journal record left that
// reveals this.
func (r *InSyncList) Outdated(d DiskID, newest *InSyncList) bool {
	return r != nil && newest != nil && r.Epoch == newest.Epoch && newest.In.Has(d) &&
		newest.Steps() >= r.Steps()+2
}

// RevealsImage reports whether r, the newest list, shows that disk d was restored from an image.
// The disk holds the list own, and has last started the epoch start. All disks that a list with a
// step names have started its epoch. Their fences do not reveal the loss of that epoch if Raft was
// restored too, or if the image was taken during the takeover.
func (r *InSyncList) RevealsImage(d DiskID, start Epoch, own *InSyncList) bool {
	lostEpoch := r != nil && r.Steps() > 0 && r.In.Has(d) && start < r.Epoch
	return lostEpoch || own.Outdated(d, r)
}

// Forgotten reports whether disk d was in sync at the start of an epoch that Raft does not know;
// since is the last epoch in which Raft listed the disk. The number of the forgotten epoch may have
// been reused, and its writes may have changed any region of the disk. Only the first list of an
// epoch counts, because later lists name a disk shortly before Raft does.
func (r *InSyncList) Forgotten(d DiskID, since Epoch) bool {
	return r != nil && r.list() == 1 && r.Epoch > since && r.In.Has(d)
}

// Found is what the disks report about a volume when its cluster is recovered. Every readable disk
// counts, whether or not it is in sync.
type Found struct {
	Fence      Epoch       // the highest fence of any disk
	Gen        uint64      // the highest generation of any shard
	InSyncList *InSyncList // the newest; nil: no disk has one, as the cluster never reached feature level 7
	Accepted   bool        // the operator accepts the loss of any writes that only missing disks hold
	Lost       int         // number of earlier recoveries from the same state whose clusters were lost
}

// skippedVersions exceeds the number of versions that a volume can go through after a metadata
// backup was taken.
const skippedVersions = 1 << 20

// Refound returns the volume with which a recovered cluster starts. The old state is older than the
// disks, by a second or by a year, so:
//
//   - The volume is unsure: the next FENCING uses the on-disk in-sync lists, while the in-sync set
//     stays as in the old state. Forced only means that FENCING does not wait for disks that may
//     hold newer writes.
//   - It has no owner, and its epoch is the highest for which a disk is fenced, so the epoch of the
//     next Takeover is above all that ever existed.
//   - Its version is above every generation on the disks. New shards get the version as their
//     generation, and a disk would mistake an existing shard of the same generation for an empty
//     shard that it created earlier. Missing disks may hold even later generations.
//   - The disks in the newest list were fenced for its epoch. If one of them has a lower fence, it
//     has lost data (B: C26).
func (v *Volume) Refound(f Found) *Volume {
	n := v.Clone()
	n.Unsure, n.Forced, n.Active = true, f.Accepted, false
	n.Contradicted = false
	n.FilledFrom = 0 // the old state may have missed the end of a migration
	n.Owner, n.OwnerTerm, n.Released = 0, 0, 0
	n.RewindTo, n.Salvage, n.Fork = nil, false, Fork{}
	// A disk of a lost recovery must not appear to belong to a later recovery.
	n.Epoch = max(n.Epoch, f.Fence) + skippedEpochs*Epoch(f.Lost)
	n.Ver++
	// Each lost recovery started after the same gap.
	n.Ver = max(n.Ver, f.Gen+1) + skippedVersions*uint64(1+f.Lost)
	if f.InSyncList == nil {
		return n
	}
	for _, d := range f.InSyncList.In {
		if m := n.Member(d); m != nil {
			m.Since = max(m.Since, f.InSyncList.Epoch)
		}
	}
	return n
}

// Places identifies the shard placement with which a volume was served in an epoch; shards change
// disks only between epochs. A cluster may be recovered from older metadata, and the disks then
// tell how the growth and the migrations in that metadata ended. Feature level 9.
type Places struct {
	Extents uint32 `json:"extents,omitempty"` // number of extents; 0: not recorded
	Moved   uint64 `json:"moved,omitempty"`   // generation of the shards of the last cutover
	// Moving is the generation of the destination shards of a running migration. Missing disks may
	// have continued alone after its cutover.
	Moving uint64 `json:"moving,omitempty"`
	Pooled uint32 `json:"pooled,omitempty"` // as in Volume
}

// Places returns the placement of an active volume.
func (v *Volume) Places() Places {
	p := Places{Extents: uint32(len(v.Extents)), Moved: v.Moved, Pooled: v.Pooled}
	p.Moving = NewestGen(v.Dests)
	return p
}

// MayGoOn reports whether the given disks could have served the volume alone, either with its
// current placement or after a cutover.
func (v *Volume) MayGoOn(disks DiskSet) bool {
	if v.EveryExtentKeeps(disks) {
		return true
	}
	if !v.Exchangeable() {
		return false
	}
	n := v.Clone()
	n.Exchange()
	return n.EveryExtentKeeps(disks)
}

// Elsewhere reports whether the on-disk lists record a placement that the volume's state does not
// know. Unknown destination shards are ignored if an operator has accepted that newer writes may be
// lost.
func (v *Volume) Elsewhere(p Places) bool {
	now := v.Places()
	moved := p.Moved != now.Moved || (p.Moving != now.Moving && !v.Forced)
	if p.Extents > 0 && moved {
		return true
	}
	return v.LacksPool(p)
}

// LacksPool reports whether the on-disk lists record extents for a block map that the volume's
// state does not know. Any block may be stored there by now. Without these extents the volume would
// return a mix of old and new data, so it is not served at all. The same applies if the volume has
// released such extents.
func (v *Volume) LacksPool(p Places) bool {
	fewerExtents := v.Pooled != 0 && int(p.Extents) < len(v.Extents)
	return p.Extents > 0 && (p.Pooled != v.Pooled || fewerExtents)
}

// PlacesAfter returns the placement in the list if the list's epoch is later than e.
func (r *InSyncList) PlacesAfter(e Epoch) Places {
	if r == nil || r.Epoch <= e {
		return Places{}
	}
	return r.Places
}
