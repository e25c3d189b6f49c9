package link

import "golang.org/x/net/bpf"

// Volume is the address of one AoE volume.
type Volume struct {
	Shelf uint16
	Slot  uint8
}

// guard returns the beginning of a program that drops the frames of all other volumes.
func (v *Volume) guard() []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadAbsolute{Off: offsetShelf, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(v.Shelf), SkipFalse: 2},
		bpf.LoadAbsolute{Off: offsetSlot, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(v.Slot), SkipTrue: 1},
		bpf.RetConstant{Val: 0},
	}
}
