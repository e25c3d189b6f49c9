package link

import (
	"encoding/binary"
	"slices"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"clade/aoe"
)

// ownFrames is the beginning of a Linux program that drops the port's own frames, of which copies come back to the machine.
func ownFrames(ifindex int) []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtMark},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(ownMark(ifindex)), SkipTrue: 1},
		bpf.RetConstant{Val: 0},
	}
}

// Fields of the kernel's struct __sk_buff.
const (
	skbMark        = 8
	skbProtocol    = 16
	skbVLANPresent = 20
	skbIfindex     = 40
)

// The program's variables, as places on its stack.
const (
	varDst = -8 // the frame's destination, as a key
	varSrc = -16
	varNow = -24
)

// ingress is BPF_F_INGRESS: what is sent on comes in.
const ingress = 1

func onStack(r asm.Register, at int32) asm.Instructions {
	return asm.Instructions{asm.Mov.Reg(r, asm.R10), asm.Add.Imm(r, at)}
}

// loadAddress loads an address from a place in the frame into a variable.
func loadAddress(to, from int32) asm.Instructions {
	return join(asm.Instructions{asm.Mov.Imm(asm.R0, 0), asm.StoreMem(asm.R10, int16(to), asm.R0, asm.DWord)},
		asm.Instructions{asm.Mov.Reg(asm.R1, asm.R6), asm.Mov.Imm(asm.R2, from)}, onStack(asm.R3, to),
		asm.Instructions{asm.Mov.Imm(asm.R4, int32(len(aoe.MAC{}))), asm.FnSkbLoadBytes.Call(), asm.JNE.Imm(asm.R0, 0, "pass")})
}

func lookUpKey(in *ebpf.Map, at int32) asm.Instructions {
	return join(asm.Instructions{asm.LoadMapPtr(asm.R1, in.FD())}, onStack(asm.R2, at), asm.Instructions{asm.FnMapLookupElem.Call()})
}

func readClock() asm.Instructions {
	return asm.Instructions{asm.FnKtimeGetBootNs.Call(), asm.StoreMem(asm.R10, varNow, asm.R0, asm.DWord)}
}

// remember notes that the sender is on this machine, and goes on at a label.
func (m *ownMaps) remember(then string) asm.Instructions {
	return join(loadAddress(varSrc, int32(len(aoe.MAC{}))), lookUpKey(m.senders, varSrc), asm.Instructions{
		asm.JEq.Imm(asm.R0, 0, "new before "+then),
		asm.LoadMem(asm.R1, asm.R10, varNow, asm.DWord),
		asm.StoreMem(asm.R0, 0, asm.R1, asm.DWord),
		asm.Ja.Label(then),
		asm.LoadMapPtr(asm.R1, m.senders.FD()).WithSymbol("new before " + then),
	}, onStack(asm.R2, varSrc), onStack(asm.R3, varNow), asm.Instructions{asm.Mov.Imm(asm.R4, 0), asm.FnMapUpdateElem.Call()})
}

// heal begins at a label and makes a frame fit to be turned round. The aoe driver's frames have their network header in the place of the
// Ethernet header, and the kernel silently drops such ones then. To put two VLAN tags in and take them out again sets it right; a single
// tag would only be noted beside the frame.
func heal(label string) (out asm.Instructions) {
	for range 2 {
		out = append(out, asm.Mov.Reg(asm.R1, asm.R6), asm.Mov.Imm(asm.R2, int32(htons(unix.ETH_P_8021Q))), asm.Mov.Imm(asm.R3, 1),
			asm.FnSkbVlanPush.Call())
	}
	for range 2 {
		out = append(out, asm.Mov.Reg(asm.R1, asm.R6), asm.FnSkbVlanPop.Call())
	}
	out[0] = out[0].WithSymbol(label)
	return out
}

// turnRound is the program for an interface whose own address is given. An AoE frame costs one look into a map.
func (m *ownMaps) turnRound(ifindex int, own aoe.MAC) asm.Instructions {
	mark := int32(ownMark(ifindex))
	return join(
		asm.Instructions{
			asm.Mov.Reg(asm.R6, asm.R1),
			asm.LoadMem(asm.R0, asm.R6, skbProtocol, asm.Word),
			asm.JNE.Imm(asm.R0, int32(htons(EtherTypeAoE)), "pass"),
			asm.LoadMem(asm.R0, asm.R6, skbVLANPresent, asm.Word),
			asm.JNE.Imm(asm.R0, 0, "pass"),
			asm.LoadMem(asm.R7, asm.R6, skbMark, asm.Word),
		},
		loadAddress(varDst, 0),
		asm.Instructions{asm.LoadMem(asm.R0, asm.R10, varDst, asm.Byte), asm.And.Imm(asm.R0, groupBit), asm.JNE.Imm(asm.R0, 0, "everybody")},
		asm.Instructions{asm.JEq.Imm(asm.R7, mark, "answer")},
		lookUpKey(m.joined, varDst),
		asm.Instructions{asm.JEq.Imm(asm.R0, 0, "pass")},
		readClock(),
		asm.Instructions{
			asm.LoadMapValue(asm.R1, m.until.FD(), 0),
			asm.LoadMem(asm.R1, asm.R1, 0, asm.DWord),
			asm.LoadMem(asm.R0, asm.R10, varNow, asm.DWord),
			asm.JGE.Reg(asm.R0, asm.R1, "pass"),
		},
		m.remember("turn"),
		heal("turn"),
		asm.Instructions{asm.LoadMem(asm.R1, asm.R6, skbIfindex, asm.Word), asm.Mov.Imm(asm.R2, ingress), asm.FnRedirect.Call(), asm.Return()},

		asm.Instructions{
			asm.LoadMem(asm.R0, asm.R10, varDst, asm.Word).WithSymbol("answer"),
			asm.JNE.Imm32(asm.R0, int32(binary.NativeEndian.Uint32(own[:4])), "not to this interface"),
			asm.LoadMem(asm.R0, asm.R10, varDst+4, asm.Half),
			asm.JEq.Imm(asm.R0, int32(binary.NativeEndian.Uint16(own[4:])), "turn"),
			asm.Mov.Imm(asm.R0, 0).WithSymbol("not to this interface"),
		},
		lookUpKey(m.senders, varDst),
		asm.Instructions{
			asm.JEq.Imm(asm.R0, 0, "pass"),
			asm.LoadMem(asm.R8, asm.R0, 0, asm.DWord),
			asm.FnKtimeGetBootNs.Call(),
			asm.Sub.Reg(asm.R0, asm.R8),
			asm.JLT.Imm(asm.R0, senderNs, "turn"),
			asm.Ja.Label("pass"),
		},

		asm.Instructions{asm.JEq.Imm(asm.R7, mark, "copy").WithSymbol("everybody")},
		readClock(),
		m.remember("copy"),
		heal("copy"),
		asm.Instructions{
			asm.Mov.Reg(asm.R1, asm.R6),
			asm.LoadMem(asm.R2, asm.R6, skbIfindex, asm.Word),
			asm.Mov.Imm(asm.R3, ingress),
			asm.FnCloneRedirect.Call(),
			asm.Mov.Imm(asm.R0, -1).WithSymbol("pass"), // to the next program, and to the wire
			asm.Return(),
		})
}

func join(parts ...asm.Instructions) asm.Instructions { return slices.Concat(parts...) }
