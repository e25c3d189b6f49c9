package membership

import (
	"fmt"

	"clade/aoe"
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

// Addresses translates between the slots of a cluster and what hosts see on the SAN.
type Addresses struct {
	Cluster UUID // State.Cluster
	First   uint16
}

// Addresses returns the translation for the cluster's present shelves.
func (s *State) Addresses() Addresses { return Addresses{Cluster: s.Cluster, First: s.Shelf} }

// Address returns the AoE address of a slot, as in "e7.1".
func (s *State) Address(slot Slot) string { return s.Addresses().Text(slot) }

// Shelf returns the number of a slot's shelf.
func (a Addresses) Shelf(Slot) uint16 { return a.First }

// Text returns the AoE address of a slot, as in "e7.1".
func (a Addresses) Text(slot Slot) string { return fmt.Sprintf("e%d.%d", a.Shelf(slot), slot.Minor()) }

// MAC returns one of the MACs that serve a slot on a SAN path.
func (a Addresses) MAC(slot Slot, path, which int) aoe.MAC {
	return aoe.ServingMAC(a.Cluster, a.Shelf(slot), slot.Minor(), uint8(path), uint8(which))
}

// SlotAt returns the slot of an AoE address, or false if the shelf is not one of the cluster's.
func (a Addresses) SlotAt(shelf uint16, minor uint8) (Slot, bool) {
	return SlotOn(0, minor), shelf == a.First
}

// SlotOf returns the slot that a MAC serves on any path, whether the slot is in use or not. It
// returns false if the MAC is not one of the cluster's serving MACs.
func (a Addresses) SlotOf(mac aoe.MAC) (Slot, bool) {
	slot := SlotOn(0, mac[5])
	return slot, a.MAC(slot, int(mac[4]&15), int(mac[4]>>4)) == mac
}
