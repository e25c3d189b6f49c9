package membership

import (
	"fmt"
	"iter"

	"clade/aoe"
)

const (
	// MaxVolumes is the most volumes that a cluster can have, including exported snapshots.
	MaxVolumes = 4096

	// macsPlentiful is how many serving MACs per SAN path a cluster assigns before new volumes get
	// only one by default. The total then stays within a switch table of 8,000 entries.
	macsPlentiful = 4096
)

// ErrVolumeLimit says that a cluster has MaxVolumes.
var ErrVolumeLimit = fmt.Errorf("the cluster has %d volumes and exported snapshots, which is the limit: %w",
	MaxVolumes, ErrNoSpace)

// UsedSlots yields the slot and the identity of each volume and each exported snapshot.
func UsedSlots(volumes []*Volume) iter.Seq2[Slot, *Identity] {
	return func(yield func(Slot, *Identity) bool) {
		for _, v := range volumes {
			if !yield(v.Slot, &v.Identity) {
				return
			}
			for i := range v.Exports {
				if !yield(v.Exports[i].Slot, &v.Exports[i].Identity) {
					return
				}
			}
		}
	}
}

// countSlots returns how many slots are in use, and how many MACs serve them on each path.
func countSlots(volumes []*Volume) (slots, macs int) {
	for _, id := range UsedSlots(volumes) {
		slots, macs = slots+1, macs+id.MACsPerPath()
	}
	return slots, macs
}

// macsScarce reports whether new volumes get one MAC by default. One shelf never has that many.
func macsScarce(volumes []*Volume) bool {
	_, macs := countSlots(volumes)
	return macs >= macsPlentiful
}

// CheckAssignable returns why a slot cannot be assigned even if it is free.
func (a Addresses) CheckAssignable(slot Slot, volumes []*Volume) error {
	index := slot.ShelfIndex()
	shelf := a.Shelf(slot)
	used, _ := countSlots(volumes)
	switch {
	case used >= MaxVolumes:
		return ErrVolumeLimit
	case shelf == aoe.ShelfWildcard:
		return fmt.Errorf("slot %d is on none of the cluster's shelves (clade shelf list): %w", slot, ErrInvalid)
	case index > 0 && !a.Shelves.Further[index-1].Ready:
		return fmt.Errorf("slot %d is on shelf %d, which is still being added: %w", slot, shelf, ErrInvalid)
	case !a.Shelves.Open(index):
		return fmt.Errorf("slot %d is on shelf %d, which is retired (to use it again: clade shelf add %d): %w",
			slot, shelf, shelf, ErrInvalid)
	}
	return nil
}

// has reports whether a slot is on one of the cluster's shelves.
func (a Addresses) has(slot Slot) bool {
	return slot.Minor() <= MaxMinor && slot.ShelfIndex() <= len(a.Shelves.Further)
}

// MayBeSilent reports whether a volume may keep its MACs off the SAN. Thousands of volumes would
// fill the tables of switches, so a cluster with further shelves need not announce those that admit
// no AoE host.
func (a Addresses) MayBeSilent(v *Volume) bool {
	return len(a.Shelves.Further) > 0 && !v.Access.AdmitsAoE()
}
