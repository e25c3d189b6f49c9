package store

import (
	"errors"
	"slices"
	"testing"

	"clade/raid"
)

// An image has no checksum of its own. Without superblocks, only the list behind it tells whether
// it is whole.
func TestASalvageUsesOnlyWholeImages(t *testing.T) {
	const fenceAt = imageHeaderBytes + 8
	for name, c := range map[string]struct {
		harm func(d *smallDisk, newest, older int64)
		want error
	}{
		"the newest is corrupt": {func(d *smallDisk, newest, _ int64) { d.medium.b[newest+fenceAt] = 9 }, nil},
		"the older one is":      {func(d *smallDisk, _, older int64) { d.medium.b[older+fenceAt] = 9 }, nil},
		"both are": {func(d *smallDisk, newest, older int64) {
			d.medium.b[newest+fenceAt], d.medium.b[older+fenceAt] = 9, 9
		}, ErrSuperblock},
	} {
		d := newSmallDisk(t, Config{})
		d.write(0, 1)
		d.checkpoint()
		d.checkpoint()
		c.harm(d, d.super.imageAt(d.super.image), d.super.imageAt(1-d.super.image))
		clear(d.medium.b[:2*pageBytes])
		_ = clearMirrors(d.medium, d.super)
		repair, err := FindRemains(d.medium).Plan(d.medium, smallIdentity)
		if err == nil {
			err = repair.Write(d.medium)
		}
		if !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		} else if err == nil {
			d.reopen()
			if d.volume().fence != 1 {
				t.Fatalf("%s: the fence is %d", name, d.volume().fence)
			}
			d.expect(0, 1)
		}
	}
}

// No later group shows the loss.
func TestASurveyNoticesThatTheJournalEndsBeforeItsCheckpoint(t *testing.T) {
	for name, c := range map[string]struct {
		groups uint64 // that the checkpoint covers, and the journal lacks
		record bool   // likewise
	}{
		"nothing is missing": {0, false},
		"a group":            {1, false},
		"a record":           {0, true},
	} {
		var disk replayCase
		disk.reset(t)
		if c.record {
			disk.vols.find(7).push(&record{Record: recordEntry(1, 0).rec, lsn: 1})
		}
		disk.checkpoint(disk.image(c.groups))
		survey, err := ReadSurvey(disk.dev)
		if want := c.record || c.groups > 0; err != nil || survey.Damaged != want || survey.Volumes[0].Damaged != want {
			t.Errorf("%s: %+v, %v", name, survey, err)
		}
	}
}

// If the replacement becomes corrupt too, the checkpoint before both still has all it needs.
func TestReplacingACorruptCheckpointKeepsTheOlderOneUsable(t *testing.T) {
	d := newSmallDisk(t, Config{})
	d.checkpoint()
	d.checkpoint()
	corruptNewest := func() { d.medium.b[d.super.seq%2*pageBytes+100]++ }
	corruptNewest()
	d.Tick(rotNs)
	d.checkpoint()
	d.write(0, 1)
	corruptNewest()
	d.reopen()
	d.expect(0, 1)
}

// The drive has lost the second version of a new page. Block 0 is unreadable only during Open, so
// its checksum has to come from the first version.
func TestARestoredPageKeepsTheChecksumsOfItsSurvivingVersion(t *testing.T) {
	d := newSmallDisk(t, Config{Format: FormatBlank})
	d.write(0, 1)
	d.reopen()
	copies := d.pageCopies()
	first := slices.Clone(copies)
	d.write(1, 1)
	d.reopen()
	copy(copies, first)
	d.medium.unreadable = []int64{d.super.blockOffset(0, 0)}
	d.reopen()
	d.medium.unreadable = nil
	d.expect(0, 1)
	d.expect(1, 2)
	if bad := d.pages.badRuns(d.volume()); !slices.Equal(bad, []raid.BadRun(nil)) {
		t.Errorf("it asks for a repair of %v", bad)
	}
}

func TestASurveySkipsTheAcknowledgementsOfOtherDisks(t *testing.T) {
	d := newSmallDisk(t, Config{})
	write := d.next(0, 1)
	write.PeerAcks = []raid.PeerAck{{Disk: 4, Seq: 9}}
	d.do(write)
	survey, err := ReadSurvey(d.medium)
	if err != nil || len(survey.Volumes) != 2 || survey.Volumes[0].LastSeq != 1 {
		t.Errorf("%+v, %v", survey, err)
	}
}
