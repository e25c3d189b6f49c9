package machine

import (
	"math/rand/v2"
	"slices"
)

// RandomShelf returns a shelf that is not taken. It is random because a cluster that is switched
// off cannot be heard, and high because people choose low numbers.
func RandomShelf(taken []uint16) uint {
	const lowest, count = 5000, 60_000 // Linux refuses 4095, and further shelves follow this one
	shelf := uint16(lowest + rand.N(count))
	for slices.Contains(taken, shelf) && shelf > lowest {
		shelf--
	}
	return uint(shelf)
}
