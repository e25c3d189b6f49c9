package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"clade/raid"
)

func plannedSuper(t *testing.T, size int64) *super {
	t.Helper()
	s, err := plan(size, 0)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestASuperblockWithAnImpossibleGeometryIsRejected(t *testing.T) {
	for name, change := range map[string]func(s *super){
		"a huge device":            func(s *super) { s.deviceBytes = 1 << 57 },
		"images that overflow":     func(s *super) { s.imageBytes = 1 << 63 },
		"a journal that overflows": func(s *super) { s.journalBytes = 1 << 63 },
		"regions that overflow":    func(s *super) { s.regions = 1 << 63 },
		"unaligned images":         func(s *super) { s.imageBytes -= 512 },
		"an unaligned journal":     func(s *super) { s.journalBytes -= 512 },
		"a tiny journal":           func(s *super) { s.journalBytes = pageBytes },
		"a third image":            func(s *super) { s.image = 2 },
		"an image beyond its slot": func(s *super) { s.imageLen = uint32(s.imageBytes) + 1 },
		"an appendix beyond its slot": func(s *super) {
			s.appendix = appendixRef{off: uint32(s.imageBytes), length: 1}
		},
		"an unaligned tail":             func(s *super) { s.tail.off = 512 },
		"a tail beyond the journal":     func(s *super) { s.tail.off = int64(s.journalBytes) + pageBytes },
		"regions beyond the device end": func(s *super) { s.regions += 2 },
	} {
		s := plannedSuper(t, 64<<20)
		change(s)
		if _, err := decodeSuper(s.encode()); !errors.Is(err, ErrSuperblock) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestWhyNoSuperblockCounts(t *testing.T) {
	intact, blank := plannedSuper(t, 64<<20).encode(), make([]byte, pageBytes)
	version := func(n byte) []byte {
		b := slices.Clone(intact)
		b[12] = n
		resum(b, 8, 12)
		return b
	}
	corrupt := slices.Concat(intact[:pageBytes-1], []byte{1})
	for name, c := range map[string]struct {
		head []byte
		want error // nil: an error that leads to no repair
	}{
		"a tiny device":         {intact, ErrNotFormatted},
		"the first is corrupt":  {slices.Concat(corrupt, blank), ErrSuperblock},
		"the second is corrupt": {slices.Concat(blank, corrupt), ErrSuperblock},
		"an earlier format":     {slices.Concat(version(formatVersion-1), blank), nil},
		"a later format":        {slices.Concat(blank, version(formatNewest+1)), nil},
	} {
		_, err := ReadIdentity(&sliceDevice{c.head})
		repairable := errors.Is(err, ErrSuperblock) || errors.Is(err, ErrNotFormatted)
		if err == nil || repairable != (c.want != nil) || (repairable && !errors.Is(err, c.want)) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

func TestMalformedChunkSetsAreRejected(t *testing.T) {
	for name, b := range map[string][]byte{
		"empty":               {},
		"an unknown encoding": {chunkBits + 1, 64},
		"too few bits":        {chunkBits, 0},
		"a truncated run":     {chunkRuns, 0x80},
		"a run past the end":  {chunkRuns, 1, 100},
		"too few runs":        {chunkRuns, 1, 2},
	} {
		if _, ok := decodeChunkSet(b, 64); ok {
			t.Errorf("%s is accepted", name)
		}
	}
}

func TestMalformedEntriesAreRejected(t *testing.T) {
	long := func(runs ...longRun) entry {
		rec := &raid.Record{Blocks: slices.Repeat([]raid.Block{{Data: zeroBlock}}, 300)}
		return entry{kind: entryRecord, rec: rec, long: runs}
	}
	inPieces := func(pieces ...piece) entry {
		s := shard{ShardRef: raid.ShardRef{Regions: 4}, pieces: append([]piece{{}}, pieces...)}
		return entry{kind: entryShards, shards: []shard{s}}
	}
	for name, c := range map[string]struct {
		entry entry
		valid bool
	}{
		"two long runs":           {long(longRun{n: 256}, longRun{from: 256, n: 44}), true},
		"overlapping runs":        {long(longRun{n: 8}, longRun{from: 7, n: 8}), false},
		"an empty run":            {long(longRun{}), false},
		"a run beyond a region":   {long(longRun{n: 257}), false},
		"a run beyond the record": {long(longRun{from: 290, n: 11}), false},
		"three pieces":            {inPieces(piece{1, 9}, piece{3, 5}), true},
		"pieces out of order":     {inPieces(piece{3, 9}, piece{1, 5}), false},
		"a piece beyond the end":  {inPieces(piece{4, 9}), false},
		"a piece in a huge chunk": {inPieces(piece{1, 1 << piecesShift}), false},
		"a fence":                 {entry{kind: entryFence}, true},
		"an unknown kind":         {entry{kind: 99}, false},
	} {
		var w buf
		w.entry(&c.entry)
		for _, b := range [][]byte{w.b, w.b[:len(w.b)-1]} {
			r := view{b: b}
			if r.entry(new([]uint32)); r.bad == (c.valid && len(b) == len(w.b)) {
				t.Errorf("%s, %d of %d bytes: rejected: %t", name, len(b), len(w.b), r.bad)
			}
		}
	}
}

func TestNothingIsDecodedAfterAFailure(t *testing.T) {
	r := view{b: []byte{1, 1}}
	if r.u32(); r.u8() != 0 || r.take(1) != nil {
		t.Error("the rest of a truncated field is taken for the next one")
	}
}

func TestALongWriteOutsideItsPlaceCountsAsTorn(t *testing.T) {
	s := plannedSuper(t, 64<<20)
	for name, c := range map[string]struct {
		first uint32
		chunk uint64
	}{"beyond the disk": {0, s.regions}, "beyond its region": {255, 0}} {
		e := recordEntry(0, c.first, c.first+1)
		e.long = []longRun{{n: 2, chunk: c.chunk}}
		j := journal{super: s} // it must not read
		if torn, err := j.readBeside([]entry{e}); !torn || err != nil {
			t.Errorf("%s: torn: %t, %v", name, torn, err)
		}
	}
}

func TestAMalformedListOfRecentPagesEndsAtItsLastValidEntry(t *testing.T) {
	var valid recentPages
	valid.add(&page{chunk: 3, changed: []blockPrint{{255, 7}}}, 1)
	for name, rest := range map[string][]byte{
		"a truncated number":    {4, 1, 0x80},
		"a run beyond a region": {4, 1, 1, 0, 1, 255, 1, 0, 0, 0, 0, 0, 0, 0, 0},
		"a truncated run":       {4, 1, 1, 0, 1, 0, 1, 0, 0, 0, 0},
	} {
		var l recentPages
		if l.adopt(slices.Concat(valid.encoded, rest)); !bytes.Equal(l.encoded, valid.encoded) {
			t.Errorf("%s: the list is %v", name, l.encoded)
		}
	}
}

func TestWhichCopyOfAPageCounts(t *testing.T) {
	const interrupted = 9 // the stamp of the checkpoint
	id := pageID{vol: 1}
	copyOf := func(version, stamp uint64, corruptAt int) []byte {
		b := make([]byte, pageBytes)
		(&page{id: id, version: version, stamp: stamp, rseq: raid.Seq(version)}).encode(b)
		if corruptAt >= 0 {
			b[corruptAt]++
		}
		return b
	}
	const intact, magic, header, body = -1, 0, 50, 600
	for name, c := range map[string]struct {
		first, second []byte
		attempt       uint64
		want          raid.Seq // the version that counts, or the date of a bad page
		bad           bool
	}{
		"the first is newer":        {copyOf(5, 8, intact), copyOf(4, 7, intact), 0, 5, false},
		"the second is newer":       {copyOf(4, 7, intact), copyOf(5, 8, intact), 0, 5, false},
		"of a new disk":             {copyOf(0, 1, intact), copyOf(0, 1, intact), 0, 0, false},
		"the older one is corrupt":  {copyOf(4, 7, body), copyOf(5, 8, intact), 0, 5, true},
		"likewise, in a replay":     {copyOf(4, 7, body), copyOf(5, 8, intact), interrupted, 5, false},
		"the newer one is corrupt":  {copyOf(4, 7, intact), copyOf(5, 8, body), interrupted, 5, true},
		"the newer one is torn":     {copyOf(4, 7, intact), copyOf(5, interrupted, body), interrupted, 4, false},
		"torn over a later version": {copyOf(4, 7, intact), copyOf(6, interrupted, body), interrupted, 6, true},
		"a corrupt header":          {copyOf(4, 7, intact), copyOf(3, 6, header), interrupted, 4, true},
		"no magic number":           {copyOf(3, 6, magic), copyOf(4, 7, intact), interrupted, 4, true},
		"the other was just made":   {copyOf(4, interrupted, intact), copyOf(3, 6, header), interrupted, 4, false},
	} {
		p := decodePages(slices.Concat(c.first, c.second), 0, id, c.attempt)
		headersValid := c.first[magic] == c.second[magic] && c.first[header] == c.second[header]
		if p.bad != c.bad || p.rseq != c.want || p.dated != (c.bad && headersValid) {
			t.Errorf("%s: bad: %t, dated: %t, changed at %d", name, p.bad, p.dated, p.rseq)
		}
	}
}

// headOnly returns a device with the superblocks and images of a small disk.
func headOnly(t *testing.T) (*super, *flawedDevice) {
	s := plannedSuper(t, 64<<20)
	s.imageBytes = 4 * pageBytes
	return s, newFlawedDevice(int(s.journalOffset()))
}

func TestOnlyAnIntactMetadataBackupIsReturned(t *testing.T) {
	s, dev := headOnly(t)
	end, le := s.backupEnd(0), binary.LittleEndian
	last := dev.b[end-pageBytes : end]
	resealed := func(at int, value uint32) func() {
		return func() {
			le.PutUint32(last[at:], value)
			resum(last[:copyLastBytes], 8, 12)
		}
	}
	for name, harm := range map[string]func(){
		"none":             func() {},
		"its magic number": func() { last[0]++ },
		"its seq":          func() { last[16]++ },
		"its data":         func() { dev.b[end-2*pageBytes]++ },
		"unreadable data":  func() { dev.unreadable = []int64{end - 2*pageBytes} },
		"a later version":  resealed(12, copyVersion+1),
		"of another disk":  resealed(24, 1),
		"longer than a slot": func() {
			le.PutUint32(last[44:], raid.ChecksumOf(make([]byte, 4*pageBytes)))
			resealed(40, 4*pageBytes)()
		},
	} {
		dev.unreadable = nil
		copy(dev.b[end-2*pageBytes:], encodeCopy(make([]byte, 100), 7, s.UUID))
		harm()
		if b, _ := s.readBackup(dev, 0); (b != nil) != (name == "none") {
			t.Errorf("harm: %s; %d bytes are returned", name, len(b))
		}
	}
}

func TestResyncProgressCountsOnlyIfItBelongsToTheCheckpoint(t *testing.T) {
	state := heldState{runs: make([]heldRun, 3), blocks: make([]heldBlocks, 2), streams: make([]heldStream, 1),
		names: make([]listEntry, 1)}
	for name, c := range map[string]struct {
		space int
		harm  func(s *super, dev *flawedDevice)
		want  [4]int
	}{
		"intact":                 {pageBytes, nil, [4]int{3, 2, 1, 1}},
		"space for one run":      {state.bytes() + heldRunBytes, nil, [4]int{1, 0, 1, 1}},
		"no space for streams":   {state.bytes() - 1, nil, [4]int{}},
		"of an older checkpoint": {pageBytes, func(s *super, _ *flawedDevice) { s.seq += 2 }, [4]int{}},
		"of another image":       {pageBytes, func(s *super, _ *flawedDevice) { s.imageCRC++ }, [4]int{}},
		"a corrupt run":          {pageBytes, func(_ *super, d *flawedDevice) { d.b[imageOffset+30]++ }, [4]int{}},
		"an unreadable run": {
			pageBytes, func(_ *super, d *flawedDevice) { d.unreadable = []int64{imageOffset + 30} }, [4]int{}},
		"a list beyond its slot": {pageBytes, func(s *super, _ *flawedDevice) { s.imageBytes = 100 }, [4]int{}},
	} {
		s, dev := headOnly(t)
		copy(dev.b[imageOffset:], encodeHeld(state, s, c.space))
		if c.harm != nil {
			c.harm(s, dev)
		}
		h := readHeld(dev, s)
		if got := [4]int{len(h.runs), len(h.blocks), len(h.streams), len(h.names)}; got != c.want {
			t.Errorf("%s: lists of %v entries, want %v", name, got, c.want)
		}
	}
}

func TestStoredListsAboutUnknownShardsAreIgnored(t *testing.T) {
	v, known := newVolume(1), shardID{gen: 1}
	v.shards = []shard{{ShardRef: raid.ShardRef{Gen: 1, Regions: 2}}}
	(&volumes{all: []*volume{v}}).keepHeld(heldState{
		runs:    []heldRun{{vol: 2, shard: known, n: 1}, {vol: 1, n: 1}, {vol: 1, shard: known, first: 1, n: 2}},
		blocks:  []heldBlocks{{vol: 2, region: regionID{shardID: known}}, {vol: 1}},
		streams: []heldStream{{vol: 2}},
		names:   []listEntry{{vol: 2, disk: 1}},
	})
	if v.held.unfinished() || v.inSyncList != nil {
		t.Errorf("the volume has %+v and %+v", v.held, v.inSyncList)
	}
}

func TestMirrorsAndMarksOverlapNothing(t *testing.T) {
	for size := int64(16 << 20); size < 400<<20; size += 1<<20 + 20*pageBytes {
		s := plannedSuper(t, size)
		mirrors, pagesEnd := s.mirrorPlaces(), s.pageOffset(s.regions, 0)
		areas := [][2]int64{{0, pagesEnd}, {s.dataOffset(0), s.dataOffset(s.regions)},
			{max(size-endBytes, s.dataOffset(s.regions)), size},
			{mirrors[0], mirrors[0] + mirrorBytes}, {mirrors[1], mirrors[1] + mirrorBytes},
			{s.markPlace(), s.markPlace() + pageBytes}}
		slices.SortFunc(areas, func(a, b [2]int64) int { return slices.Compare(a[:], b[:]) })
		for i := 1; i < len(areas); i++ {
			if areas[i][0] < areas[i-1][1] {
				t.Fatalf("%d bytes: %v overlaps %v", size, areas[i], areas[i-1])
			}
		}
		fitsBoth := s.dataOffset(0)-pagesEnd >= mirrorBytes && size-endBytes-s.dataOffset(s.regions) >= mirrorBytes
		if fitsBoth && (mirrors[0] != pagesEnd || mirrors[1] != s.dataOffset(s.regions)) {
			t.Fatalf("%d bytes: the mirrors are at %v, not at both ends", size, mirrors)
		}
	}
}

func TestASalvagePrefersCompletenessToRecency(t *testing.T) {
	repair := func(whole bool, newest, seq uint64) *Repair {
		return &Repair{Whole: whole, newest: newest, super: &super{seq: seq}}
	}
	for name, c := range map[string][2]*Repair{
		"any to none":                   {repair(false, 1, 1), nil},
		"a whole journal":               {repair(true, 1, 1), repair(false, 9, 9)},
		"more groups":                   {repair(true, 9, 1), repair(true, 1, 9)},
		"more groups, if none is whole": {repair(false, 9, 1), repair(false, 1, 9)},
		"the later checkpoint":          {repair(true, 9, 2), repair(true, 9, 1)},
	} {
		if better(c[0], c[1]) != c[0] || better(c[1], c[0]) != c[0] {
			t.Errorf("it does not prefer %s", name)
		}
	}
}

func TestACheckFindsShardsThatClaimTheWrongChunks(t *testing.T) {
	for name, c := range map[string]struct {
		second uint64
		want   int
	}{"adjacent": {4, 0}, "overlapping": {3, 1}, "beyond the disk": {7, 1}} {
		v, ref := newVolume(1), raid.ShardRef{Regions: 4}
		v.shards = []shard{{ShardRef: ref}, {ShardRef: ref, chunk: c.second}}
		var report CheckReport
		(&space{super: &super{regions: 10}, vols: &volumes{all: []*volume{v}}}).checkOwners(&report)
		if len(report.Damage) != c.want {
			t.Errorf("%s: %+v", name, report.Damage)
		}
	}
}

// S20: a torn long write would count as acknowledged.
func TestOnlyItsSuccessorProvesThatAGroupWasDurable(t *testing.T) {
	for name, change := range map[string]func(j *journal, dev *flawedDevice, next *position){
		"the successor":      func(*journal, *flawedDevice, *position) {},
		"another group":      func(_ *journal, _ *flawedDevice, next *position) { next.lsn++ },
		"another history":    func(_ *journal, _ *flawedDevice, next *position) { next.chain++ },
		"of an earlier life": func(j *journal, _ *flawedDevice, _ *position) { j.incarnation++ },
		"a corrupt header":   func(_ *journal, dev *flawedDevice, _ *position) { dev.b[100]++ },
	} {
		j, dev := journalWith(t, someGroup())
		next := position{lsn: 5}
		if change(j, dev, &next); j.begins(next) != (name == "the successor") {
			t.Errorf("%s proves it: %t", name, j.begins(next))
		}
	}
}

func TestALayoutWithoutGapsHasNoMirrors(t *testing.T) {
	s, dev := headOnly(t)
	s.regions = 0
	s.journalBytes += uint64(s.dataOffset(0) - s.pagesOffset())
	s.deviceBytes = uint64(s.dataOffset(0))
	if err := s.writeMirror(dev, nil); err != nil || dev.writes > 0 || s.mirrorPlaces() != nil {
		t.Errorf("%d writes at %v: %v", dev.writes, s.mirrorPlaces(), err)
	}
	if same, err := (&Disk{super: s, dev: dev}).IsOn(dev); same || err != nil || dev.writes > 0 {
		t.Errorf("%d marks are written: %v", dev.writes, err)
	}
}

// The journal has groups 3 to 6, of three lives, and group 9 of a fourth.
func TestWhereASalvagedJournalMayBegin(t *testing.T) {
	type tail struct{ lsn, life uint64 }
	var groups []foundGroup
	for _, g := range []tail{{3, 2}, {4, 2}, {5, 2}, {6, 3}, {6, 1}, {9, 4}} {
		groups = append(groups, foundGroup{position: position{lsn: g.lsn}, incarnation: g.life})
	}
	for name, c := range map[string]struct {
		covered, oldestRecord uint64
		want                  []tail
	}{
		"after the image":        {4, 0, []tail{{5, 4}, {5, 2}}},
		"where no group follows": {9, 0, []tail{{10, 4}}},
		"at an unapplied record": {5, 4, []tail{{4, 3}, {4, 4}}},
		"on a new disk":          {0, 0, []tail{{1, 4}}},
	} {
		img := &imageState{lsn: c.covered}
		if c.oldestRecord > 0 {
			img.alive = map[aliveID]aliveRecord{{}: {aliveID: aliveID{lsn: c.oldestRecord}}}
		}
		var got []tail
		for _, g := range tails(img, groups) {
			got = append(got, tail{g.lsn, g.incarnation})
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestATruncatedPageIsRejected(t *testing.T) {
	b := make([]byte, pageBytes)
	(&page{}).encode(b)
	if _, ok := decodePage(b[:512:512], pageID{}); ok {
		t.Error("a sector is taken for a page of checksums")
	}
	if _, err := decodeSuper(plannedSuper(t, 64<<20).encode()[:512:512]); err == nil {
		t.Error("a sector is taken for a superblock")
	}
}
