package link

import (
	"math/rand/v2"
	"testing"

	"golang.org/x/net/bpf"
)

func TestSlotsGuard(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{0, 1, 2, 20, 2000} {
		var slots Slots
		in := map[uint8]bool{slotAll: true}
		for range n {
			slot := uint8(r.IntN(slotAll))
			in[slot] = true
			slots.Add(slot)
		}
		vm := newVM(t, append(shelfSets{{shelfAll, slots}}.guard(), bpf.RetConstant{Val: snapBytes}))
		for slot := range 256 {
			for _, c := range []struct {
				what  string
				frame []byte
				want  bool
			}{{"request", aoeHeader(2, 0, 7), in[uint8(slot)]}, {"broadcast", aoeHeader(0xff, 0, 7), true}, {"response", aoeHeader(2, 8, 7), true}} {
				c.frame[offsetSlot] = byte(slot)
				if got, err := vm.Run(c.frame); err != nil || (got != 0) != c.want {
					t.Fatalf("%x: a %s for slot %d: %d, %v", slots, c.what, slot, got, err)
				}
			}
		}
	}
}

// TestShelvesFilter: each shelf has its own slots, and the wildcard shelf reaches those of all.
func TestShelvesFilter(t *testing.T) {
	r, filter := rand.New(rand.NewPCG(3, 4)), &Filter{Shelf: 7}
	sets, in := make(shelfSets, 64), map[[2]int]bool{}
	for i := range sets {
		sets[i].Shelf = uint16(7 + 1000*i)
		for range i {
			slot := r.IntN(slotAll - 1)
			sets[i].Slots.Add(uint8(slot))
			in[[2]int{int(sets[i].Shelf), slot}], in[[2]int{shelfAll, slot}] = true, true
		}
	}
	vm := newVM(t, append(sets.guard(), filter.instructions(sets)...))
	for _, x := range append(sets, ShelfSlots{Shelf: shelfAll}, ShelfSlots{Shelf: 8}) {
		for slot := range 256 {
			frame := aoeHeader(2, 0, x.Shelf)
			frame[offsetSlot] = byte(slot)
			want := in[[2]int{int(x.Shelf), slot}] || (slot == slotAll && x.Shelf != 8)
			if got, err := vm.Run(frame); err != nil || (got != 0) != want {
				t.Fatalf("a request for e%d.%d: %d, %v", x.Shelf, slot, got, err)
			}
			if filter.accepts(frame, sets) != (x.Shelf != 8) {
				t.Fatalf("accepts is wrong about shelf %d", x.Shelf)
			}
		}
	}
}
