package raid

import (
	"slices"
	"strconv"
)

// BlockBytes is the unit of checksums, after-images, rows and cache: 4 KiB.
const BlockBytes = 4096

// RegionBytes is the unit of resync, of locks and of parity rotation: 1 MiB of a shard.
const RegionBytes = 1 << 20

// BlocksPerRegion is RegionBytes / BlockBytes.
const BlocksPerRegion = RegionBytes / BlockBytes

// SectorBytes is the ATA sector.
const SectorBytes = 512

// VolumeID identifies a volume. It is never reused (B: M6).
type VolumeID uint64

// NodeID identifies a node; it is also the node's Raft id. Zero is no node.
type NodeID uint64

// DiskID identifies a disk of the cluster. Raft assigns it and never reuses it. Zero is no disk.
type DiskID uint32

// Epoch counts takeovers of a volume. One epoch belongs to one owner process.
type Epoch uint64

// Term counts the lease terms of a node. One term belongs to one process.
type Term uint64

// Seq numbers the batches of a volume, from 1 and without gaps, through all epochs.
type Seq uint64

// Stream numbers the streams that an owner opens to a disk within its epoch (σ in A.3).
type Stream uint64

// BootID is the boot id of the kernel on which something happened.
type BootID [16]byte

// DiskSet is a sorted set of disks without duplicates. Treat it as immutable: every method returns a new set.
type DiskSet []DiskID

// NewDiskSet returns the set of the given disks; the argument is not kept.
func NewDiskSet(disks ...DiskID) DiskSet {
	s := slices.Clone(disks)
	slices.Sort(s)
	return DiskSet(slices.Compact(s))
}

// Text names the disks for people: "disk 3", "disks 1, 2 and 3".
func (s DiskSet) Text() string {
	text := "disk "
	switch {
	case len(s) == 0:
		return "no disk"
	case len(s) > 1:
		text = "disks "
	}
	for i, d := range s {
		switch {
		case i > 0 && i == len(s)-1:
			text += " and "
		case i > 0:
			text += ", "
		}
		text += strconv.FormatUint(uint64(d), 10)
	}
	return text
}

// Has reports whether d is in s.
func (s DiskSet) Has(d DiskID) bool {
	_, ok := slices.BinarySearch(s, d)
	return ok
}

// DiskTable is a DiskSet for loops over all shards of a volume: it takes a byte for each disk number, and no search.
type DiskTable []bool

// Table returns s as a DiskTable.
func (s DiskSet) Table() DiskTable {
	if len(s) == 0 {
		return nil
	}
	t := make(DiskTable, s[len(s)-1]+1)
	for _, d := range s {
		t[d] = true
	}
	return t
}

// Has reports whether d is in t.
func (t DiskTable) Has(d DiskID) bool { return uint64(d) < uint64(len(t)) && t[d] }

// With returns s ∪ {d}.
func (s DiskSet) With(d DiskID) DiskSet {
	i, ok := slices.BinarySearch(s, d)
	if ok {
		return s
	}
	return slices.Insert(slices.Clone(s), i, d)
}

// Without returns s ∖ {d}.
func (s DiskSet) Without(d DiskID) DiskSet {
	i, ok := slices.BinarySearch(s, d)
	if !ok {
		return s
	}
	return slices.Delete(slices.Clone(s), i, i+1)
}

// Minus returns s ∖ t.
func (s DiskSet) Minus(t DiskSet) DiskSet {
	out := make(DiskSet, 0, len(s))
	for _, d := range s {
		if !t.Has(d) {
			out = append(out, d)
		}
	}
	return out
}

// And returns s ∩ t.
func (s DiskSet) And(t DiskSet) DiskSet {
	out := make(DiskSet, 0, len(s))
	for _, d := range s {
		if t.Has(d) {
			out = append(out, d)
		}
	}
	return out
}

// Union returns s ∪ t.
func (s DiskSet) Union(t DiskSet) DiskSet {
	return NewDiskSet(append(slices.Clone(s), t...)...)
}

// SubsetOf reports s ⊆ t.
func (s DiskSet) SubsetOf(t DiskSet) bool {
	for _, d := range s {
		if !t.Has(d) {
			return false
		}
	}
	return true
}
