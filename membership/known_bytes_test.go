package membership

import (
	"encoding/hex"
	"math"
	"reflect"
	"testing"

	"clade/raid"
)

// This backup was assembled field by field, with a bitwise CRC-32C.
const knownBackup = "" +
	"CLDC\x12\xa9\xa4\x9e\x00\x00\x00\xbe" + // CRC, length of the header
	`{"index":18446744073709551615,"term":18446744073709551614,"voted":18446744073709551613,` +
	`"writer":18446744073709551612,"wall_ms":9223372036854775807,"setup":"/w==","voters":[1],"learners":[2]}` +
	"\x01\x6d\x00\x92\xff" + // one uncompressed block of RFC 1951
	"CLDS\x00\x00\x00\x0d\x24\xcd\x7e\xee" + // feature level, CRC
	`{"applied":18446744073709551611,"cluster":[255,0,0,0,0,0,0,0,0,0,0,0,0,0,0,1],"feature_level":13}`

func TestKnownBytesOfAMetadataBackup(t *testing.T) {
	const top = math.MaxUint64
	got, err := DecodeBackup([]byte(knownBackup))
	if err != nil {
		t.Fatal(err)
	}
	if s := got.State; s.Applied != top-4 || s.Cluster != (UUID{0: 255, 15: 1}) || s.FeatureLevel != 13 {
		t.Errorf("the state is read as %+v", s)
	}
	want := &Backup{Index: top, Term: top - 1, Voted: top - 2, Writer: top - 3, WallMs: math.MaxInt64,
		Setup: []byte{255}, Voters: []uint64{1}, Learners: []uint64{2}, State: got.State}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestKnownBytesOfPackedExtents(t *testing.T) {
	shards := []raid.Placement{{Disk: math.MaxUint32, Gen: math.MaxUint64}}
	got := hex.EncodeToString(packExtents([]raid.Extent{{Regions: math.MaxUint32 - 1, Unused: 2, Shards: shards}}))
	if want := "01" + "feffffff0f" + "8101" + "ffffffff0f" + "ffffffffffffffffff01"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
