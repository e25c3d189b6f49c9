package raid

import (
	"cmp"
	"slices"
)

// Layout is RS(k+m) with a stripe unit.
type Layout struct {
	K         int `json:"k"`          // data shards, 1..32
	M         int `json:"m"`          // parity shards, 0..31; K+M <= 32
	UnitBytes int `json:"unit_bytes"` // power of two, 4 KiB..1 MiB
}

// Width returns k+m.
func (l Layout) Width() int { return l.K + l.M }

// Placement is the place of one shard of an extent. The generation distinguishes a live shard from leftovers of an earlier one on the same disk (B:
// M4).
type Placement struct {
	Disk DiskID `json:"disk"`
	Gen  uint64 `json:"gen"`
}

// Extent is one slice of a volume. Its index is its place in Volume.Extents.
type Extent struct {
	Regions uint32      `json:"regions"` // 1 MiB regions per shard; the extent holds K*Regions MiB of the volume, less Unused
	Shards  []Placement `json:"shards"`  // k+m placements on as many different disks; index = position

	// Unused is how many MiB at the end of its last regions have no address, less than k. An extent keeps its size when it gets another layout, whose k
	// may not divide it. Feature level 9.
	Unused uint8 `json:"unused,omitempty"`
}

// HistRange says that the epochs From..To ended at seq End: records x:n of them with n > End are void (A.1 hist).
type HistRange struct {
	From Epoch `json:"from"`
	To   Epoch `json:"to"`
	End  Seq   `json:"end"`
}

// Member is the state in Raft of one disk of a volume.
type Member struct {
	Disk   DiskID `json:"disk"`
	InSync bool   `json:"in_sync"`
	Since  Epoch  `json:"since"` // epoch of the last Activate or InSync that listed the disk (A.1 since)
	Stale  Seq    `json:"stale"` // S[d]: the disk is complete up to here; only meaningful if it is not in sync

	// Came is the epoch with which the disk came to the volume, 0 if it has been there from the beginning. It has none of the batches before. Feature level 9.
	Came Epoch `json:"came,omitempty"`

	// Watermark is only meaningful while Stale is above 0. Feature level 12.
	Watermark Watermark `json:"watermark,omitzero"`
	// FloorMs is Floor.AtMs when a takeover left the disk out; 0: unknown. Feature level 15.
	FloorMs int64 `json:"floor_ms,omitempty"`

	// Filled is the first in-sync list after the last migration to this disk had copied all data.
	// Feature level 17.
	Filled Watermark `json:"filled,omitzero"`
}

// Volume is the part of a volume's replicated state that the data path obeys (A.1). It is immutable once the data path has it: the control plane
// replaces it.
type Volume struct {
	ID         VolumeID `json:"id"`
	Layout     Layout   `json:"layout"`
	Size       uint64   `json:"size_bytes"` // multiple of 4 KiB
	Extents    []Extent `json:"extents"`
	Members    []Member `json:"members"` // sorted by disk
	Epoch      Epoch    `json:"epoch"`
	Ver        uint64   `json:"ver"`
	Owner      NodeID   `json:"owner"`      // 0: none
	OwnerTerm  Term     `json:"owner_term"` // oterm
	Released   Epoch    `json:"released"`
	Active     bool     `json:"active"`
	LastActive Epoch    `json:"last_active"`
	Forced     bool     `json:"forced"`
	// Unsure: the on-disk lists, not Members, say which disks are in sync (Refound). Level 7.
	Unsure bool        `json:"unsure,omitempty"`
	Hist   []HistRange `json:"hist"` // sorted, disjoint, all closed epochs >= 1

	// Contradicted: a disk has made the volume unsure, and not an operator's recovery. Level 16.
	Contradicted bool `json:"contradicted,omitempty"`

	GoneForGood DiskSet `json:"gone_for_good,omitempty"` // the next Activate may do without these, on an operator's word: see Force; feature level 7
	OldData     bool    `json:"old_data,omitempty"`      // with it: stale disks keep what they have where data are lost; until the volume is filled up
	Holes       bool    `json:"holes,omitempty"`         // it was forced once: rows may have lost more blocks than their parities bear
	ForcedIn    Epoch   `json:"forced_in,omitempty"`     // with it: the last epoch that began with too few disks

	// RewindTo names the disks whose contents the next Activate may return to: see RequestRewind.
	// Rewinds counts how often that has happened. Feature level 12.
	RewindTo DiskSet `json:"rewind_to,omitempty"`
	Rewinds  uint32  `json:"rewinds,omitempty"`

	// Salvage says that the disks in RewindTo need not match: each keeps its data blocks.
	// Afterwards ParityFrom is the first batch that some of them may lack, until the parity of all
	// regions that have changed since is recomputed. Salvages counts how often that has happened.
	// Level 16.
	Salvage    bool   `json:"salvage,omitempty"`
	ParityFrom Seq    `json:"parity_from,omitempty"`
	Salvages   uint32 `json:"salvages,omitempty"`

	// Fork, if set, keeps the volume from being served. ProtectedFrom is the first epoch in which
	// no operator has accepted a loss of writes; 0: not recorded. Feature level 15.
	Fork          Fork  `json:"fork,omitzero"`
	ProtectedFrom Epoch `json:"protected_from,omitempty"`

	// LostRows is ScrubStatus.Lost, so that a restart does not hide the damage. Feature level 12.
	LostRows uint64 `json:"lost_rows,omitempty"`

	// Dests are the destination shards, which change only between epochs. Feature level 9.
	Dests  []DestShard `json:"twins,omitempty"`
	Copied uint32      `json:"copied,omitempty"` // regions of Dests that are full, see DestRegions
	Moved  uint64      `json:"moved,omitempty"`  // generation of the shards of the last cutover
	// FilledFrom is the lowest generation of a migration that Member.Filled covers; 0: none does.
	// Feature level 17.
	FilledFrom uint64 `json:"filled_from,omitempty"`
	// Swapped: this epoch begins with the cutover, so Dests are the old shards until Activate.
	Swapped bool `json:"swapped,omitempty"`

	Recoding Recoding `json:"recoding,omitzero"` // if set, Dests are all the shards of another layout; feature level 9

	// Unrotated is how many parities the volume has got after it was created. They are the last shards of each extent, and have the same role in all
	// regions, so that the others keep theirs. Feature level 9.
	Unrotated int `json:"unrotated,omitempty"`

	Pooled uint32 `json:"pooled,omitempty"` // lower half of the generation of the newest extents that it got for a block map; feature level 9
}

// Clone returns a copy that the control plane can change, except for its extents and destination
// shards. These are shared and never change in place: a large volume has hundreds of thousands, and
// is copied with every command.
func (v *Volume) Clone() *Volume {
	c := *v
	c.Extents, c.Dests = slices.Clip(v.Extents), slices.Clip(v.Dests)
	c.Members = slices.Clone(v.Members)
	c.Hist = slices.Clone(v.Hist)
	return &c
}

// Member returns the state of disk d, or nil if the volume does not use it. The result points into v.
func (v *Volume) Member(d DiskID) *Member {
	i, ok := slices.BinarySearchFunc(v.Members, d, func(m Member, d DiskID) int { return int(m.Disk) - int(d) })
	if !ok {
		return nil
	}
	return &v.Members[i]
}

// InSync returns the disks that hold every acknowledged write, as Raft says.
func (v *Volume) InSync() DiskSet {
	s := make(DiskSet, 0, len(v.Members))
	for _, m := range v.Members {
		if m.InSync {
			s = append(s, m.Disk)
		}
	}
	return s
}

// Disks returns all disks of the volume.
func (v *Volume) Disks() DiskSet {
	s := make(DiskSet, 0, len(v.Members))
	for _, m := range v.Members {
		s = append(s, m.Disk)
	}
	return s
}

// EveryExtentKeeps reports whether every extent has at least k of its shards on disks of s.
func (v *Volume) EveryExtentKeeps(s DiskSet) bool {
	missing := 0
	for i := range v.Members {
		if !s.Has(v.Members[i].Disk) {
			missing++
		}
	}
	if len(v.Members) > 0 && missing <= v.Layout.M {
		return true // no extent has two shards on one disk
	}
	if len(s) == 0 {
		return len(v.Extents) == 0
	}
	in := make([]bool, slices.Max(s)+1) // disk numbers are dense, and a large volume has hundreds of thousands of shards
	for _, d := range s {
		in[d] = true
	}
	for i := range v.Extents {
		n := 0
		for _, p := range v.Extents[i].Shards {
			if int(p.Disk) < len(in) && in[p.Disk] {
				n++
			}
		}
		if n < v.Layout.K {
			return false
		}
	}
	return true
}

// EndOf returns the recorded end of epoch e, and whether e is closed. hist must be sorted and disjoint, as in Volume.Hist.
func EndOf(hist []HistRange, e Epoch) (Seq, bool) {
	i, ok := slices.BinarySearchFunc(hist, e, func(h HistRange, e Epoch) int {
		switch {
		case h.To < e:
			return -1
		case h.From > e:
			return 1
		}
		return 0
	})
	if !ok {
		return 0, false
	}
	return hist[i].End, true
}

// ShardRef identifies a shard of a volume on a disk.
type ShardRef struct {
	Extent  uint32 `json:"extent"`
	Gen     uint64 `json:"gen"`
	Regions uint32 `json:"regions"`
}

// ShardsOn returns the live shards and destination shards that v places on disk d, in order of
// extent. Only destination shards with another layout share a disk with a shard of their extent.
func (v *Volume) ShardsOn(d DiskID) []ShardRef {
	out := v.DestsOn(d)
	for i, x := range v.Extents {
		for _, p := range x.Shards {
			if p.Disk == d {
				out = append(out, ShardRef{Extent: uint32(i), Gen: p.Gen, Regions: x.Regions})
			}
		}
	}
	if len(v.Dests) > 0 {
		slices.SortFunc(out, func(a, b ShardRef) int { return cmp.Compare(a.Extent, b.Extent) })
	}
	return out
}
