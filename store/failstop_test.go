package store

import (
	"errors"
	"testing"

	"clade/raid/rule"
)

// S7: the kernel may have dropped data, so a later checkpoint could free records that are not in
// place.
func TestAFailedWriteIsTheLastOne(t *testing.T) {
	for name, run := range map[string]func(d loadedDisk) error{
		"a group on a crowded journal": func(d loadedDisk) error {
			d.jrn.log(entry{kind: entryCommit, vol: 7})
			job := d.BeginSync()
			d.EndSync(job, job.Run())
			return d.Failed()
		},
		"a group before the journal is freed": func(d loadedDisk) error {
			d.jrn.log(entry{kind: entryCommit, vol: 7})
			return d.reclaim()
		},
		"a job before further records": func(d loadedDisk) error {
			_, _ = d.applier.begin(1, false)
			_, err := d.apply(1)
			return err
		},
		"a job before a Fill": func(d loadedDisk) error {
			_, _ = d.applier.begin(1, false)
			d.fillWaits(9)
			d.applier.waiting[0].e.blocks = recordEntry(1, 0).rec.Blocks
			return d.settleApply()
		},
	} {
		d := loaded(t, 9)
		d.failNextWrite()
		dev := d.dev.(*flawedDevice)
		if err := run(d); !errors.Is(err, errMedium) || dev.writes != dev.failingWrite {
			t.Errorf("%s: %d further writes, %v", name, dev.writes-dev.failingWrite, err)
		}
	}
}

func TestAFailedDiskDoesNotContinueItsCheckpoint(t *testing.T) {
	d := newSmallDisk(t, Config{})
	d.write(0, 1)
	if _, err := d.apply(1); err != nil {
		t.Fatal(err)
	}
	d.saved.cut(d.jrn.oldestStart())
	d.saved.durable(&group{lsn: d.saved.cp.lsn})
	d.post(d.next(1, 1))
	writes := d.medium.writes
	if out := d.EndSync(d.BeginSync(), errMedium); len(out) > 0 || d.medium.writes > writes {
		t.Errorf("%d writes, and the replies %+v", d.medium.writes-writes, out)
	}
}

func TestAWipeInStepsStopsAtFailedWriteBack(t *testing.T) {
	d := loaded(t, 1)
	_, _ = d.applier.begin(1, false)
	d.space.jobs = []*freshJob{{vol: 7, wipe: true, shards: d.volume.shards, finish: func(*Disk) {}}}
	d.failNextWrite()
	dev := d.dev.(*flawedDevice)
	if _, err := d.freshOn(); !errors.Is(err, errMedium) || dev.writes != dev.failingWrite {
		t.Errorf("%d further writes, %v", dev.writes-dev.failingWrite, err)
	}
}

// The record is not committed, so it has to be copied to the journal before its chunk is freed.
func TestFreeingTheChunksOfLongWritesStopsAtAnyFailedWrite(t *testing.T) {
	for failing := 1; ; failing++ {
		d := newSmallDisk(t, Config{Format: FormatLong})
		write := d.next(0, longBlocks)
		write.Commit = 0
		d.do(write)
		d.medium.writes, d.medium.failingWrite = 0, failing
		err := d.drainLongWrites()
		if d.medium.writes < failing {
			if err != nil || d.vols.long() {
				t.Errorf("without a failure: the record is outside the journal: %t, %v", d.vols.long(), err)
			}
			return
		}
		if !errors.Is(err, errMedium) || d.medium.writes > failing {
			t.Errorf("write %d fails: %d further writes, %v", failing, d.medium.writes-failing, err)
		}
	}
}

func TestCopyingForwardNeverOverwritesTheJournalsTail(t *testing.T) {
	d := loaded(t, 1)
	d.jrn.tail.off = d.jrn.head.off + 2*pageBytes
	dev := d.dev.(*flawedDevice)
	writes := dev.writes
	rule.WithoutAssertions(func() {
		if err := d.jrn.copyWhile(func() bool { return true }); err == nil || dev.writes > writes {
			t.Errorf("%d writes, %v", dev.writes-writes, err)
		}
	})
}
