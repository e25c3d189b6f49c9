package nvme

import (
	"bufio"
	"bytes"
	"errors"
	"testing"
)

func seal(d Digests, parts ...[]byte) []byte {
	s := Sealer{Digests: d}
	var stream [][]byte
	for i := range parts {
		stream = append(stream, s.Seal(parts[i:i+1])...)
	}
	return bytes.Join(stream, nil)
}

func newReader(d Digests, stream []byte) *Reader {
	return &Reader{In: bufio.NewReader(bytes.NewReader(stream)), Digests: d}
}

func readPDU(r *Reader) (string, error) {
	header, dataBytes, err := r.Header()
	if err != nil {
		return "", err
	}
	text, data := string(header), make([]byte, dataBytes)
	err = r.Data(data)
	return text + string(data), err
}

func TestAReaderRemovesWhatASealerAdds(t *testing.T) {
	for d := range BothDigests + 1 {
		pdus := [][]byte{d.InitRequest(), writePDU(), Completion{ID: 1}.PDU(), new(Fault).PDU(writePDU())}
		stream := append(seal(d, pdus...), seal(d, DataHeader(1, 2), []byte{5, 6}, nil)...)
		r := newReader(0, stream)
		for _, want := range append(pdus, append(DataHeader(1, 2), 5, 6)) {
			got, err := readPDU(r)
			same(t, err, nil)
			same(t, got, string(want))
		}
	}
}

func TestEveryFlippedBitIsNoticed(t *testing.T) {
	sealed := seal(BothDigests, writePDU())
	for bit := range 8 * len(sealed) {
		at := bit / 8
		r := newReader(BothDigests, append(with(sealed, at, sealed[at]^1<<(bit%8)), sealed...))
		_, err := readPDU(r)
		fault, fatal := errors.AsType[*Fault](err)
		same(t, fatal, at < CommandHeaderBytes+digestBytes)
		if !fatal {
			same[error](t, err, DamagedInTransit)
			_, err = readPDU(r)
			same(t, err, nil)
		} else if at > 1 { // the type and the flags say where the digest is
			same(t, fault.Code, FaultHeaderDigest)
		}
	}
}

func TestOnlyTheAgreedDigestsAreAccepted(t *testing.T) {
	for agreed := range BothDigests + 1 {
		for sent := range BothDigests + 1 {
			_, err := readPDU(newReader(agreed, seal(sent, writePDU())))
			_, fatal := errors.AsType[*Fault](err)
			same(t, fatal, sent != agreed)
		}
	}
}
