package blockmap

import (
	"bytes"
	"encoding/hex"
	"math"
	"reflect"
	"strings"
	"testing"

	"clade/raid"
)

// The bytes in this file were written by hand. Each field is near its largest value, and differs
// from its neighbors.
const (
	top64 = math.MaxUint64
	top63 = math.MaxInt64
	top32 = math.MaxUint32

	lastPlace = 1<<40 - 2
)

// blockWith returns a block of zeros with hexadecimal fields at some offsets.
func blockWith(t *testing.T, fields map[int]string) []byte {
	block := make([]byte, raid.BlockBytes)
	for offset, text := range fields {
		if _, err := hex.Decode(block[offset:], []byte(strings.ReplaceAll(text, " ", ""))); err != nil {
			t.Fatal(err)
		}
	}
	return block
}

func wantEncoding(t *testing.T, want []byte, encode func([]byte)) {
	t.Helper()
	got := make([]byte, len(want))
	encode(got)
	for i := 0; i < len(want); i += 8 {
		if !bytes.Equal(got[i:i+8], want[i:i+8]) {
			t.Errorf("at byte %d: got %x, want %x", i, got[i:i+8], want[i:i+8])
		}
	}
}

func filledID(fill byte) [16]byte { return [16]byte(bytes.Repeat([]byte{fill}, 16)) }

func TestKnownBytesOfTheHead(t *testing.T) {
	c := &Config{Volume: top64, Home: HomeMax, Parts: []uint64{1 << 37, lastPlace + 1}}
	mv := move{depth: 4, address: HomeMax - 1}
	for range 128 {
		mv.blocks = append(mv.blocks, relocation{511, at(generationMax, lastPlace), at(generationMax, 0xfedcba9876)})
	}
	h := head{gen: generationMax, parent: generationMax - 1, root: at(generationMax-2, lastPlace),
		deleting: generationMax - 3, below: generationMax - 4, cursor: HomeMax - 1, changes: top64 - 1,
		next: top64 - 2, taken: -HomeMax, written: top64 - 3,
		keep:    Schedule{0xfffe, 0xfffd, 0xfffc, 0, true, false, ""},
		copying: Copy{filledID(0xa1), filledID(0xa2), top64 - 4, true}, missed: top64 - 5, takenMs: top63,
		tables: 63, parts: 2, trend: trend{{top63 - 1, -2}, {top63 - 2, -3}}, hints: hints{0: 1, 511: 2},
		clone: cloneHead{HomeMax, HomeMax - 2, zeros(generationMax), false}, move: newMoveRecord(mv),
		link: Link{ID: filledID(0xb1), Base: filledID(0xb2), Offered: filledID(0xb3), Next: filledID(0xb4),
			Current: filledID(0xb5), Gen: top64, SizeBytes: top64 - 1, SyncedMs: top63, IncomingMs: top63 - 1,
			LastMs: top63 - 2, PromotingMs: top63 - 3, Keep: Schedule{Hourly: 1, Daily: 2, Weekly: 3},
			Role: 2, State: 0xfe,
			Stopped: true, Unpinned: true, Damaged: true, Hints: LinkHints{Unreadable: filledID(0xb6)},
			PromotedMs: top63 - 4,
			Group: LinkGroup{ID: filledID(0xc1), Complete: filledID(0xc2), Chosen: filledID(0xc3), Members: 0xff,
				Joining: true}},
		sweep: sweepHead{VacateAt: top64, OrderAt: top64 - 1, EvacuateAt: top64 - 2, Credit: -4, Changed: top63,
			Requests: top32 - 1, Requested: true, Outcome: 2, Percent: 100, Lacked: true, Phase: 3, Ending: 4,
			Worthwhile: true}}
	id := func(fill string) string { return strings.Repeat(fill, 16) }
	stored := blockWith(t, map[int]string{
		0:   "434c4144454d4150 02000000 07000000 ffffffffffffffff 0000000010000000",
		32:  "ffffff00 feffff00 fffffffffffdffff fcffff00 fbffff00 ffffffff0f000000",
		64:  "feffffffffffffff fdffffffffffffff 00000000f0ffffff fcffffffffffffff feff fdff fcff 01",
		104: id("a1") + id("a2") + "fbffffffffffffff faffffffffffffff ffffffffffffff7f 3f000000 02000000",
		168: "feffffffffffff7f feffffffffffffff fdffffffffffff7f fdffffffffffffff 01",
		// the clone
		256: "0000000010000000 feffffff0f000000 0000000000ffffff",
		// the replication link
		512: id("b1") + id("b2") + id("b3") + id("b4") + id("b5") + "ffffffffffffffff feffffffffffffff",
		608: "ffffffffffffff7f feffffffffffff7f fdffffffffffff7f fcffffffffffff7f 0100 0200 0300 0000 02 fe 55",
		656: id("b6") + "fbffffffffffff7f",
		688: id("c1") + id("c2") + id("c3") + "ff",
		// the move record
		1024: "04000000 80000000 ffffffff0f000000" + strings.Repeat("ff01 ffffffffffffffff 7698badcfe", 128),
		// the sweep, and the hints
		3072: "ffffffffffffffff feffffffffffffff fdffffffffffffff fcffffffffffffff ffffffffffffff7f",
		3112: "feffffff 01 02 00 64 01 03 04 00 01",
		3584: "01",
		4095: "02",
	})
	wantEncoding(t, stored, func(b []byte) { h.encode(b, c) })
	var got head
	if err := got.decode(stored, c); err != nil || !reflect.DeepEqual(got, h) {
		t.Errorf("read %+v: %v", got, err)
	}
}

func TestKnownBytesOfASnapshot(t *testing.T) {
	for flag, text := range map[uint32]string{Scheduled: "01", Undo: "02", Deleted: "04", Temporary: "10",
		Received: "20", Grouped: "40", Marked: "80", Point: "0001"} {
		s := Snapshot{Gen: generationMax, Parent: generationMax - 1, root: at(generationMax-2, lastPlace),
			ID: filledID(0xa1), TimeMs: top63, Size: 256 << 40, Blocks: lastPlace, Flags: flag, ArrivedS: top32 - 1,
			Name: strings.Repeat("n", 64)}
		stored := blockWith(t, map[int]string{
			0:  "ffffff00 feffff00 fffffffffffdffff" + strings.Repeat("a1", 16),
			32: "ffffffffffffff7f 0000000000000100 feffffffff000000" + text,
			60: "feffffff" + strings.Repeat("6e", 64),
		})
		wantEncoding(t, stored, s.encode)
		var got Snapshot
		if got.decode(stored); got != s {
			t.Errorf("read %+v", got)
		}
	}
}
