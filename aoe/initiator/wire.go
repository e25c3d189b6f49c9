package initiator

import (
	"encoding/binary"

	"clade/aoe"
)

const (
	// configBytes is the length of a Query Config frame without a string.
	configBytes = 32

	// ataStatusBad is what the Linux driver takes for a failure: BSY, DF, DRQ, ERR.
	ataStatusBad = 0xA9

	userTag = 0x80000000
	ipxeTag = 0x18AE0000

	// maxControlBytes bounds the body of a control command: a config string of
	// 1024 bytes or a list of 255 MACs.
	maxControlBytes = 4 + 8*255
)

// header names the volume and the path of a request.
func (d *Device) header(dst aoe.MAC, tag uint32) aoe.Header {
	h := aoe.Header{Dst: dst, Src: d.cfg.MAC, Shelf: d.cfg.Shelf, Slot: d.cfg.Slot}
	binary.BigEndian.PutUint32(h.Tag[:], tag)
	return h
}

// ataOf returns the ATA section of a data command.
func ataOf(kind OpKind, lba uint64, sectors int) aoe.ATA {
	a := aoe.ATA{AFlags: aoe.AFlagExtended, Sectors: uint8(sectors), LBA: lba}
	switch kind {
	case OpRead:
		a.Command = aoe.ATAReadExt
	case OpWrite:
		a.AFlags, a.Command = aoe.AFlagExtended|aoe.AFlagWrite, aoe.ATAWriteExt
	case OpZero:
		a.Command = aoe.ATAZeroExt
	case OpFind, OpFindBlank:
		a.Command = aoe.ATAFindData
	case OpFlush:
		a.Sectors, a.Command = 0, aoe.ATAFlushExt
	case OpIdentify: // as the Linux driver: count 1, device bits 0xA0 in lba3
		a = aoe.ATA{Sectors: 1, Command: aoe.ATAIdentify, LBA: 0xA0 << 24}
	}
	return a
}

// appendDiscover appends a Query Config read of 32 bytes, which is also what
// the Linux driver broadcasts.
func appendDiscover(b []byte, h aoe.Header) []byte {
	return append(aoe.AppendRequestHeader(b, h, aoe.CommandConfig), 0, 0, 0, 0, 0, aoe.Version<<4, 0, 0)
}

// reply is a received response, as views into the frame.
type reply struct {
	aoe.Response
	tag  uint32
	body []byte // behind the header
}

// parseReply reads the header of a response for self. The version is not
// checked, as no initiator but iPXE does (vblade's beacons carry version 0).
func parseReply(frame []byte, self aoe.MAC, r *reply) bool {
	if aoe.ParseResponse(frame, &r.Response) != nil || r.Dst != self && r.Dst != aoe.Broadcast {
		return false
	}
	r.tag, r.body = binary.BigEndian.Uint32(r.Tag[:]), frame[aoe.HeaderBytes:]
	return true
}
