package store

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"clade/raid"
	"clade/raid/rule"
)

// twoCheckpoints returns a disk with one volume, whose checkpoints both have an appendix.
func twoCheckpoints(t *testing.T) (*Disk, *flawedDevice) {
	dev := newFlawedDevice(16 << 20)
	MustFormat(t, dev, Identity{Disk: 3}, FormatOptions{})
	d, stream := MustOpen(t, dev, Config{}), raid.Envelope{Vol: 7, Epoch: 1, Stream: 1}
	d.Step(0, []raid.DiskRequest{
		&raid.ReqShards{Envelope: stream, Shards: []raid.ShardRef{{Gen: 1, Regions: 1}}},
		&raid.ReqStart{Envelope: stream},
		&raid.ReqCommit{Envelope: stream, PeerAcks: []raid.PeerAck{{Disk: 4, Seq: 1}}},
	})
	d.SyncAll()
	MustOpen(t, dev, Config{})
	return MustOpen(t, dev, Config{}), dev
}

func TestWhatDamagedCheckpointsCost(t *testing.T) {
	var s *super
	var dev *flawedDevice
	image := func(which uint32) []byte { return dev.b[s.imageAt(which):][:pageBytes] }
	appendix := func(which uint32) int64 { return s.imageAt(which) + int64(s.appendix.off) }
	tearBoth := func() { image(0)[8]++; image(1)[8]++ }
	unreadable := func(at ...int64) { dev.unreadable = at }
	for name, c := range map[string]struct {
		harm             func()
		patient, damaged bool
		want             error
	}{
		"the newest appendix":    {func() { dev.b[appendix(s.image)]++ }, false, false, nil},
		"both appendices":        {func() { dev.b[appendix(0)]++; dev.b[appendix(1)]++ }, false, true, nil},
		"an unreadable appendix": {func() { unreadable(appendix(s.image)) }, false, false, nil},
		"it may become readable": {func() { unreadable(appendix(s.image)) }, true, false, ErrUnread},
		"both images are torn":   {tearBoth, false, true, nil},
		"the first is erased":    {func() { tearBoth(); clear(image(0)) }, false, true, nil},
		"the second is erased":   {func() { tearBoth(); clear(image(1)) }, false, true, nil},
		"both are erased":        {func() { clear(image(0)); clear(image(1)) }, false, false, ErrSuperblock},
		"both are foreign":       {func() { image(0)[1]++; image(1)[1]++ }, false, false, ErrSuperblock},
		"one is unreadable":      {func() { tearBoth(); unreadable(s.imageAt(0)) }, false, false, errMedium},
		"and a superblock":       {func() { tearBoth(); dev.b[0]++ }, false, false, ErrSuperblock},
		"torn and unreadable mirrors": {func() {
			tearBoth()
			unreadable(s.mirrorPlaces()...)
		}, false, false, ErrSuperblock},
		"a malformed image without mirrors": {func() {
			tearBoth()
			_ = clearMirrors(dev, s)
			s.imageLen--
			s.imageCRC = raid.ChecksumOf(image(s.image)[:s.imageLen])
			copy(dev.b[s.seq%2*pageBytes:], s.encode())
		}, false, false, ErrSuperblock},
	} {
		var d *Disk
		d, dev = twoCheckpoints(t)
		s = d.super
		c.harm()
		head := bytes.Clone(dev.b[:2*pageBytes])
		d, err := Open(dev, Config{Patient: c.patient})
		switch {
		case !errors.Is(err, c.want):
			t.Errorf("%s: %v, want %v", name, err, c.want)
		case err != nil && !bytes.Equal(dev.b[:2*pageBytes], head):
			t.Errorf("%s: the superblocks have changed", name)
		case err == nil && d.Inspect(nil)[0].Damaged != c.damaged:
			t.Errorf("%s: %+v", name, d.Inspect(nil))
		}
	}
}

func TestWhenTheNewestCheckpointCountsAsCorrupt(t *testing.T) {
	d, dev := twoCheckpoints(t)
	s, intact := d.super, bytes.Clone(dev.b[:d.super.journalOffset()])
	older := *s
	older.seq -= 2
	for name, harm := range map[string]func(){
		"never":                func() {},
		"a lost superblock":    func() { copy(dev.b[s.seq%2*pageBytes:], older.encode()) },
		"a corrupt superblock": func() { dev.b[s.seq%2*pageBytes+100]++ },
		"a corrupt image":      func() { dev.b[s.imageAt(s.image)+8]++ },
		"an unreadable image":  func() { dev.unreadable = []int64{s.imageAt(s.image)} },
	} {
		copy(dev.b, intact)
		dev.unreadable = nil
		if harm(); s.isWhole(dev) != (name == "never") {
			t.Errorf("%s: whole: %t", name, s.isWhole(dev))
		}
	}
}

func TestAFailedMetadataBackupKeepsThePreviousOne(t *testing.T) {
	d, dev := twoCheckpoints(t)
	for i, fails := range []bool{false, true, true, false, false, true, false} {
		before, _ := ReadCopies(dev)
		job, err := d.BeginCopy([]byte{byte(i)})
		if err != nil {
			t.Fatal(err)
		}
		if fails {
			clear(dev.b[job.end-pageBytes : job.end]) // it is torn
			d.EndCopy(job, errMedium)
		} else {
			d.EndCopy(job, job.Run())
		}
		after, _ := ReadCopies(dev)
		if len(before) > 0 && !bytes.Contains(bytes.Join(after, nil), before[0]) {
			t.Fatalf("backup %d has turned %v into %v", i, before, after)
		}
	}
	_ = d.fail(errMedium)
	if _, err := d.BeginCopy(nil); !errors.Is(err, ErrFailed) {
		t.Errorf("a failed disk returns %v", err)
	}
}

func TestACheckpointThatViolatesAnInvariantIsNotWritten(t *testing.T) {
	for name, checkpoint := range map[string]func(d *Disk) error{
		"an entry is not durable": func(d *Disk) error {
			d.jrn.log(entry{kind: entryCommit, vol: 7})
			return d.saved.make(0)
		},
		"the tail moves back": func(d *Disk) error {
			d.saved.cut(position{})
			return d.saved.writeImage(0)
		},
		"the tail passes the head": func(d *Disk) error {
			d.saved.cut(position{lsn: d.jrn.head.lsn + 1})
			return d.saved.writeImage(0)
		},
		"the image exceeds its slot": func(d *Disk) error {
			d.super.imageBytes = imageHeaderBytes
			return d.saved.make(0)
		},
	} {
		d, dev := twoCheckpoints(t)
		writes := dev.writes
		var err error
		rule.WithoutAssertions(func() { err = checkpoint(d) })
		if err == nil || dev.writes > writes {
			t.Errorf("%s: %v, after %d writes", name, err, dev.writes-writes)
		}
	}
}

func TestWhichLongWritesOutdateAReadInFlight(t *testing.T) {
	for name, c := range map[string]struct {
		pages []int64
		want  bool
	}{
		"before it":         {[]int64{4}, false},
		"after it":          {[]int64{6}, false},
		"on it, then after": {[]int64{5, 6}, true},
	} {
		read := &pendingRead{}
		read.io.P, read.io.Off = zeroBlock, 5*pageBytes
		a := reader{begun: []*pendingRead{read}, have: read}
		for _, page := range c.pages {
			a.passed(page*pageBytes, pageBytes)
		}
		if discarded := a.got(read.io.Off, pageBytes) == nil; discarded != c.want {
			t.Errorf("%s: its data is discarded: %t", name, discarded)
		}
	}
}

func TestAFullCheckpointAreaTakesNothingMore(t *testing.T) {
	for name, c := range map[string]struct {
		format   uint32
		says     string
		converts bool
	}{
		"the first format":  {FormatFirst, "checkpoint area is full", false},
		"the second format": {FormatBlank, "earlier release", true},
		"the newest format": {FormatLong, "too fragmented", true},
	} {
		_, dev := twoCheckpoints(t)
		d := MustOpen(t, dev, Config{Format: c.format})
		// Empty shards fill the image without any chunks.
		v, left := d.vols.find(7), d.super.imageBytes-d.space.stateBytes(0, 0)
		v.shards = append(v.shards, make([]shard, left/shardStateBytes-1)...)
		if _, err := d.space.allot(8, []raid.ShardRef{{Regions: 1}}); err == nil {
			t.Errorf("%s: another volume fits", name)
		}
		v.shards = append(v.shards, shard{})
		if d.super.imageBytes-d.space.stateBytes(0, 0) >= pieceStateBytes {
			v.shards[1].pieces = make([]piece, 2)
		}
		d.long.pieces = 0
		says := d.Usage().Twice
		if done, err := d.Convert(FormatLong); !strings.Contains(says, c.says) || err != nil || done != c.converts {
			t.Errorf("%s: %q; converted: %t, %v", name, says, done, err)
		}
	}
}

func TestAnAppendixLeavesOutWhatDoesNotFit(t *testing.T) {
	d, _ := twoCheckpoints(t)
	d.saved.cut(d.jrn.head)
	if got := d.saved.appendix(0, pageBytes+8); got != nil {
		t.Errorf("%d bytes in a space of 8", len(got))
	}
	acks := d.saved.appendix(0, 2*pageBytes)
	acks[4] = 99 // an unknown kind of entry
	v := d.vols.find(7)
	v.peerAcks = peerAcks{}
	if d.adoptAppendix(acks); v.peerAcks.list != nil {
		t.Errorf("a malformed appendix brings %v", v.peerAcks.list)
	}
}

func TestWriteBackThatViolatesAnInvariantFails(t *testing.T) {
	records := func(d *Disk, extent uint32) *volume {
		v, rec := d.vols.find(7), recordEntry(1, 0).rec
		rec.Blocks[0].Extent = extent
		v.push(&record{Record: rec, durable: true})
		v.durable = 1
		return v
	}
	changedMeanwhile := func(change func(v *volume)) func(d *Disk) error {
		return func(d *Disk) error {
			v := records(d, 0)
			job, _ := d.applier.begin(1, false)
			change(v)
			d.endApply(job, nil, false)
			return d.failed
		}
	}
	for name, writeBack := range map[string]func(d *Disk) error{
		"a record without a shard": func(d *Disk) error {
			records(d, 9)
			_, err := d.apply(1)
			return err
		},
		"an uncommitted record, then another": func(d *Disk) error {
			v := records(d, 0)
			return d.applier.check(&applying{parts: []applyPart{{v: &volume{log: v.log}, n: 1}, {v: v, n: 1}}})
		},
		"a block beyond the disk, then another": func(d *Disk) error {
			return d.applier.check(&applying{puts: []put{{chunk: 99}, {}}})
		},
		"a shard beyond the disk": func(d *Disk) error {
			return d.redoShards(&entry{vol: 7, shards: []shard{{ShardRef: raid.ShardRef{Regions: 1}, chunk: 99}}})
		},
		"the record has gone":   changedMeanwhile(func(v *volume) { v.log = nil }),
		"another has its place": changedMeanwhile(func(v *volume) { v.log[0] = new(*v.log[0]) }),
	} {
		d, dev := twoCheckpoints(t)
		writes := dev.writes
		var err error
		rule.WithoutAssertions(func() { err = writeBack(d) })
		if err == nil || dev.writes > writes {
			t.Errorf("%s: %v, after %d writes", name, err, dev.writes-writes)
		}
	}
}

func TestAnInterruptedCheckpointCountsIfItsSuperblockWasWritten(t *testing.T) {
	d, _ := twoCheckpoints(t)
	seq := d.super.seq
	d.saved.cut(d.jrn.head)
	if err := errors.Join(d.saved.writeImage(0), d.saved.make(0)); err != nil || d.super.seq != seq+2 {
		t.Errorf("superblock %d follows %d: %v", d.super.seq, seq, err)
	}
}

func TestAShardInTooManyPiecesEndsLongWrites(t *testing.T) {
	_, dev := twoCheckpoints(t)
	d := MustOpen(t, dev, Config{Format: FormatLong})
	d.vols.find(7).shards = append(d.vols.find(7).shards, shard{pieces: make([]piece, piecesMax)})
	if says := d.Usage().Twice; !strings.Contains(says, "too fragmented") {
		t.Errorf("the disk says %q", says)
	}
}

func TestTheEndOfADisplacedBackupLeavesItsSuccessorAlone(t *testing.T) {
	d, _ := twoCheckpoints(t)
	displaced, _ := d.BeginCopy([]byte{1})
	d.saved.spaceAfterImage(0, int(d.super.imageBytes))
	next, _ := d.BeginCopy([]byte{2})
	d.EndCopy(displaced, errMedium)
	if space := d.saved.spaceAfterImage(uint32(next.which), 0); space == int(d.super.imageBytes) {
		t.Error("a checkpoint may overwrite the backup")
	}
}

// Giving up a page loses all other blocks of its region.
func TestWhenWriteBackGivesUpUnreadableChecksums(t *testing.T) {
	for name, c := range map[string]struct {
		outage, longWrite bool
		applied           uint64
	}{
		"a bad sector":                  {false, false, 1},
		"an outage":                     {true, false, 0},
		"an outage, after a long write": {true, true, 0},
	} {
		d := loaded(t, 1)
		dev := d.dev.(*flawedDevice)
		d.pages.forget(0)
		if dev.unreadable = []int64{d.super.pageOffset(0, 0)}; c.outage {
			dev.unreadable = append(dev.unreadable, 0, pageBytes)
		}
		if c.longWrite {
			d.volume.log[0].long = []longRun{{n: 8}}
		}
		if _, err := d.apply(1); err != nil || d.stats.Applied != c.applied {
			t.Errorf("%s: %d records are in place, %v", name, d.stats.Applied, err)
		}
	}
}

// Recovery may fall back by one checkpoint. An older one can refer to chunks that were reused.
func TestTheJournalRevealsThatTwoCheckpointsAreLost(t *testing.T) {
	for lost, damaged := range map[int]bool{1: false, 2: true} {
		d := newSmallDisk(t, Config{})
		d.checkpoint()
		head := bytes.Clone(d.medium.b[:d.super.journalOffset()])
		for range lost {
			d.checkpoint()
		}
		d.write(0, 1)
		copy(d.medium.b, head)
		d.reopen()
		if d.volume().damaged != damaged {
			t.Errorf("%d lost checkpoints: damaged: %t", lost, !damaged)
		}
	}
}

func TestANewBackupTakesThePlaceOfADisplacedOne(t *testing.T) {
	for _, written := range []int{2, 3} {
		d, _ := twoCheckpoints(t)
		var newest *FillJob
		for range written {
			newest, _ = d.BeginCopy([]byte{1})
			d.EndCopy(newest, newest.Run())
		}
		d.saved.spaceAfterImage(uint32(newest.which), int(d.super.imageBytes))
		if next, err := d.BeginCopy([]byte{2}); err != nil || next.which != newest.which {
			t.Errorf("backup %d overwrites the only intact one: %v", written+1, err)
		}
	}
}
