package lab

import (
	native "encoding/binary"

	"github.com/vishvananda/netlink"

	"clade/aoe"
)

// Ports that lose some frames always, and others never: discovery works there, and reads or writes hang.

const (
	opMovReg = 0xbf // dst = src
	opLoad   = 0x61 // dst = 32 bits of what src points to
	opLoadW  = 0x20 // r0 = 32 bits of the frame; r6 is what the program was given
	opLoadH  = 0x28 // r0 = 16 bits of it
	opJne32  = 0x56 // if the low half of dst != imm goto +off
)

// withRegisters is instruction with other registers than 0.
func withRegisters(op, dst, src byte, off int16, imm int32) []byte {
	b := instruction(op, off, imm)
	b[1] = dst | src<<4
	return b
}

func programOf(instructions ...[]byte) func() (int, error) {
	var code []byte
	for _, i := range instructions {
		code = append(code, i...)
	}
	return func() (int, error) { return loadProgram(code) }
}

// narrowCable lets a switch's port lose frames of full size, both ways, and carry those of discovery.
func (l *Lab) narrowCable(s *space, link netlink.Link) error {
	most := int32(1514)
	if l.Spec.MTU <= 1500 {
		most = 600
	}
	large := programOf(
		withRegisters(opLoad, 0, 1, 0, 0), // the frame's length
		instruction(opJge32, 2, most+1),
		instruction(opMov, 0, actUnspec),
		instruction(opExit, 0, 0),
		instruction(opMov, 0, actShot),
		instruction(opExit, 0, 0))
	return dropBy(s, link, large, large)
}

// SmallFramesOnly lets one of a node's SAN ports lose large frames until FaultHeal.
func (l *Lab) SmallFramesOnly(node string, path int) error {
	return l.oneSANPath(node, path, l.narrowCable)
}

// LoseMAC lets the switch lose what it should send to an address at one of a node's SAN ports, until FaultHeal.
func (l *Lab) LoseMAC(node string, path int, mac aoe.MAC) error {
	high := native.BigEndian.Uint32(mac[:])
	low := native.BigEndian.Uint16(mac[4:])
	to := programOf(
		withRegisters(opMovReg, 6, 1, 0, 0),
		instruction(opLoadW, 0, 0),
		instruction(opJne32, 4, int32(high)),
		instruction(opLoadH, 0, 4),
		instruction(opJne32, 2, int32(low)),
		instruction(opMov, 0, actShot),
		instruction(opExit, 0, 0),
		instruction(opMov, 0, actUnspec),
		instruction(opExit, 0, 0))
	return l.oneSANPath(node, path, func(s *space, link netlink.Link) error { return dropBy(s, link, nil, to) })
}
