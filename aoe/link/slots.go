package link

import "golang.org/x/net/bpf"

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
	if p, ok := p.(interface{ receiveSlots(Slots) error }); ok {
		return p.receiveSlots(slots)
	}
	return nil
}

// guard returns the beginning of a program that drops what ReceiveSlots spares a port.
func (s *Slots) guard() []bpf.Instruction {
	const pass = 0xFF // stands for the distance to the end
	prog := []bpf.Instruction{
		bpf.LoadAbsolute{Off: 0, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: groupBit, SkipTrue: pass},
		bpf.LoadAbsolute{Off: offsetFlags, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: flagResponse, SkipTrue: pass},
		bpf.LoadAbsolute{Off: offsetSlot, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: slotAll, SkipTrue: pass},
		bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: 31},
		bpf.TAX{},
		bpf.LoadConstant{Dst: bpf.RegA, Val: 1},
		bpf.ALUOpX{Op: bpf.ALUOpShiftLeft},
		bpf.TAX{}, // the slot's bit in its word
		bpf.LoadAbsolute{Off: offsetSlot, Size: 1},
		bpf.ALUOpConstant{Op: bpf.ALUOpShiftRight, Val: 5},
	}
	for i, word := range s {
		if word != 0 {
			prog = append(prog,
				bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(i), SkipFalse: 3},
				bpf.TXA{},
				bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: word, SkipTrue: pass},
				bpf.RetConstant{Val: 0})
		}
	}
	prog = append(prog, bpf.RetConstant{Val: 0})
	for i := range prog {
		if j, ok := prog[i].(bpf.JumpIf); ok && j.SkipTrue == pass {
			j.SkipTrue = uint8(len(prog) - i - 1)
			prog[i] = j
		}
	}
	return prog
}
