package membership

import (
	"fmt"

	"clade/aoe"
)

// Limits of addresses.
const (
	MaxMinor      = 254 // 255 is the broadcast address
	SlotsPerShelf = MaxMinor + 1
	MaxShelves    = 32
	MaxSlot       = (MaxShelves-1)<<8 | MaxMinor
)

// Slot is the number of an AoE address within a cluster: 256 times the index of its shelf, plus the
// AoE minor. The shelf with which the cluster was created has index 0.
//
// Slots are reused, so only code that deals with addresses identifies a volume by its slot.
type Slot uint16

// SlotOn returns the slot of an AoE minor on the shelf with the given index.
func SlotOn(shelfIndex int, minor uint8) Slot { return Slot(shelfIndex)<<8 | Slot(minor) }

// ShelfIndex returns the index of the slot's shelf.
func (s Slot) ShelfIndex() int { return int(s >> 8) }

// Minor returns the slot's AoE minor.
func (s Slot) Minor() uint8 { return uint8(s) }

// needs returns the capability without which a command cannot name the slot.
func (s Slot) needs() Capability {
	if s.ShelfIndex() > 0 {
		return capShelves
	}
	return capBase
}

// CheckSlot returns an error if no cluster can have a slot with that number.
func CheckSlot(n int) error {
	switch {
	case n < 0 || n > MaxSlot:
		return fmt.Errorf("slot %d: choose 0 to %d, or a slot of a further shelf (clade shelf list): %w",
			n, MaxMinor, ErrInvalid)
	case Slot(n).Minor() > MaxMinor:
		return fmt.Errorf("slot %d, at most %d: %w", n, n-1, ErrInvalid)
	}
	return nil
}

// Addresses translates between the slots of a cluster and what hosts see on the SAN.
type Addresses struct {
	Cluster UUID // State.Cluster
	First   uint16
	Shelves Shelves
}

// Addresses returns the translation for the cluster's present shelves.
func (s *State) Addresses() Addresses {
	return Addresses{Cluster: s.Cluster, First: s.Shelf, Shelves: s.Shelves}
}

// Address returns the AoE address of a slot, as in "e7.1".
func (s *State) Address(slot Slot) string { return s.Addresses().Text(slot) }

// Numbers returns the numbers of the cluster's shelves, by index.
func (a Addresses) Numbers() []uint16 {
	out := []uint16{a.First}
	for _, x := range a.Shelves.Further {
		out = append(out, x.Number)
	}
	return out
}

// Watched returns Numbers, followed by the numbers that the cluster is searching the SAN for.
func (a Addresses) Watched() []uint16 {
	out := a.Numbers()
	for _, search := range a.Shelves.Searches {
		out = append(out, search.Number)
	}
	return out
}

// Shelf returns the number of a slot's shelf. If the cluster lacks that shelf, it returns
// aoe.ShelfWildcard, which is no volume's address.
func (a Addresses) Shelf(slot Slot) uint16 {
	switch i := slot.ShelfIndex(); {
	case i == 0:
		return a.First
	case i <= len(a.Shelves.Further):
		return a.Shelves.Further[i-1].Number
	}
	return aoe.ShelfWildcard
}

// Text returns the AoE address of a slot, as in "e7.1".
func (a Addresses) Text(slot Slot) string { return fmt.Sprintf("e%d.%d", a.Shelf(slot), slot.Minor()) }

// MAC returns one of the MACs that serve a slot on a SAN path.
func (a Addresses) MAC(slot Slot, path, which int) aoe.MAC {
	return aoe.ServingMAC(a.Cluster, a.Shelf(slot), slot.Minor(), uint8(path), uint8(which))
}

// SlotAt returns the slot of an AoE address, or false if the shelf is not one of the cluster's.
func (a Addresses) SlotAt(shelf uint16, minor uint8) (Slot, bool) {
	if shelf == a.First {
		return SlotOn(0, minor), true
	}
	for i := range a.Shelves.Further {
		if a.Shelves.Further[i].Number == shelf {
			return SlotOn(i+1, minor), true
		}
	}
	return 0, false
}

// SlotOf returns the slot that a MAC serves on any path, whether the slot is in use or not. It
// returns false if the MAC is not one of the cluster's serving MACs.
func (a Addresses) SlotOf(mac aoe.MAC) (Slot, bool) {
	prefix := [4]byte(mac[:4]) // see aoe.ServingMAC
	for i := range a.Shelves.Further {
		if a.Shelves.Further[i].Prefix == prefix {
			return SlotOn(i+1, mac[5]), true
		}
	}
	return SlotOn(0, mac[5]), a.prefix(a.First) == prefix
}

// prefix returns the bytes that all serving MACs of a shelf have in common.
func (a Addresses) prefix(shelf uint16) [4]byte {
	mac := aoe.ServingMAC(a.Cluster, shelf, 0, 0, 0)
	return [4]byte(mac[:4])
}
