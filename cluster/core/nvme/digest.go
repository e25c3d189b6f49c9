package nvme

import (
	"bufio"
	"hash/crc32"
	"io"
)

// Digests says which CRC-32C checksums the PDUs of a connection carry. A Sealer adds them, and a
// Reader verifies and removes them. All other code sees only PDUs without digests.
type Digests uint8

// The digests, as bits of the connection's first PDUs and of each later PDU's flags.
const (
	HeaderDigest Digests = 1 << iota
	DataDigest
	BothDigests = HeaderDigest | DataDigest
)

const digestBytes = 4

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func digest(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

func initDigests(pdu []byte) Digests { return Digests(pdu[11]) & BothDigests }

// of returns the digests that a PDU carries.
func (d Digests) of(t PDUType, hasData bool) Digests {
	switch {
	case t < PDUCommand: // it begins or ends the connection
		return 0
	case !hasData:
		return d & HeaderDigest
	}
	return d
}

// lengths returns how many bytes follow the header, and the data.
func (d Digests) lengths() (header, data int) {
	if d&HeaderDigest != 0 {
		header = digestBytes
	}
	if d&DataDigest != 0 {
		data = digestBytes
	}
	return header, data
}

// Sealer adds digests to the PDUs that one end of a connection sends.
type Sealer struct {
	Digests Digests

	dataDue bool // the previous part was a header without its data
}

// Seal returns the next parts of the stream with their digests, and changes none of them. Each part
// is a whole PDU, a header, or all the data of the preceding header.
func (s *Sealer) Seal(parts [][]byte) [][]byte {
	if s.Digests == 0 {
		return parts
	}
	sealed := make([][]byte, 0, 2*len(parts))
	for _, part := range parts {
		if len(part) > 0 && !s.dataDue {
			headerBytes := part[2]
			sealed = append(sealed, s.sealHeader(part[:headerBytes]))
			part = part[headerBytes:]
		}
		if len(part) == 0 {
			continue
		}
		sealed = append(sealed, part)
		if s.dataDue && s.Digests&DataDigest != 0 {
			sealed = append(sealed, le.AppendUint32(nil, digest(part)))
		}
		s.dataDue = false
	}
	return sealed
}

func (s *Sealer) sealHeader(plain []byte) []byte {
	length := int(le.Uint32(plain[4:]))
	hasData := length > len(plain)
	carried := s.Digests.of(PDUType(plain[0]), hasData)
	s.dataDue = hasData && carried != 0
	afterHeader, afterData := carried.lengths()
	h := append(make([]byte, 0, len(plain)+afterHeader), plain...)
	h[1] |= byte(carried)
	if hasData {
		h[3] += byte(afterHeader)
	}
	le.PutUint32(h[4:], uint32(length+afterHeader+afterData))
	if afterHeader > 0 {
		h = le.AppendUint32(h, digest(h))
	}
	return h
}

// Reader splits a stream into PDUs. Calls of Header and Data alternate.
type Reader struct {
	In      *bufio.Reader
	Digests Digests // a host's first PDU sets them, because the target agrees to any

	carried Digests // by the current PDU
}

// Buffered reports whether the next PDU has arrived in full, going by its unverified length.
func (r *Reader) Buffered() bool {
	n := r.In.Buffered()
	header, _ := r.In.Peek(min(n, HeaderBytes)) // it is in the buffer
	return n >= HeaderBytes && le.Uint32(header[4:]) <= uint32(n)
}

// Header returns the next header, which is valid until the next call, and the length of its data.
// If the error is a *Fault, the header is the offending one.
func (r *Reader) Header() (header []byte, dataBytes int, err error) {
	if header, err = r.In.Peek(HeaderBytes); err != nil {
		return nil, 0, err
	}
	t := PDUType(header[0])
	headerBytes, _ := t.shape()
	r.carried = 0
	common := [HeaderBytes]byte(header)
	if r.Digests.of(t, true) != 0 && headerBytes != 0 {
		if header, common, err = r.unseal(common, headerBytes); err != nil {
			return header, 0, err
		}
	}
	length, fault := Length(common)
	if fault != nil {
		return header, 0, fault
	}
	if header, err = r.In.Peek(headerBytes); err != nil {
		return nil, 0, err
	}
	copy(header, common[:])
	if t == PDUInitRequest {
		r.Digests = initDigests(header)
	}
	afterHeader, _ := r.carried.lengths()
	_, err = r.In.Discard(headerBytes + afterHeader)
	return header, length - headerBytes, err
}

// unseal verifies a header before its lengths are trusted. It returns the header as it has arrived,
// and its common part as it would be without digests.
func (r *Reader) unseal(common [HeaderBytes]byte, headerBytes int) ([]byte, [HeaderBytes]byte, error) {
	flagged := Digests(common[1]) & BothDigests
	afterHeader, _ := (r.Digests & flagged).lengths() // a digest that is not flagged may never come
	sealed, err := r.In.Peek(headerBytes + afterHeader)
	if err != nil {
		return nil, common, err
	}
	header := sealed[:headerBytes]
	if afterHeader > 0 {
		if received := le.Uint32(sealed[headerBytes:]); received != digest(header) {
			return header, common, &Fault{FaultHeaderDigest, received}
		}
	}
	length := int64(le.Uint32(common[4:])) - int64(afterHeader)
	hasData := length > int64(headerBytes)
	r.carried = r.Digests.of(PDUType(common[0]), hasData)
	_, afterData := r.carried.lengths()
	length -= int64(afterData)
	switch {
	case flagged != r.carried && flagged != r.Digests:
		return header, common, &Fault{FaultField, 1}
	case length < 0 || (hasData && length <= int64(headerBytes)):
		return header, common, &Fault{FaultField, 4}
	case hasData:
		common[3] -= byte(afterHeader)
	}
	common[1] &^= byte(BothDigests)
	le.PutUint32(common[4:], uint32(length))
	return header, common, nil
}

// Data fills b with all the data of the current PDU. If the data does not match its digest, the
// error is DamagedInTransit, and the stream remains usable.
func (r *Reader) Data(b []byte) error {
	if _, err := io.ReadFull(r.In, b); err != nil || r.carried&DataDigest == 0 {
		return err
	}
	received, err := r.In.Peek(digestBytes)
	if err != nil {
		return err
	}
	_, _ = r.In.Discard(digestBytes) // they are in the buffer
	if le.Uint32(received) != digest(b) {
		return DamagedInTransit
	}
	return nil
}
