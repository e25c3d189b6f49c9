package link

import (
	"slices"

	"golang.org/x/net/bpf"
)

const (
	offsetSlot = 18 // minor
	slotAll    = 0xFF
)

// Slots is a set of slots. The zero value is empty.
type Slots [8]uint32

// Add puts a slot into the set.
func (s *Slots) Add(slot uint8) { s[slot/32] |= 1 << (slot % 32) }

// ReceiveSlots spares a port the requests that are sent to single addresses for other slots than these. Targets that share an interface all get what
// it accepts for any of them, and would pay for each other's frames. Requests for all slots, broadcasts and responses pass as before.
//
// No frame that passes both the former set and the new one is lost meanwhile. The set outlives Reopen. Only the port of Open on Linux can drop frames
// before they cost anything; on others this does nothing.
func ReceiveSlots(p Port, slots Slots) error {
	return ReceiveShelves(p, []ShelfSlots{{Shelf: shelfAll, Slots: slots}})
}

// ShelfSlots is a set of slots on one shelf.
type ShelfSlots struct {
	Shelf uint16
	Slots Slots
}

// ReceiveShelves is ReceiveSlots for a target with up to 64 shelves, each with its own set. The
// port's Filter then treats all of them as it does Filter.Shelf. It replaces the sets of an earlier
// call of either function. The ports of Open on Linux and of a Switch support it.
func ReceiveShelves(p Port, shelves []ShelfSlots) error {
	if p, ok := p.(interface{ receiveShelves(shelfSets) error }); ok {
		return p.receiveShelves(slices.Clone(shelves))
	}
	return nil
}

// shelfSets is the argument of ReceiveShelves.
type shelfSets []ShelfSlots

func (s shelfSets) has(shelf uint16) bool {
	return slices.ContainsFunc(s, func(x ShelfSlots) bool { return x.Shelf == shelf })
}

// anyShelf returns the slots that are in some set.
func (s shelfSets) anyShelf() (all Slots) {
	for _, x := range s {
		for i, word := range x.Slots {
			all[i] |= word
		}
	}
	return all
}

// guard returns the beginning of a program that drops what ReceiveShelves spares a port. It is
// compact, because the kernel charges a socket for its program.
func (s shelfSets) guard() []bpf.Instruction {
	// Find the word of the set that has the slot's bit. X is the word's index.
	var find []bpf.Instruction
	lookUp := func(slots Slots) (out []bpf.Instruction) {
		out = append(out, bpf.TXA{})
		for i, word := range slots {
			if word != 0 {
				out = append(out, bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(i), SkipFalse: 2},
					bpf.LoadConstant{Dst: bpf.RegX, Val: word}, bpf.Jump{})
			}
		}
		return append(out, bpf.RetConstant{Val: 0})
	}
	for _, x := range s {
		if x.Shelf != shelfAll {
			words := lookUp(x.Slots)
			find = append(find, bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(x.Shelf), SkipFalse: uint8(len(words))})
			find = append(find, words...)
		}
	}
	find = append(find, lookUp(s.anyShelf())...) // the wildcard, or a shelf that the Filter judges
	for i := range find {
		if _, found := find[i].(bpf.Jump); found {
			find[i] = bpf.Jump{Skip: uint32(len(find) - i - 1)}
		}
	}
	test := slices.Concat([]bpf.Instruction{
		bpf.ALUOpConstant{Op: bpf.ALUOpShiftRight, Val: 5},
		bpf.TAX{},
		bpf.LoadAbsolute{Off: offsetShelf, Size: 2},
	}, find, []bpf.Instruction{
		bpf.StoreScratch{Src: bpf.RegX, N: 0},
		bpf.LoadAbsolute{Off: offsetSlot, Size: 1},
		bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: 31},
		bpf.TAX{},
		bpf.LoadScratch{Dst: bpf.RegA, N: 0},
		bpf.ALUOpX{Op: bpf.ALUOpShiftRight},
		bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: 1, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
	})
	return append([]bpf.Instruction{
		bpf.LoadAbsolute{Off: 0, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: groupBit, SkipTrue: 4},
		bpf.LoadAbsolute{Off: offsetFlags, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: flagResponse, SkipTrue: 2},
		bpf.LoadAbsolute{Off: offsetSlot, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: slotAll, SkipFalse: 1},
		bpf.Jump{Skip: uint32(len(test))},
	}, test...)
}
