package link

import (
	"encoding/binary"

	"golang.org/x/net/bpf"
)

const (
	offsetType   = 12 // EtherType
	offsetFlags  = 14 // version and flags; 0x08 = response (AoEr11 section 2.1)
	offsetShelf  = 16 // major
	offsetTag    = 20
	aoeBytesMin  = 24 // AoE header's end; some scanners send no more
	flagResponse = 0x08
	shelfAll     = 0xFFFF
	groupBit     = 0x01 // of the first octet: broadcast and multicast addresses

	snapBytes = 1 << 18 // "the whole frame", as a filter's verdict
)

// Filter selects the AoE frames that a target of one shelf wants: requests (R
// flag clear) to the shelf or to all shelves. It runs in the kernel, so a
// node that gets flooded frames or shares its wire pays nothing for the others.
type Filter struct {
	Shelf uint16
	// Announcements also lets responses through that were sent to a group
	// address, as servers do when they announce themselves: so an owner sees
	// another node use its serving MAC.
	Announcements bool
	// Answers also accepts responses with this tag, whatever their destination: those to the target's own discoveries. 0: none.
	Answers uint32
}

// Accepts reports whether the filter lets frame through. It decides exactly as
// the program from Instructions does.
func (f *Filter) Accepts(frame []byte) bool { return f.accepts(frame, nil) }

func (f *Filter) accepts(frame []byte, further shelfSets) bool {
	if len(frame) < aoeBytesMin || binary.BigEndian.Uint16(frame[offsetType:]) != EtherTypeAoE {
		return false
	}
	answer := f.Answers != 0 && binary.BigEndian.Uint32(frame[offsetTag:]) == f.Answers
	if frame[offsetFlags]&flagResponse != 0 && !answer && (!f.Announcements || frame[0]&groupBit == 0) {
		return false
	}
	shelf := binary.BigEndian.Uint16(frame[offsetShelf:])
	return shelf == f.Shelf || shelf == shelfAll || further.has(shelf)
}

// Instructions returns the filter as a BPF program. A load behind the frame's
// end ends the program with verdict 0, so short frames need no test of their
// own.
func (f *Filter) Instructions() []bpf.Instruction { return f.instructions(nil) }

func (f *Filter) instructions(further shelfSets) []bpf.Instruction {
	prog := []bpf.Instruction{
		bpf.LoadAbsolute{Off: aoeBytesMin - 1, Size: 1}, // all of the header is there
		bpf.LoadAbsolute{Off: offsetType, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: EtherTypeAoE, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
		bpf.LoadAbsolute{Off: offsetFlags, Size: 1},
	}
	var let []bpf.Instruction // responses that may pass jump behind it
	if f.Answers != 0 {
		let = append(let, bpf.LoadAbsolute{Off: offsetTag, Size: 4}, bpf.JumpIf{Cond: bpf.JumpEqual, Val: f.Answers})
	}
	if f.Announcements {
		let = append(let, bpf.LoadAbsolute{Off: 0, Size: 1}, bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: groupBit})
	}
	let = append(let, bpf.RetConstant{Val: 0})
	for i := range let {
		if j, ok := let[i].(bpf.JumpIf); ok {
			j.SkipTrue = uint8(len(let) - i - 1)
			let[i] = j
		}
	}
	prog = append(append(prog, bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: flagResponse, SkipFalse: uint8(len(let))}), let...)
	prog = append(prog, bpf.LoadAbsolute{Off: offsetShelf, Size: 2})
	for i, x := range further {
		prog = append(prog, bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(x.Shelf),
			SkipTrue: uint8(len(further) - i + 2)})
	}
	return append(prog,
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(f.Shelf), SkipTrue: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: shelfAll, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
		bpf.RetConstant{Val: snapBytes},
	)
}

// packetOtherHost is PACKET_OTHERHOST of packet(7): "for some other machine".
const packetOtherHost = 3

// ownDevice is the beginning of a Linux program that drops what the kernel took
// for a device on top of this one, such as a VLAN: it goes to the sockets of both.
func ownDevice(ifindex int) []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtInterfaceIndex},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(ifindex), SkipTrue: 1},
		bpf.RetConstant{Val: 0},
	}
}

// ownVLAN is the beginning of a Linux program that drops broadcasts of foreign VLANs. A frame whose VLAN has no device of its own goes to the sockets
// of the parent device without its tag; the kernel only marks it as addressed to another host. A frame to a group address never has that mark
// otherwise, so it identifies such broadcasts, and discovery does not leak from one network into another. For frames to a serving MAC the mark says
// nothing, as the kernel knows only one address of a device. They are kept away because hosts in other VLANs cannot discover that MAC.
func ownVLAN() []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadAbsolute{Off: 0, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: groupBit, SkipFalse: 3},
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: packetOtherHost, SkipFalse: 1},
		bpf.RetConstant{Val: 0},
	}
}

// assemble returns the machine form of the program for one socket: guard (may
// be empty) and then the filter, or everything if there is none.
func assemble(guard []bpf.Instruction, f *Filter, further ...ShelfSlots) ([]bpf.RawInstruction, error) {
	prog := guard
	if f != nil {
		prog = append(prog, f.instructions(further)...)
	} else {
		prog = append(prog, bpf.RetConstant{Val: snapBytes})
	}
	return bpf.Assemble(prog)
}
