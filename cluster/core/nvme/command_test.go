package nvme

import (
	"bytes"
	"errors"
	"strings"
	"testing"
)

// received returns a command as the target gets it.
func received(t *testing.T, c Command, data []byte) PDU {
	t.Helper()
	p, fault := ParsePDU(c.PDU(1, data))
	same(t, fault, nil)
	return p
}

// The bytes are written out from the field tables of the NVMe specifications.
func TestKnownBytesOfCommands(t *testing.T) {
	blocks := Range{First: 7, Count: 2}
	for name, c := range map[string]struct{ got, want Command }{
		"Read":                    {NewIO(OpRead, blocks), Command{0: 0x02, 4: 1, 33: 4, 40: 7, 48: 1}},
		"Write Zeroes":            {NewIO(OpWriteZeroes, blocks), Command{0: 0x08, 4: 1, 40: 7, 48: 1}},
		"Flush":                   {NewIO(OpFlush, blocks), Command{4: 1}},
		"Identify Namespace":      {NewIdentify(IdentifyNamespace), Command{0: 0x06, 4: 1, 33: 16}},
		"Identify Controller":     {NewIdentify(IdentifyController), Command{0: 0x06, 33: 16, 40: 1}},
		"Identify, descriptors":   {NewIdentify(IdentifyDescriptors), Command{0: 0x06, 4: 1, 33: 16, 40: 3}},
		"Property Get of 8 bytes": {NewGetProperty(PropertyCapabilities), Command{0: 0x7F, 4: 4, 40: 1}},
		"Property Get of 4 bytes": {NewGetProperty(PropertyStatus), Command{0: 0x7F, 4: 4, 44: 0x1C}},
	} {
		c.want[1], c.want[39] = 0x40, 0x5A // every command has a transport SGL
		if c.got != c.want {
			t.Errorf("%s is %x, want %x", name, c.got, c.want)
		}
	}
}

func TestCommandsWithoutDataInTheCapsuleAreValid(t *testing.T) {
	withAddress := NewIO(OpRead, Range{Count: 1})
	withAddress[24] = 16
	for name, c := range map[string]Command{
		"Authentication Receive":          NewAuth(FabricsAuthReceive, AuthBytesMax),
		"Keep Alive without a descriptor": {0: OpKeepAlive},
		"Read with a buffer address":      withAddress,
	} {
		if p := received(t, c, nil); p.Command.Check(p.Data) != Success {
			t.Errorf("%s: %v", name, p.Command.Check(p.Data))
		}
	}
}

// The namespace ID of an I/O command is at the offset of a fabrics command's type.
func TestAReadIsNoConnect(t *testing.T) {
	read := NewIO(OpRead, Range{Count: 1})
	same(t, read.IsFabrics(FabricsConnect), false)
}

func TestBlocksAreFreedOnlyOnRequest(t *testing.T) {
	discard, _ := NewDiscard(Range{Count: 8})
	zeroes := NewIO(OpWriteZeroes, Range{Count: 8})
	for name, c := range map[string]struct {
		command []byte
		want    bool
	}{
		"a discard":              {discard[:], true},
		"an access hint":         {with(discard[:], 44, 1), false},
		"Write Zeroes":           {zeroes[:], false},
		"Write Zeroes with DEAC": {with(zeroes[:], 51, 2), true},
	} {
		if got := (*Command)(c.command).Deallocates(); got != c.want {
			t.Errorf("%s deallocates: %v", name, got)
		}
	}
}

func TestADiscardMustCarryAllItsRanges(t *testing.T) {
	c, data := NewDiscard(Range{1, 2}, Range{3, 4})
	_, err := c.DatasetRanges(data[:len(data)-1])
	same(t, err, ErrMalformed)
}

func TestTheLargestQueueCountIsReserved(t *testing.T) {
	for counts, want := range map[uint32]bool{0xFFFE_FFFE: true, 0x0000_FFFF: false, 0xFFFF_0000: false} {
		c := NewSetFeatures(FeatureQueues, counts)
		same(t, c.ValidQueueCounts(), want)
	}
}

func TestMalformedConnects(t *testing.T) {
	longest := strings.Repeat("n", NQNBytesMax)
	for name, c := range map[string]struct {
		host, subsystem string
		format          byte
		want            error
	}{
		"the longest names":    {longest, longest, 0, nil},
		"no host":              {"", "volume", 0, ErrMalformed},
		"a long host NQN":      {longest + "n", "volume", 0, ErrMalformed},
		"a long subsystem NQN": {"host", longest + "n", 0, ErrMalformed},
		"an unknown format":    {"host", "volume", 1, ErrMalformed},
	} {
		command, data := Connect{Host: c.host, Subsystem: c.subsystem}.Command()
		command[40] = c.format
		if _, err := ParseConnect(&command, data); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

func TestAFatalErrorQuotesTheHeaderButNoData(t *testing.T) {
	last, _ := ParsePDU((&Fault{Code: FaultSequence}).PDU(writePDU()))
	same(t, bytes.Equal(last.Data, writePDU()[:CommandHeaderBytes]), true)
}
