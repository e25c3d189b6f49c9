package raid

import (
	"cmp"

	"clade/raid/rule"
)

// InSyncList is a disk's copy of its volume's in-sync set: the list that the owner sent in Epoch of disks with every acknowledged write. Normally
// Raft decides this. Rosters are used when Raft's log is lost or comes from a backup (A.4 Unsure).
//
// No counts the lists of the epoch. If it is 1<<32 or more, its upper half does, and the lower one counts the steps since (rosters.date).
type InSyncList struct {
	Epoch Epoch   `json:"epoch"`
	No    uint64  `json:"no"`
	In    DiskSet `json:"in"`

	Places Places `json:"places,omitzero"` // where the data lie
}

// list returns which list of its epoch the roster is; the first one is 1.
func (r *InSyncList) list() uint64 {
	if r.No < 1<<32 {
		return r.No
	}
	return r.No >> 32
}

// Steps returns how often the owner had dated its rosters in this epoch.
func (r *InSyncList) Steps() uint64 {
	if r.No < 1<<32 {
		return 0
	}
	return r.No & (1<<32 - 1)
}

// Compare orders the rosters of one volume by age; nil is the oldest. A later list is newer however many steps another one has: those may be of a
// forgotten epoch with the same number, in which the volume was written to for longer (Forgotten).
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
	if rule.Off("STEPS_OUTRANK") {
		lists, steps = steps, lists
	}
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

// Outdated reports whether disk d, which has roster r, has missed what was written before the newest roster of the same epoch: an owner makes a
// step only when all disks of W have the last one. The disk was restored from an old copy, and no record may be left that shows it.
func (r *InSyncList) Outdated(d DiskID, newest *InSyncList) bool {
	return r != nil && newest != nil && r.Epoch == newest.Epoch && newest.In.Has(d) &&
		newest.Steps() >= r.Steps()+2 && !rule.Off("OLD_COPY")
}

// Forgotten reports whether disk d was in sync when an epoch began of which Raft knows nothing: Raft has last listed it in epoch since. That epoch is forgotten, and
// another one may have its number. What the disk was given there may have changed any region. Later lists of an epoch do not count: they name a disk shortly
// before Raft lists it.
func (r *InSyncList) Forgotten(d DiskID, since Epoch) bool {
	return r != nil && r.list() == 1 && r.Epoch > since && r.In.Has(d) && !rule.Off("SAME_EPOCH")
}

// Found is what the disks know about a volume when its cluster is founded anew. Every readable disk counts, in sync or not.
type Found struct {
	Fence      Epoch       // the highest fence of any disk
	Gen        uint64      // the highest generation of any shard
	InSyncList *InSyncList // the newest; nil: no disk has one, as the cluster never reached feature level 7
	Accepted   bool        // an operator accepts that missing disks may have gone on alone, and that their writes are lost
	Lost       int         // number of clusters that were founded from the same state before, and lost
}

// skippedVersions is more than a volume has while a copy of the control state gets old.
const skippedVersions = 1 << 20

// Refound returns the volume with which a newly founded cluster begins. The old state is older than the disks, by a second or by a year:
//
//   - It is unsure: the next FENCING uses the disks' rosters, while the in-sync set stays as in the old state. Forced only means that FENCING
//     does not wait for disks that may hold newer writes.
//   - It has no owner, and its epoch is the highest for which a disk is fenced, so the next Takeover is above all that ever existed.
//   - Its version is above every generation on the disks. New shards get the version as their generation, and a disk would take an existing
//     shard with the same generation for an empty one that it has made before. Disks that are missing may have later generations still.
//   - Disks in the newest roster were fenced for its epoch. A disk with a lower fence has lost data (B: C26).
func (v *Volume) Refound(f Found) *Volume {
	n := v.Clone()
	n.Unsure, n.Forced, n.Active = true, f.Accepted, false
	n.Owner, n.OwnerTerm, n.Released = 0, 0, 0
	if !rule.Off("REFOUND_EPOCH") {
		n.Epoch = max(n.Epoch, f.Fence) + skippedEpochs*Epoch(f.Lost) // a disk of a lost founding must not seem to be of a later one
	}
	n.Ver++
	if !rule.Off("REFOUND_GEN") {
		n.Ver = max(n.Ver, f.Gen+1) + skippedVersions*uint64(1+f.Lost) // each of them began after the same gap
	}
	if f.InSyncList == nil || rule.Off("REFOUND_SINCE") {
		return n
	}
	for _, d := range f.InSyncList.In {
		if m := n.Member(d); m != nil {
			m.Since = max(m.Since, f.InSyncList.Epoch)
		}
	}
	return n
}

// Places says with which of its places a volume was served in an epoch: shards change their disks only between epochs. The control state may be older
// when a cluster is founded anew, and the disks then tell what has become of the growth and the moves that it knows. Feature level 9.
type Places struct {
	Extents uint32 `json:"extents,omitempty"` // their number; 0: the owner did not say
	Moved   uint64 `json:"moved,omitempty"`   // generation of the twins that have taken their shards' places last
	Moving  uint64 `json:"moving,omitempty"`  // generation of the twins under way: missing disks may have gone on alone with these in place
	Pooled  uint32 `json:"pooled,omitempty"`  // as in Volume
}

// Places returns the places of an active volume.
func (v *Volume) Places() Places {
	p := Places{Extents: uint32(len(v.Extents)), Moved: v.Moved, Pooled: v.Pooled}
	if !rule.Off("PLACES_MOVING") {
		p.Moving = NewestGen(v.Dests)
	}
	return p
}

// MayGoOn reports whether disks could have served the volume alone: with its present places, or with its twins in place.
func (v *Volume) MayGoOn(disks DiskSet) bool {
	if v.EveryExtentKeeps(disks) {
		return true
	}
	if !v.Exchangeable() || rule.Off("TWINS_ALONE") {
		return false
	}
	n := v.Clone()
	n.Exchange()
	return n.EveryExtentKeeps(disks)
}

// Elsewhere reports whether the disks' rosters say that the volume's data lie in places that its
// state does not know. If an operator has accepted that newer writes may be lost, twins that are
// unknown do not count.
func (v *Volume) Elsewhere(p Places) bool {
	now := v.Places()
	return p.Extents > 0 && (p.Moved != now.Moved || p.Moving != now.Moving && !v.Forced) && !rule.Off("PLACES_OLD") || v.LacksPool(p)
}

// LacksPool reports whether the disks' rosters say that the volume has extents for a block map that
// its state does not know. Any block may lie there by now. Without them the volume would show a mix
// of old and new data, so it is not served at all. Nor is it if it has given such extents back.
func (v *Volume) LacksPool(p Places) bool {
	return p.Extents > 0 && (p.Pooled != v.Pooled || v.Pooled != 0 && int(p.Extents) < len(v.Extents)) && !rule.Off("V14")
}

// PlacesAfter returns the places in the roster if it is of a later epoch than e.
func (r *InSyncList) PlacesAfter(e Epoch) Places {
	if r == nil || r.Epoch <= e {
		return Places{}
	}
	return r.Places
}
