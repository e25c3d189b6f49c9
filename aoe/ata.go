package aoe

// ATA commands that a target knows or that an initiator sends.
const (
	ATARead        = 0x20
	ATAReadExt     = 0x24
	ATAWrite       = 0x30
	ATAWriteExt    = 0x34
	ATAVerify      = 0x40
	ATAVerifyExt   = 0x42
	ATASmart       = 0xB0
	ATACheckPower  = 0xE5
	ATAFlush       = 0xE7
	ATAFlushExt    = 0xEA
	ATAIdentify    = 0xEC
	ATASetFeatures = 0xEF
	AFlagWrite     = 0x01
	AFlagAsync     = 0x02
	AFlagExtended  = 0x40
	FeatureCache   = 0x02 // SET FEATURES: write cache on
	FeatureNoCache = 0x82 // and off
	StatusReady    = 0x40 // DRDY
	StatusError    = 0x41 // DRDY | ERR
	ErrRegAbort    = 0x04
	ErrRegNotFound = 0x10 // IDNF
	ErrRegUNC      = 0x40 // uncorrectable data
)

// ATA is the argument of an ATA request or response.
type ATA struct {
	AFlags  uint8
	Feature uint8 // request: feature; response: error register
	Sectors uint8
	Command uint8 // request: command; response: status
	LBA     uint64
	Data    []byte // view of what follows the 36 bytes, with padding
}

// FeatureForDriver in an IDENTIFY by which a program closes a volume says that the kernel's driver of its host has closed it, too. ATA gives the
// register no meaning there.
const FeatureForDriver = 0xC1

// ParseATA reads the ATA argument of a frame of at least 36 bytes; ok is false for a shorter one. It returns all six LBA bytes, although some
// commands use only the lower four.
func ParseATA(frame []byte) (a ATA, ok bool) {
	if len(frame) < ATAHeaderBytes {
		return a, false
	}
	return ATA{AFlags: frame[24], Feature: frame[25], Sectors: frame[26], Command: frame[27], LBA: lba48(frame), Data: frame[36:]}, true
}

// lba48 reads the LBA: little-endian in a protocol that is big-endian otherwise.
func lba48(f []byte) uint64 {
	return uint64(f[28]) | uint64(f[29])<<8 | uint64(f[30])<<16 | uint64(f[31])<<24 | uint64(f[32])<<32 | uint64(f[33])<<40
}

// address returns the LBA as the command defines it: 28 bits for the old commands, whose lba3 has 0xE or 0xA in the top nibble, 48 bits for
// the extended ones.
func (a *ATA) address() uint64 {
	switch a.Command {
	case ATARead, ATAWrite, ATAVerify:
		return a.LBA & 0x0FFFFFFF
	}
	return a.LBA & 0xFFFFFFFFFFFF
}

// WrittenBy returns the sectors that a request writes, judged by its header. sectors is 0 if it is no write.
func WrittenBy(h *ATAHeader) (lba uint64, sectors int) {
	a, _ := ParseATA(h[:])
	if a.Command != ATAWrite && a.Command != ATAWriteExt && a.Command != ATAZeroExt {
		return 0, 0
	}
	return a.address(), int(a.Sectors)
}

// AppendATARequest appends a request's 36 bytes; the data of a write follows. The frame is not padded.
func AppendATARequest(dst []byte, h Header, a ATA) []byte {
	dst = AppendRequestHeader(dst, h, CommandATA)
	return append(dst, a.AFlags, a.Feature, a.Sectors, a.Command,
		byte(a.LBA), byte(a.LBA>>8), byte(a.LBA>>16), byte(a.LBA>>24), byte(a.LBA>>32), byte(a.LBA>>40), 0, 0)
}

// ATAHeader is the part of an ATA request that is needed to answer it.
type ATAHeader = [ATAHeaderBytes]byte

// AppendATAReply appends the answer to an ATA request: status, error register and, on success, the registers as sent with
// the count of sectors not done, which is none. With dataFollows the frame ends after 36 bytes, for the data to be gathered
// behind it; otherwise it is padded to 60.
func AppendATAReply(dst []byte, req *ATAHeader, self MAC, id *Identity, status, errReg uint8, dataFollows bool) []byte {
	from := len(dst)
	dst = appendReplyHeader(dst, req[:], self, id, ErrorNone)
	count := byte(0)
	if status&1 != 0 {
		count = req[26]
	}
	dst = append(dst, req[24], errReg, count, status)
	dst = append(dst, req[28:36]...)
	if dataFollows {
		return dst
	}
	return pad(dst, from)
}

// appendError appends the AoE error answer to any request: the body as it came, up to the fixed part of its command.
func appendError(dst []byte, r *Request, self MAC, id *Identity, aoeError uint8) []byte {
	from := len(dst)
	dst = appendReplyHeader(dst, r.Frame, self, id, aoeError)
	dst = append(dst, r.Frame[HeaderBytes:min(len(r.Frame), FrameBytesMin)]...)
	return pad(dst, from)
}
