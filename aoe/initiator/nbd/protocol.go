package nbd

import "encoding/binary"

// Numbers of the protocol: https://github.com/NetworkBlockDevice/nbd/blob/master/doc/proto.md
const (
	magicServer     = 0x4e42444d41474943 // "NBDMAGIC"
	magicOption     = 0x49484156454F5054 // "IHAVEOPT"
	magicAnswer     = 0x0003e889045565a9 // of an option
	magicRequest    = 0x25609513
	magicSimple     = 0x67446698
	magicStructured = 0x668e33ef

	flagFixedNewstyle = 1 << 0
	flagNoZeroes      = 1 << 1

	optExportName = 1
	optAbort      = 2
	optList       = 3
	optInfo       = 6
	optGo         = 7
	optStructured = 8
	optListMeta   = 9
	optSetMeta    = 10

	repAck       = 1
	repServer    = 2
	repInfo      = 3
	repMeta      = 4
	repError     = 1 << 31
	repUnsup     = repError + 1
	repInvalid   = repError + 3
	repUnknown   = repError + 6
	repTooBig    = repError + 9
	infoExport   = 0
	infoName     = 1
	infoDescribe = 2
	infoBlock    = 3

	canFlags       = 1 << 0
	canReadOnly    = 1 << 1
	canFlush       = 1 << 2
	canFUA         = 1 << 3
	canTrim        = 1 << 5
	canWriteZeroes = 1 << 6
	canDF          = 1 << 7
	canMultiConn   = 1 << 8
	canFastZero    = 1 << 11

	cmdRead        = 0
	cmdWrite       = 1
	cmdDisconnect  = 2
	cmdFlush       = 3
	cmdTrim        = 4
	cmdWriteZeroes = 6
	cmdBlockStatus = 7

	cmdFlagFUA    = 1 << 0
	cmdFlagNoHole = 1 << 1
	cmdFlagDF     = 1 << 2
	cmdFlagOne    = 1 << 3
	cmdFlagFast   = 1 << 4

	chunkDone   = 1 << 0 // flag: the last chunk of an answer
	chunkData   = 1
	chunkStatus = 5
	chunkError  = 1<<15 + 1
)

// errno is an error as the protocol numbers them.
type errno uint32

const (
	errPerm         errno = 1
	errIO           errno = 5
	errInvalid      errno = 22
	errNoSpace      errno = 28
	errOverflow     errno = 75
	errNotSupported errno = 95
)

// Sizes that the server announces and keeps to.
const (
	blockMin       = 512
	blockPreferred = 4096
	requestMax     = 32 << 20 // what every client may expect a server to take
	optionMax      = 64 << 10 // of the data of an option
	requestBytes   = 28
)

// request is a client's request in the transmission phase.
type request struct {
	flags  uint16
	kind   uint16
	cookie uint64
	offset uint64
	length uint32
}

// parseRequest reads a request; ok is false if it is none, and then nothing behind it can be understood.
func parseRequest(b *[requestBytes]byte) (r request, ok bool) {
	be := binary.BigEndian
	return request{be.Uint16(b[4:]), be.Uint16(b[6:]), be.Uint64(b[8:]), be.Uint64(b[16:]), be.Uint32(b[24:])}, be.Uint32(b[:]) == magicRequest
}

// payload is how many bytes follow the request.
func (r *request) payload() int64 {
	if r.kind == cmdWrite {
		return int64(r.length)
	}
	return 0
}

// check says why a request to an export cannot be done; 0 and "": it can.
func (r *request) check(t *traits, structured bool) (errno, string) {
	allowed := uint16(0)
	switch r.kind {
	case cmdRead:
		allowed = cmdFlagFUA
		if structured {
			allowed |= cmdFlagDF
		}
	case cmdWrite:
		allowed = cmdFlagFUA
	case cmdWriteZeroes:
		allowed = cmdFlagFUA | cmdFlagNoHole
		if t.Thin {
			allowed |= cmdFlagFast
		}
		if t.Thin && r.flags&cmdFlagFast != 0 && r.flags&cmdFlagNoHole != 0 {
			return errNotSupported, "allocating zeros is no faster than writing them"
		}
	case cmdTrim:
		if !t.Thin && !t.ReadOnly {
			return errInvalid, "only thin volumes can be trimmed"
		}
		allowed = cmdFlagFUA
	case cmdFlush:
		allowed = cmdFlagFUA
	case cmdBlockStatus:
		if !t.mapped {
			return errInvalid, "no metadata context was selected"
		}
		allowed = cmdFlagFUA | cmdFlagOne
	default:
		return errInvalid, "unknown command"
	}
	if r.flags&^allowed != 0 {
		return errInvalid, "unknown flag"
	}
	if r.kind == cmdFlush {
		return 0, ""
	}
	reads := r.kind == cmdRead || r.kind == cmdBlockStatus
	if t.ReadOnly && !reads {
		return errPerm, "the export is read-only"
	}
	if r.length == 0 {
		return errInvalid, "a length of 0"
	}
	if r.length > requestMax && (r.kind == cmdRead || r.kind == cmdWrite) {
		return errOverflow, "more than 32 MiB in a request"
	}
	if end := r.offset + uint64(r.length); end < r.offset || end > uint64(t.size) {
		if reads || r.kind == cmdTrim {
			return errInvalid, "beyond the end of the volume"
		}
		return errNoSpace, "beyond the end of the volume"
	}
	return 0, ""
}

// appendAnswer appends the answer to a request, up to the data that a read has to follow it.
func appendAnswer(dst []byte, r *request, structured bool, e errno, why string) []byte {
	be := binary.BigEndian
	if !structured || (r.kind != cmdRead && e == 0) {
		dst = be.AppendUint32(dst, magicSimple)
		dst = be.AppendUint32(dst, uint32(e))
		return be.AppendUint64(dst, r.cookie)
	}
	dst = be.AppendUint32(dst, magicStructured)
	dst = be.AppendUint16(dst, chunkDone)
	if e != 0 {
		dst = be.AppendUint16(dst, chunkError)
		dst = be.AppendUint64(dst, r.cookie)
		dst = be.AppendUint32(dst, uint32(6+len(why)))
		dst = be.AppendUint32(dst, uint32(e))
		dst = be.AppendUint16(dst, uint16(len(why)))
		return append(dst, why...)
	}
	dst = be.AppendUint16(dst, chunkData)
	dst = be.AppendUint64(dst, r.cookie)
	dst = be.AppendUint32(dst, 8+r.length)
	return be.AppendUint64(dst, r.offset)
}
