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
		vm, err := bpf.NewVM(append(slots.guard(), bpf.RetConstant{Val: snapBytes}))
		if err != nil {
			t.Fatal(err)
		}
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
