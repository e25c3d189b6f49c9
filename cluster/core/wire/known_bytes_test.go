package wire_test

import (
	"encoding/hex"
	"math"
	"reflect"
	"testing"

	"clade/cluster/core/wire"
	"clade/cluster/core/wire/wiretest"
	"clade/raid"
)

// These frames were assembled field by field, with a bitwise CRC-32C. Requests are in testdata.
const (
	knownFetched = "" +
		"0000006ca197e377" + // length, CRC
		"1001fffffffffffffffffffffffffffffffe" + // kind, relay
		"fffffffffffffffdfffffffffffffffcfffffffffffffffb" + // clone, parent, epoch
		"7468652d736e617073686f74732d6964" + // snapshot
		"fffffffffffffffafffffffffffffff90101fffffffffffffff8" + // range, flags, outcome, next
		"00000001fffffffffffffff7fffffffffffffff600000000" // allocated, data
	knownReply = "" +
		"0000008175c889a5" + // length, CRC
		"030002ffffffffffffffffffffffff" + // kinds, volume, disk
		"fffffffffffffffefffffffffffffffdfffffffffffffffcfffffffffffffffb" + // epoch, stream, id, to
		"01fffffffffffffffa000000026e6ffffffffffffffff901" + // nack to damaged
		"fffffffffffffff8fffffffffffffff7fffffffffffffff6fffffffefffffffd" + // seq to first
		"fffffffffffffff500000001fffffffffffffff4000000000100" // r, regions, report, blocks
)

func TestKnownBytesOfFrames(t *testing.T) {
	const top, top32 = math.MaxUint64, math.MaxUint32
	fetch := wire.Fetch{Clone: top - 2, Parent: top - 3, Epoch: top - 4, From: top - 5, To: top - 6, Ranges: true,
		Snapshot: [16]byte([]byte("the-snapshots-id"))}
	for want, m := range map[string]*wire.PeerMessage{
		knownFetched: {Relay: &wire.Relay{From: top, To: top - 1}, Fetched: &wire.Fetched{Fetch: fetch, Outcome: 1,
			Next: top - 7, Allocated: []wire.Span{{Offset: top - 8, Bytes: top - 9}}}},
		knownReply: {Reply: &raid.DiskReply{Kind: 2, Vol: top, Disk: top32, Epoch: top - 1, Stream: top - 2,
			ID: top - 3, To: top - 4, Nack: 1, Fence: top - 5, Err: "no", EndSeq: top - 6, Damaged: true,
			Seq: top - 7, Commit: top - 8, Quota: top - 9, Extent: top32 - 1, First: top32 - 2, R: top - 10,
			Regions: []raid.Seq{top - 11}, Blocks: [][]byte{nil}}},
	} {
		frame := wiretest.FrameFor(t, m, wire.Reads{})
		if got := hex.EncodeToString(frame); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
		if got, err := wiretest.Read(frame); err != nil || !reflect.DeepEqual(got, m) {
			t.Errorf("%s is read as %+v: %v", want, got, err)
		}
	}
}

// A frame gives its kind as a number, so reordering the constants would break mixed clusters.
func TestKnownKindsOfFrames(t *testing.T) {
	for field, want := range map[string]byte{"Raft": 1, "Heartbeat": 4, "HeartbeatAck": 5, "Revoke": 6,
		"RevokeReply": 7, "Dead": 8, "Admin": 9, "AdminReply": 10, "ReleaseVolume": 11, "Passed": 14, "Fetch": 15,
		"GroupOrder": 17, "GroupReport": 18} {
		m := &wire.PeerMessage{}
		body := reflect.ValueOf(m).Elem().FieldByName(field)
		body.Set(reflect.New(body.Type().Elem()))
		if got := wiretest.Frame(t, m)[wire.FrameHeaderBytes]; got != want {
			t.Errorf("%s has the kind %d, want %d", field, got, want)
		}
	}
}
