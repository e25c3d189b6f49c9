package nvme

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"reflect"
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

func TestDamagedDataIsNoticedOnlyWithADataDigest(t *testing.T) {
	for d, want := range map[Digests]error{HeaderDigest: nil, DataDigest: DamagedInTransit} {
		sealed := seal(d, writePDU())
		same(t, len(sealed), len(writePDU())+digestBytes)
		_, err := readPDU(newReader(d, with(sealed, 100, 1)))
		same(t, err, want)
	}
}

func TestADisconnectWithinAPDUIsNoProtocolError(t *testing.T) {
	for d := range BothDigests + 1 {
		sealed := seal(d, writePDU())
		for length := range len(sealed) + 1 {
			r := newReader(d, sealed[:length:length])
			_, _ = r.In.Peek(1) // fills the buffer
			whole := length == len(sealed)
			same(t, r.Buffered(), whole)
			_, err := readPDU(r)
			if ended := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF); ended == whole {
				t.Fatalf("digests %d, %d of %d bytes: %v", d, length, len(sealed), err)
			}
		}
	}
}

func TestHeadersOnAConnectionWithDataDigests(t *testing.T) {
	keepAlive := NewCommand(OpKeepAlive).PDU(1, nil)
	flagged := with(keepAlive, 1, byte(DataDigest))
	for name, c := range map[string]struct {
		pdu  []byte
		want *Fault
	}{
		"no data, and no flag":  {keepAlive, nil},
		"no data, but the flag": {flagged, nil},
		"a digest without data": {with(flagged, 4, byte(CommandHeaderBytes+digestBytes)), &Fault{FaultField, 4}},
		"an unknown type":       {with(keepAlive, 0, 9), &Fault{FaultField, 0}},
	} {
		_, err := readPDU(newReader(DataDigest, c.pdu))
		if fault, _ := errors.AsType[*Fault](err); !reflect.DeepEqual(fault, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}
