package store

import (
	"errors"
	"testing"

	"clade/raid"
)

// stuckSector is a device whose first superblock keeps its contents, whatever is written there.
type stuckSector struct{ *flawedDevice }

func (d stuckSector) WriteAt(p []byte, off int64) (int, error) {
	if off == 0 {
		return len(p), nil
	}
	return d.flawedDevice.WriteAt(p, off)
}

func TestAConversionEndsDespiteABadSuperblock(t *testing.T) {
	for name, c := range map[string]struct {
		unreadable []int64
		stuck      bool
		want       error
	}{
		"the first stays unreadable":      {[]int64{0}, false, nil},
		"the second stays unreadable":     {[]int64{pageBytes}, false, nil},
		"one keeps the old format":        {nil, true, ErrFailed},
		"only the old format can be read": {[]int64{pageBytes}, true, ErrFailed},
	} {
		d := newSmallDisk(t, Config{})
		d.write(0, 1)
		if c.stuck {
			d.Disk = MustOpen(t, stuckSector{d.medium}, Config{})
		}
		d.medium.unreadable = c.unreadable
		d.medium.failingWrite = d.medium.writes + 100 // ends an endless loop
		done, err := d.Convert(FormatBlank)
		if done != (c.want == nil) || !errors.Is(err, c.want) || errors.Is(err, errMedium) {
			t.Errorf("%s: converted: %t, %v", name, done, err)
		} else if done {
			d.medium.unreadable = nil
			if all, _ := readSupers(d.medium); len(all) != 2 || all[1].version != FormatBlank {
				t.Errorf("%s: a superblock of the old format is left", name)
			}
			d.reopen()
			d.expect(0, 1)
		}
	}
}

// The first format wipes a large shard in steps, which must not continue in another format.
func TestAConversionWaitsForAWipe(t *testing.T) {
	d := newSmallDisk(t, Config{})
	d.write(0, 1)
	d.cfg.AtOnce = 1
	d.post(&raid.ReqWipe{})
	if done, err := d.Convert(FormatBlank); done || err != nil {
		t.Fatalf("while the Wipe waits for the journal: converted: %t, %v", done, err)
	}
	d.post(&raid.ReqFence{Envelope: raid.Envelope{Vol: 8, Epoch: 2}})
	writes := d.medium.writes
	if done, err := d.Convert(FormatBlank); done || err != nil || d.medium.writes > writes {
		t.Fatalf("during the Wipe: converted: %t, %v, after %d writes", done, err, d.medium.writes-writes)
	}
	d.idle()
	if done, err := d.Convert(FormatBlank); !done || err != nil {
		t.Fatalf("after the Wipe: converted: %t, %v", done, err)
	}
	d.reopen()
	d.expect(0, 0)
}
