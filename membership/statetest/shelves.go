package statetest

import "clade/membership"

// AddShelf gives a cluster at feature level 11 a further shelf that takes volumes.
func (c *Cluster) AddShelf(number uint16) {
	c.Must(1, &membership.ShelfSeek{Number: number})
	c.Must(1, &membership.ShelfClaim{Search: c.State.Applied})
	c.Must(1, &membership.ShelfReady{Number: number})
}

// NthSlot returns the slot of the n-th volume, from 0, in a cluster that fills shelf after shelf.
func NthSlot(n int) membership.Slot {
	return membership.SlotOn(n/membership.SlotsPerShelf, uint8(n%membership.SlotsPerShelf))
}
