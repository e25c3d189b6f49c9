package nvme

import (
	"bytes"
	"slices"
	"testing"
)

func writePDU() []byte { return NewIO(OpWrite, Range{7, 1}).PDU(9, make([]byte, BlockBytes)) }

func with(b []byte, offset int, value byte) []byte {
	b = bytes.Clone(b)
	b[offset] = value
	return b
}

func TestMalformedPDUs(t *testing.T) {
	data := append(DataHeader(1, 2), 5, 6)
	oversized := NewIO(OpWrite, Range{}).PDU(1, make([]byte, DataBytesMax+1))
	for name, c := range map[string]struct {
		pdu  []byte
		want Fault
	}{
		"H2CData":       {with(writePDU(), 0, 6), Fault{FaultField, 0}},
		"digest":        {with(writePDU(), 1, 1), Fault{FaultField, 1}},
		"header length": {with(writePDU(), 2, 24), Fault{FaultField, 2}},
		"padding":       {with(writePDU(), 3, 80), Fault{FaultField, 3}},
		"too short":     {with(InitRequest(), 4, 8), Fault{FaultField, 4}},
		"4 GiB":         {with(writePDU(), 7, 0xFF), Fault{FaultTooLong, 0}},
		"only a header": {writePDU()[:HeaderBytes], Fault{FaultTooLong, 0}},
		"version":       {with(InitRequest(), 8, 1), Fault{FaultUnsupported, 8}},
		"alignment":     {with(InitRequest(), 10, 1), Fault{FaultUnsupported, 10}},
		"over 64 KiB":   {oversized, Fault{FaultTooLong, 0}},
		"padded data":   {with(data, 3, 32), Fault{FaultField, 3}},
		"data offset":   {with(data, 12, 1), Fault{FaultField, 12}},
		"data length":   {with(data, 16, 1), Fault{FaultField, 12}},
	} {
		if _, fault := ParsePDU(c.pdu); fault == nil || *fault != c.want {
			t.Errorf("%s: %v, want %v", name, fault, &c.want)
		}
	}
}

func TestCommandsMustDescribeTheirData(t *testing.T) {
	for name, c := range map[string]struct {
		offset int
		value  byte
		want   Status
	}{
		"valid":            {0, OpWrite, Success},
		"a read with data": {0, OpRead, InvalidSGLType},
		"fused":            {1, flagsSGL | 1, InvalidField},
		"offset":           {24, 16, InvalidField},
		"length":           {32, 1, InvalidDataLength},
		"too long":         {35, 0x80, InvalidField},
		"needs R2T":        {39, sglTransport, InvalidSGLType},
	} {
		p, _ := ParsePDU(with(writePDU(), HeaderBytes+c.offset, c.value))
		if got := p.Command.Check(p.Data); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

// FuzzPDU: what is accepted survives a round trip, and what is refused gets a valid last PDU.
func FuzzPDU(f *testing.F) {
	connect, connectData := Connect{Depth: 32, Subsystem: DiscoveryNQN, Host: "nqn.host"}.Command()
	discard, discardData := NewDiscard(Range{1, 2})
	for _, seed := range [][]byte{nil, InitRequest(), BothDigests.InitResponse(), writePDU(),
		connect.PDU(1, connectData), discard.PDU(2, discardData),
		Completion{1, 2, 3, 4, ReadError}.PDU(), append(DataHeader(1, 1), 5)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		p, fault := ParsePDU(b)
		switch {
		case fault != nil:
			last, _ := ParsePDU(fault.PDU(b))
			same(t, last.Fault, *fault)
		case p.Type == PDUResponse:
			again, _ := ParsePDU(p.Completion.PDU())
			same(t, again.Completion, p.Completion)
		case p.Type == PDUCommand && p.Command.Check(p.Data) == Success:
			same(t, string(p.Command.PDU(p.Command.ID(), p.Data)[HeaderBytes:]), string(b[HeaderBytes:]))
			if x, err := ParseConnect(p.Command, p.Data); err == nil {
				c, data := x.Command()
				again, _ := ParseConnect(&c, data)
				same(t, again, x)
			}
			if r, err := p.Command.DatasetRanges(p.Data); err == nil {
				c, data := NewDiscard(r...)
				again, _ := c.DatasetRanges(data)
				same(t, slices.Equal(again, r), true)
			}
		}
	})
}

func same[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}
