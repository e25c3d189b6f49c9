package store

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"clade/raid"
)

// replayCase is a disk with volume 7, whose journal and checkpoint a test writes directly.
type replayCase struct {
	*Disk
	dev    *flawedDevice
	config Config // for the next Open
}

func (c *replayCase) reset(t *testing.T) {
	*c = replayCase{dev: newFlawedDevice(64 << 20)}
	MustFormat(t, c.dev, Identity{Disk: 3, AttachGen: 1}, FormatOptions{JournalBytes: 4 << 20})
	c.Disk = MustOpen(t, c.dev, Config{})
	c.Step(0, []raid.DiskRequest{&raid.ReqShards{Envelope: raid.Envelope{Vol: 7, Disk: 3},
		Shards: []raid.ShardRef{{Gen: 1, Regions: 1}}}})
	c.SyncAll()
	c.Disk = MustOpen(t, c.dev, Config{})
}

// checkpoint makes an image the disk's only checkpoint.
func (c *replayCase) checkpoint(image []byte) {
	c.super.imageLen, c.super.imageCRC = uint32(len(image)), raid.ChecksumOf(image)
	copy(c.dev.b[c.super.imageAt(c.super.image):], image)
	copy(c.dev.b, bytes.Repeat(c.super.encode(), 2))
}

// image returns the present state, which claims to cover some further groups.
func (c *replayCase) image(further uint64) []byte {
	return encodeImage(&imageState{lsn: c.jrn.head.lsn - 1 + further, vols: c.vols.all})
}

func (c *replayCase) write(t *testing.T, g *group) {
	t.Helper()
	if err := formed(&c.jrn, g); err != nil {
		t.Fatal(err)
	}
}

// recordEntry returns batch 1, which fills blocks with a value.
func recordEntry(value byte, numbers ...uint32) entry {
	rec := &raid.Record{Epoch: 1, Seq: 1}
	for _, no := range numbers {
		rec.Blocks = append(rec.Blocks, raid.Block{Gen: 1, No: no, Data: bytes.Repeat([]byte{value}, pageBytes)})
	}
	return entry{kind: entryRecord, vol: 7, rec: rec}
}

func TestWhyADiskDoesNotOpen(t *testing.T) {
	var c replayCase
	unreadable := func(at ...int64) { c.dev.unreadable = at }
	newest := func() int64 { return c.super.imageAt(c.super.image) }
	newer := encodeImage(&imageState{version: formatBlank, blank: []byte{0xFF}})
	for name, test := range map[string]struct {
		prepare func()
		want    error
	}{
		"intact":                   {func() { c.config.Patient = true }, nil},
		"superseded":               {func() { c.config.AttachGen = 2 }, ErrGeneration},
		"blank":                    {func() { clear(c.dev.b[:2*pageBytes]) }, ErrNotFormatted},
		"shrunk":                   {func() { c.dev.b = c.dev.b[:63<<20] }, ErrTooSmall},
		"an unreadable superblock": {func() { unreadable(0); c.config.Patient = true }, ErrUnread},
		"an unreadable checkpoint": {func() { unreadable(newest()); c.config.Patient = true }, ErrUnread},
		"a malformed checkpoint":   {func() { c.checkpoint([]byte{1}) }, ErrSuperblock},
		"a torn checkpoint":        {func() { c.checkpoint(c.image(0)); c.dev.b[newest()+24]++ }, ErrSuperblock},
		"of another format":        {func() { c.checkpoint(newer) }, ErrSuperblock},
		"a malformed chunk set":    {func() { c.super.version = formatBlank; c.checkpoint(newer) }, ErrSuperblock},
	} {
		c.reset(t)
		test.prepare()
		if _, err := Open(c.dev, c.config); !errors.Is(err, test.want) {
			t.Errorf("%s: %v, want %v", name, err, test.want)
		}
	}
}

func TestAnAttachedDiskKeepsItsNewIdentity(t *testing.T) {
	var c replayCase
	c.reset(t)
	id := Identity{Disk: 4, AttachGen: 2}
	var percents []int
	MustOpen(t, c.dev, Config{Identity: &id, AttachGen: 2, Progress: func(p int) { percents = append(percents, p) }})
	if got := MustOpen(t, c.dev, Config{AttachGen: 2}).Identity(); got != id || !slices.Contains(percents, 50) {
		t.Errorf("identity %+v, progress %v", got, percents)
	}
}

func TestOpeningFailsWithAnyOfItsWrites(t *testing.T) {
	var c replayCase
	for write := 1; ; write++ {
		c.reset(t)
		c.jrn.log(recordEntry(1, 0))
		c.jrn.log(entry{kind: entryCommit, vol: 7, seq: 1})
		c.jrn.log(entry{kind: entryCommit, vol: 8, seq: 1}) // of a deleted volume
		c.jrn.log(entry{kind: entryFill, vol: 7, seq: 1, gen: 1, blocks: recordEntry(1, 5).rec.Blocks})
		c.SyncAll()
		copy(c.dev.b[c.dev.Size()-512:], tableMagic)
		c.dev.writes, c.dev.failingWrite = 0, write
		_, err := Open(c.dev, Config{Format: formatNewest})
		if c.dev.writes < write && err == nil {
			return
		}
		if !errors.Is(err, errMedium) {
			t.Fatalf("write %d has failed: %v", write, err)
		}
	}
}

func TestAJournalThatLacksWhatTheCheckpointNeedsIsDamaged(t *testing.T) {
	var c replayCase
	for lacks, prepare := range map[string]func(){
		"nothing": func() { c.checkpoint(c.image(0)) },
		"a group": func() { c.checkpoint(c.image(1)) },
		"a group before a later one": func() {
			first := c.jrn.base + c.jrn.head.off
			c.write(t, &group{})
			c.write(t, &group{})
			c.dev.b[first]++
		},
		"a record": func() {
			c.vols.find(7).push(&record{Record: recordEntry(1, 0).rec})
			c.checkpoint(c.image(0))
		},
	} {
		c.reset(t)
		prepare()
		if damaged := MustOpen(t, c.dev, Config{}).vols.find(7).damaged; damaged != (lacks != "nothing") {
			t.Errorf("it lacks %s, and is damaged: %v", lacks, damaged)
		}
	}
}

// The blocks of a long write are stored beside the journal.
func TestAnUnreadableLongWriteMattersOnlyUntilItIsApplied(t *testing.T) {
	var c replayCase
	for applied, want := range map[bool]error{true: nil, false: ErrUnread} {
		c.reset(t)
		e := recordEntry(1, 0)
		e.long = []longRun{{n: 1, chunk: 9}}
		g := &group{entries: []entry{e}}
		c.write(t, g)
		if !applied {
			c.vols.find(7).push(&record{Record: e.rec, lsn: g.lsn})
		}
		c.checkpoint(c.image(0))
		c.dev.unreadable = []int64{c.super.blockOffset(9, 0)}
		if _, err := Open(c.dev, Config{Patient: true}); !errors.Is(err, want) {
			t.Errorf("applied: %v, %v", applied, err)
		}
	}
}

func TestASecondCopyOfARecordRepairsOnlyItsLostBlocks(t *testing.T) {
	var c replayCase
	c.reset(t)
	c.jrn.log(recordEntry(1, 0, 1|raid.LostBlock, 2|raid.LostBlock, 3))
	c.jrn.log(recordEntry(2, 0, 1, 2|raid.LostBlock, 3|raid.LostBlock))
	c.SyncAll()
	var copies []byte
	for _, r := range MustOpen(t, c.dev, Config{}).vols.find(7).log {
		for _, b := range r.Blocks {
			copies = append(copies, b.Data[0])
		}
	}
	if !bytes.Equal(copies, []byte{1, 2, 1, 1}) {
		t.Errorf("the blocks come from the copies %v", copies)
	}
}

func TestATornLongWriteCountsOnlyIfALaterGroupProvesItDurable(t *testing.T) {
	var c replayCase
	c.reset(t)
	e, at := recordEntry(1, 0), c.jrn.head
	e.long = []longRun{{n: 1, chunk: 9}}
	for followed, g := range []*group{{entries: []entry{e}}, {}} {
		c.write(t, g)
		if _, _, _, valid, err := c.jrn.read(at); valid != (followed > 0) || err != nil {
			t.Errorf("before %d groups: valid: %v, %v", followed, valid, err)
		}
	}
}

func TestACheckpointSaysWhichRecordsAndBlocksAreAlive(t *testing.T) {
	var c replayCase
	for _, applied := range []bool{false, true} {
		c.reset(t)
		e, dead := recordEntry(1, 0, 1, 2), []bool{true, false, true}
		if !applied {
			c.vols.find(7).push(&record{Record: e.rec, dead: dead})
		}
		c.jrn.log(e)
		c.SyncAll()
		c.checkpoint(c.image(0))
		v := MustOpen(t, c.dev, Config{}).vols.find(7)
		if v.damaged || (len(v.log) == 0) != applied || (!applied && !slices.Equal(v.log[0].dead, dead)) {
			t.Errorf("applied: %v, damaged: %v, records: %+v", applied, v.damaged, v.log)
		}
	}
}

func TestAReplayKnowsWhetherAResyncHasEnded(t *testing.T) {
	var c replayCase
	for _, base := range []raid.Seq{0, 9} {
		c.reset(t)
		c.jrn.log(c.vols.find(7).streamEntry())
		if base > 0 {
			c.jrn.log(entry{kind: entryFill, vol: 7, seq: base, last: true})
		}
		c.SyncAll()
		if v := MustOpen(t, c.dev, Config{}).vols.find(7); v.base != base || v.held.unfinished() != (base == 0) {
			t.Errorf("complete up to %d, want %d; the resync: %+v", v.base, base, v.held)
		}
	}
}

// Its blocks must not be overwritten before a later group proves that group durable.
func TestAVolumeKnowsTheGroupOfItsLastLongWrite(t *testing.T) {
	var c replayCase
	c.reset(t)
	e, v := recordEntry(1, 0), c.vols.find(7)
	e.long = []longRun{{n: 1, chunk: 9}}
	v.push(&record{Record: e.rec})
	c.jrn.log(e)
	if g := c.jrn.beginGroup().g; v.long.lsn != g.lsn {
		t.Errorf("group %d, want %d", v.long.lsn, g.lsn)
	}
}
