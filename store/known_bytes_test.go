package store

import (
	"bytes"
	"encoding/hex"
	"math"
	"reflect"
	"strings"
	"testing"

	"clade/raid"
)

// These were assembled field by field, with a bitwise CRC-32C and the C library's XXH3.
const (
	knownSuperblock = "" +
		"434c41444544534b0dac0c97" + // magic, CRC
		"04000000ffffffffffffffff" + // version, seq
		"7468652d636c75737465722d757569647468652d757569642d6f662d6469736b" + // cluster, uuid
		"fffffffffeffffffffffffff" + // disk, attachGen
		"0000000000000001000000000001000000000000000001000000000008000000" + // geometry
		"fdffffffffffffff01000000fefffffffdffffff" + // incarnation, image
		"0000000000800000fcfffffffffffffffcffffff" // tail
	knownPageStart = "" +
		"434c5047dc8f5294" + // magic, CRC
		"fffffffffffffffffefffffffffffffffffffffffdfffffffffffffffeffffff" + // version, identity
		"fcffffffffffffff" + // rseq
		"0100000000000000000000000000000000000000000000000000000000000080" + // written
		"fbffffffffffffff" + // stamp
		"c776d7a0fdffffff" // CRC of the header, and of block 0
	knownPageEnd = "" +
		"fcffffff" + // CRC of block 255
		"0000000000000000000000000000000000000000000000000000000000000040" // lost
	knownBackupEnd = "" +
		"434c414445435059e1797ce9" + // magic, CRC
		"01000000ffffffffffffffff7468652d757569642d6f662d6469736b" + // version, seq, uuid
		"09000000839206e3" // length and CRC of the backup
	knownGroup = "" +
		"434c4752386ac59d" + // magic, CRC
		"7468652d757569642d6f662d6469736bfffffffffffffffffeffffffffffffff" + // uuid, incarnation, lsn
		"ffffffff5d0200000200000000000000" + // chain, lengths
		"e1a1097719ec5123" + // XXH3
		"01ffffffffffffffff" + // record
		"fefffffffffffffffdfffffffffffffffcffffffffffffff" + // epoch, seq, prev
		"fbfffffffffffffffaffffffffffffff01000000ffffffff" + // batch, commit, disks
		"01000000fffdffffff" + // one request
		"010000000000000000000000000000000000000000000000000000000000000000000002" + // its header
		"01000000fffffffff9fffffffffffffffeffffffd333c98a" + // one block
		"02fffffffffffffffffeffffffffffffff0001" + // fence
		"03fffffffffffffffffefffffffffffffffdffffffffffffff0100" + // start
		"7468652d69642d6f662d612d626f6f74" + // boot
		"01000000fcfffffffffffffffbfffffffffffffffaffffffffffffff" + // history
		"04fffffffffffffffffeffffffffffffff" + // commit
		"05fffffffffffffffffefffffffffffffffdffffffffffffff" + // fill
		"fffffffffcfffffffffffffffeffffff01" + // its region
		"01000000fffffffff9fffffffffffffffeffffffd333c98a" + // one block
		"06ffffffffffffffff" + // wipe
		"07ffffffffffffffff" + // shards
		"01000000fffffffffefffffffffffffffeffffff" + // one shard
		"ffffffffffff0100fdfffffff7ffffffffff0000" + // its two pieces
		"08ffffffffffffffff00000000" + // remove
		"09fffffffffffffffffeffffffffffffff" + // quota
		"0affffffffffffffff" + // long record
		"fefffffffffffffffdfffffffffffffffcffffffffffffff" + // epoch, seq, prev
		"fbfffffffffffffffaffffffffffffff01000000ffffffff" + // batch, commit, disks
		"01000000fffdffffff" + // one request
		"010000000000000000000000000000000000000000000000000000000000000000000002" + // its header
		"01000000fffffffff9fffffffffffffffeffffffd333c98a" + // one block
		"010000000000000001000000f8fffffffffffffff7ffffffffffffff" // one run
	knownImage = "" +
		"04000000ffffffffffffffff01000000feffffffffffffff" + // version, lsn, one volume
		"fdfffffffffffffffcfffffffffffffffbffffffffffffff" + // fence, start, logged
		"fafffffffffffffff9fffffffffffffff8ffffffffffffff0100" + // applied, base, quota, flags
		"7468652d69642d6f662d612d626f6f74" + // boot
		"01000000fffffffffefffffffffffffffeffffff" + // one shard
		"ffffffffffff0100fdfffffff7ffffffffff0000" + // its two pieces
		"01000000f7fffffffffffffff6fffffffffffffff5fffffffffffffff4ffffffffffffff" + // one record
		"0100000001000000" // its second block is dead
)

const top64, top32 = math.MaxUint64, math.MaxUint32

var (
	knownUUID   = [16]byte([]byte("the-uuid-of-disk"))
	knownBoot   = raid.BootID([]byte("the-id-of-a-boot"))
	knownShards = []shard{{ShardRef: raid.ShardRef{Extent: top32, Gen: top64 - 1, Regions: top32 - 1},
		chunk: 1<<48 - 1, pieces: []piece{{0, 1<<48 - 1}, {top32 - 2, 1<<48 - 9}}}}
)

// expectPage compares a page with its start in hex. The rest must be zeros.
func expectPage(t *testing.T, page []byte, start string) {
	t.Helper()
	if got := hex.EncodeToString(page); got != start+strings.Repeat("0", 2*pageBytes-len(start)) {
		t.Errorf("got  %s\nwant %s", strings.TrimRight(got, "0"), start)
	}
}

func TestKnownBytesOfASuperblock(t *testing.T) {
	id := Identity{Cluster: [16]byte([]byte("the-cluster-uuid")), UUID: knownUUID, Disk: top32, AttachGen: top64 - 1}
	s := super{Identity: id, version: 4, seq: top64, deviceBytes: 1 << 56, imageBytes: 1 << 40, journalBytes: 1 << 48,
		regions: 1 << 35, incarnation: top64 - 2, image: 1, imageLen: top32 - 1, imageCRC: top32 - 2,
		tail: position{off: 1 << 47, lsn: top64 - 3, chain: top32 - 3}}
	expectPage(t, s.encode(), knownSuperblock)
	if got, err := decodeSuper(s.encode()); err != nil || *got != s {
		t.Errorf("read as %+v: %v", got, err)
	}
}

func TestKnownBytesOfAChecksumPage(t *testing.T) {
	p := page{version: top64, id: pageID{top64 - 1, top32, top64 - 2, top32 - 1}, rseq: top64 - 3, stamp: top64 - 4}
	p.set(0, top32-2)
	p.set(255, top32-3)
	p.lost[31] = 0x40
	encoded := make([]byte, pageBytes)
	p.encode(encoded)
	expectPage(t, encoded, knownPageStart+strings.Repeat("00000000", 254)+knownPageEnd)
	if got, ok := decodePage(encoded, p.id); !ok || !reflect.DeepEqual(got, p) {
		t.Errorf("read as %+v: %t", got, ok)
	}
}

func TestKnownBytesOfAMetadataBackup(t *testing.T) {
	encoded := encodeCopy([]byte("123456789"), top64, knownUUID)
	expectPage(t, encoded[:pageBytes], "313233343536373839")
	expectPage(t, encoded[pageBytes:], knownBackupEnd)
}

func TestKnownBytesOfEveryJournalEntry(t *testing.T) {
	blocks := []raid.Block{{Extent: top32, Gen: top64 - 6, No: top32 - 1, Data: bytes.Repeat([]byte{0xa5}, pageBytes)}}
	rec := &raid.Record{Epoch: top64 - 1, Seq: top64 - 2, Prev: top64 - 3, BID: top64 - 4, Commit: top64 - 5,
		Parts: raid.NewDiskSet(top32), Blocks: blocks,
		Reqs: []raid.ReqHeader{{Path: 255, AgeUs: top32 - 2, Header: [36]byte{0: 1, 35: 2}}}}
	var g group
	for _, e := range []entry{
		{kind: entryRecord, rec: rec},
		{kind: entryFence, epoch: top64 - 1, wiping: true},
		{kind: entryStart, epoch: top64 - 1, seq: top64 - 2, damaged: true, boot: knownBoot,
			hist: []raid.HistRange{{From: top64 - 3, To: top64 - 4, End: top64 - 5}}},
		{kind: entryCommit, seq: top64 - 1},
		{kind: entryFill, seq: top64 - 1, r: top64 - 2, extent: top32, gen: top64 - 3, region: top32 - 1, last: true,
			blocks: blocks},
		{kind: entryWipe},
		{kind: entryShards, shards: knownShards},
		{kind: entryRemove},
		{kind: entryQuota, seq: top64 - 1},
		{kind: entryRecord, rec: rec, long: []longRun{{n: 1, chunk: top64 - 7, hash: top64 - 8}}},
	} {
		e.vol = top64
		g.add(e)
	}
	g.blocks-- // the long record's block is stored outside the journal
	start := position{lsn: top64 - 1, chain: top32}
	j := journal{vols: &volumes{}, size: 1 << 20, uuid: knownUUID, incarnation: top64, head: start, tail: start}
	meta, _ := j.formMeta(&g)
	expectPage(t, meta, knownGroup)

	h, ok, err := j.parseHeader(meta, 0)
	if err != nil || !ok || h.lsn != start.lsn || h.chain != start.chain || h.incarnation != top64 {
		t.Fatalf("the header is read as %+v: %t, %v", h, ok, err)
	}
	blocks[0] = raid.Block{Extent: top32, Gen: top64 - 6, No: top32 - 1} // entries hold no data
	r := view{b: meta[groupHeaderBytes:h.meta]}
	for _, want := range g.entries {
		if got := r.entry(new([]uint32)); r.bad || !reflect.DeepEqual(got, want) {
			t.Errorf("got  %+v\nwant %+v", got, want)
		}
	}
}

func TestKnownBytesOfAnImage(t *testing.T) {
	v := newVolume(top64 - 1)
	v.fence, v.start = top64-2, top64-3
	v.logged, v.applied, v.base = top64-4, top64-5, top64-6
	v.quota.extra = top64 - 7
	v.damaged = true
	v.bootStart = knownBoot
	v.shards = knownShards
	v.log = []*record{{Record: &raid.Record{Epoch: top64 - 8, Seq: top64 - 9, BID: top64 - 10}, lsn: top64 - 11,
		dead: []bool{false, true}}}
	image := encodeImage(&imageState{version: 4, lsn: top64, vols: []*volume{v}})
	if got := hex.EncodeToString(image); got != knownImage {
		t.Errorf("got  %s\nwant %s", got, knownImage)
	}
}
