package sim

import (
	"fmt"
	"slices"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/membership"
)

// With -shelves, a shelf holds at most three of the run's volumes, and the first three volumes have
// the same minor on different shelves. The last shelf is claimed while faults are injected.

const (
	shelfSearchNs = second
	foreignShelf  = 9 // another target has it
	lateShelf     = 3 // index of the shelf that is claimed during the run
)

// simShelves are the numbers of the shelves, by index.
var simShelves = []uint16{simShelf, 31207, 8, 65534}

// spreadOverShelves gives the volumes their slots on several shelves.
func (s *shape) spreadOverShelves() {
	for i := range s.volumes {
		shelf := []int{0, 1, 2, 2, 2, lateShelf}[i]
		s.volumes[i].slot, s.volumes[i].shelved = membership.SlotOn(shelf, uint8(i-shelf)), true
	}
}

// position returns the index of a slot in shape.volumes, with one shelf or with several.
func position(slot membership.Slot) int { return slot.ShelfIndex() + int(slot.Minor()) }

// shelfOf returns the number of a slot's shelf.
func shelfOf(slot membership.Slot) uint16 { return simShelves[slot.ShelfIndex()] }

// frameSlot returns the slot that a request or a response names.
func frameSlot(b []byte) membership.Slot {
	shelf := uint16(b[offSlot-2])<<8 | uint16(b[offSlot-1])
	return membership.SlotOn(max(slices.Index(simShelves, shelf), 0), b[offSlot])
}

// newestShelf returns the index of the last shelf that takes volumes.
func newestShelf(s *membership.State) (index int) {
	for s.Shelves.Open(index + 1) {
		index++
	}
	return index
}

// foundShelves claims the shelves of the first volumes, after an attempt on another target's.
func (w *world) foundShelves() {
	if !w.shape.volumes[0].shelved {
		return
	}
	if w.shape.paths > 0 {
		w.operate("shelf_seek", &membership.ShelfSeek{Number: foreignShelf})
		stop := w.foreignTarget()
		w.await("the foreign shelf is rejected", 20*second,
			func() bool { return len(w.newestState().Shelves.Rejected) > 0 })
		stop()
	}
	for index := 1; index < lateShelf; index++ {
		w.operate("shelf_seek", &membership.ShelfSeek{Number: simShelves[index]})
		w.await("the shelf is ready", 20*second, func() bool {
			return w.hosts[0].proc.node.State().Shelves.Open(index)
		})
	}
}

// foreignTarget announces a target on one SAN path, until the result is called.
func (w *world) foreignTarget() (stop func()) {
	port := pick(newRandom(w.shape.seed, "foreign target"), w.switches...).plug("foreign target",
		func(aoe.MAC) bool { return false }, func([]byte) {})
	id, stopped := aoe.Identity{Shelf: foreignShelf, Slot: 200, BufCount: 16, SectorCount: 2}, false
	var announce func()
	announce = func() {
		if !stopped {
			port.send(aoe.AppendBeacon(nil, aoe.MAC{0x52, 0x54, 0, 0, 0, 1}, broadcastMAC, &id, &aoe.Control{}))
			w.sched.after(50*ms, announce)
		}
	}
	announce()
	return func() { stopped = true }
}

// planShelves has the operator add the last shelf, and checks that shelves keep their order.
func (w *world) planShelves() {
	if !w.shape.volumes[0].shelved {
		return
	}
	w.sched.after(newRandom(w.shape.seed, "late shelf").Int64N(second), func() {
		w.operator.want(&task{
			what: fmt.Sprintf("shelf %d is added", simShelves[lateShelf]),
			done: func(s *membership.State) bool {
				if !s.Initialised() { // the only running node has yet to replay its log
					return false
				}
				have := s.Addresses().Numbers()
				if len(have) < lateShelf || !slices.Equal(have, simShelves[:len(have)]) {
					w.fail("the cluster has the shelves %v", have)
				}
				return s.Shelves.Open(lateShelf)
			},
			next: func(*membership.State) wire.AdminRequest {
				return proposal("shelf_seek", &membership.ShelfSeek{Number: simShelves[lateShelf]})
			},
			then: func() { w.count.hit("shelf added") },
		})
	})
}
