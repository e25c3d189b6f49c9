package front

import (
	"clade/aoe"
	"clade/membership"
)

// slotTable holds a value for each slot. It is as long as the highest slot that was written.
type slotTable[T any] []T

// get returns a slot's value, which is zero if it was never written.
func (t slotTable[T]) get(slot membership.Slot) (value T) {
	if int(slot) < len(t) {
		return t[slot]
	}
	return value
}

// at returns a slot's value for writing. The pointer is valid until the next call.
func (t *slotTable[T]) at(slot membership.Slot) *T {
	if missing := int(slot) + 1 - len(*t); missing > 0 {
		*t = append(*t, make([]T, missing)...)
	}
	return &(*t)[slot]
}

// addressed returns the value of the slot that a request names. The wildcard shelf counts as the
// first one.
func (t slotTable[T]) addressed(at *membership.Addresses, r *aoe.Request) (value T) {
	slot, ours := at.SlotAt(r.Shelf, r.Slot)
	switch {
	case ours:
		return t.get(slot)
	case r.Shelf == aoe.ShelfWildcard:
		return t.get(membership.SlotOn(0, r.Slot))
	}
	return value
}
