package nvme

import "fmt"

// PDUType is the type of a protocol data unit.
type PDUType uint8

// The supported types. R2T and H2CData are not: a write carries its data in the command capsule.
const (
	PDUInitRequest     PDUType = 0
	PDUInitResponse    PDUType = 1
	PDUHostTerminate   PDUType = 2
	PDUTargetTerminate PDUType = 3
	PDUCommand         PDUType = 4
	PDUResponse        PDUType = 5
	PDUData            PDUType = 7
)

// Sizes and limits.
const (
	HeaderBytes        = 8 // common to all PDUs
	CommandHeaderBytes = HeaderBytes + len(Command{})
	DataBytesMax       = 64 << 10 // of one command
	AdminDataBytesMax  = 8 << 10  // of a command for login or discovery
	BlockBytes         = 512
	QueueDepth         = 128
	AdminQueueDepth    = 32
)

const (
	initBytes      = 128
	shortBytes     = 24  // the header of a response, data or terminate PDU
	quotedBytesMax = 128 // of the offending header, in a terminate PDU
	flagLastData   = 1 << 2
)

// Fault is a fatal transport error, which ends the connection.
type Fault struct {
	Code   uint16
	Offset uint32 // of the offending field; for FaultHeaderDigest, the digest that has arrived
}

// The codes of a Fault.
const (
	FaultField        = 1
	FaultSequence     = 2
	FaultHeaderDigest = 3
	FaultTooLong      = 5
	FaultUnsupported  = 6
)

func (f *Fault) Error() string {
	if f.Code == FaultHeaderDigest {
		return "nvme: the header of a PDU does not match its digest"
	}
	return fmt.Sprintf("nvme: fatal transport error %d at byte %d of a PDU", f.Code, f.Offset)
}

// PDU returns the target's last message, which quotes the header of the offending PDU.
func (f *Fault) PDU(offending []byte) []byte {
	quoted := offending[:min(len(offending), quotedBytesMax)]
	if len(quoted) > HeaderBytes {
		quoted = quoted[:min(len(quoted), max(int(quoted[2]), HeaderBytes))]
	}
	b := newPDU(PDUTargetTerminate, shortBytes, len(quoted))
	le.PutUint16(b[8:], f.Code)
	le.PutUint32(b[10:], f.Offset)
	return append(b, quoted...)
}

// shape returns the length of a type's header, or 0 if the type is unsupported, and how much data
// may follow the header.
func (t PDUType) shape() (header, dataMax int) {
	switch t {
	case PDUInitRequest, PDUInitResponse:
		return initBytes, 0
	case PDUHostTerminate, PDUTargetTerminate:
		return shortBytes, quotedBytesMax
	case PDUCommand:
		return CommandHeaderBytes, DataBytesMax
	case PDUResponse:
		return shortBytes, 0
	case PDUData:
		return shortBytes, DataBytesMax
	}
	return 0, 0
}

// Length validates a common header, and returns the length of the whole PDU.
func Length(h [HeaderBytes]byte) (int, *Fault) {
	t := PDUType(h[0])
	header, dataMax := t.shape()
	length := int64(le.Uint32(h[4:]))
	hasData := length > int64(header) && (t == PDUCommand || t == PDUData)
	switch {
	case header == 0:
		return 0, &Fault{FaultField, 0}
	case h[1]&^flagLastData != 0: // a Reader has removed the digests that were agreed
		return 0, &Fault{FaultField, 1}
	case int(h[2]) != header:
		return 0, &Fault{FaultField, 2}
	case hasData && int(h[3]) != header: // padding is never agreed
		return 0, &Fault{FaultField, 3}
	case length < int64(header):
		return 0, &Fault{FaultField, 4}
	case length > int64(header+dataMax):
		return 0, &Fault{Code: FaultTooLong}
	}
	return int(length), nil
}

// PDU is a decoded protocol data unit. It refers to the bytes that were parsed.
type PDU struct {
	Type       PDUType
	Command    *Command   // of PDUCommand
	Completion Completion // of PDUResponse; PDUData sets only its ID
	Fault      Fault      // of the terminate PDUs
	Digests    Digests    // of the first PDUs
	Data       []byte
}

// ParsePDU decodes exactly one PDU.
func ParsePDU(b []byte) (PDU, *Fault) {
	if len(b) < HeaderBytes {
		return PDU{}, &Fault{FaultField, 4}
	}
	length, fault := Length([HeaderBytes]byte(b))
	if fault != nil {
		return PDU{}, fault
	}
	if length != len(b) {
		return PDU{}, &Fault{Code: FaultTooLong}
	}
	p := PDU{Type: PDUType(b[0]), Data: b[b[2]:]}
	switch p.Type {
	case PDUInitRequest, PDUInitResponse:
		if version := le.Uint16(b[8:]); version != 0 {
			return PDU{}, &Fault{FaultUnsupported, 8}
		}
		if alignment := b[10]; alignment != 0 {
			return PDU{}, &Fault{FaultUnsupported, 10}
		}
		p.Digests = initDigests(b)
	case PDUHostTerminate, PDUTargetTerminate:
		p.Fault = Fault{le.Uint16(b[8:]), le.Uint32(b[10:])}
	case PDUCommand:
		p.Command = (*Command)(b[HeaderBytes:])
	case PDUResponse:
		p.Completion = parseCompletion(b[HeaderBytes:])
	case PDUData:
		if le.Uint32(b[12:]) != 0 || le.Uint32(b[16:]) != uint32(len(p.Data)) {
			return PDU{}, &Fault{FaultField, 12}
		}
		p.Completion.ID = le.Uint16(b[8:])
	}
	return p, nil
}

// newPDU returns the header of a PDU.
func newPDU(t PDUType, headerBytes, dataBytes int) []byte {
	b := make([]byte, headerBytes)
	b[0] = byte(t)
	b[2] = byte(headerBytes)
	le.PutUint32(b[4:], uint32(headerBytes+dataBytes))
	return b
}

// InitRequest returns the first PDU of a host that wants no digests.
func InitRequest() []byte { return Digests(0).InitRequest() }

// InitRequest returns the first PDU of a host that wants these digests.
func (d Digests) InitRequest() []byte {
	b := newPDU(PDUInitRequest, initBytes, 0)
	b[11] = byte(d)
	return b
}

// InitResponse returns the first PDU of a target that agrees to these digests.
func (d Digests) InitResponse() []byte {
	b := newPDU(PDUInitResponse, initBytes, 0)
	b[11] = byte(d)
	le.PutUint32(b[12:], DataBytesMax) // MAXH2CDATA
	return b
}

// DataHeader returns the header of the PDU that carries all the data of a command to the host.
func DataHeader(id uint16, dataBytes int) []byte {
	b := newPDU(PDUData, shortBytes, dataBytes)
	b[1] = flagLastData
	b[3] = shortBytes
	le.PutUint16(b[8:], id)
	le.PutUint32(b[16:], uint32(dataBytes))
	return b
}
