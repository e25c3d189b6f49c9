package store

import (
	"bytes"
	"testing"

	"clade/raid"
)

// withoutMirrorsAndJournal returns a disk that has lost the superblocks of its last two
// checkpoints, its mirrors, and the groups that those checkpoints cover. The older image has
// volume 7, and the newer one volumes 7 and 8. The superblock is that of the newer image.
func withoutMirrorsAndJournal(t *testing.T, format uint32) (*super, *flawedDevice) {
	_, dev := twoCheckpoints(t)
	d := MustOpen(t, dev, Config{Format: format})
	supers := bytes.Clone(dev.b[:2*pageBytes])
	journal := bytes.Clone(dev.b[d.super.journalOffset():d.super.pagesOffset()])
	for _, vol := range []raid.VolumeID{7, 8} {
		addShard(d, vol)
		if err := d.saved.write(0); err != nil {
			t.Fatal(err)
		}
	}
	copy(dev.b, supers)
	copy(dev.b[d.super.journalOffset():], journal)
	if err := clearMirrors(dev, d.super); err != nil {
		t.Fatal(err)
	}
	return d.super, dev
}

func addShard(d *Disk, vol raid.VolumeID) {
	shards := []raid.ShardRef{{Extent: 1, Gen: 1, Regions: 1}}
	d.Step(0, []raid.DiskRequest{&raid.ReqShards{Envelope: raid.Envelope{Vol: vol, Disk: 3}, Shards: shards}})
	d.SyncAll()
}

func TestADiskOpensWithoutMirrorsAndJournal(t *testing.T) {
	for name, c := range map[string]struct {
		tornImages, volumes int
	}{
		"both images are intact":  {0, 2},
		"the newer image is torn": {1, 1},
		"both images are torn":    {2, 0},
	} {
		for _, format := range []uint32{FormatFirst, FormatLong} {
			s, dev := withoutMirrorsAndJournal(t, format)
			for _, which := range []uint32{s.image, 1 - s.image}[:c.tornImages] {
				dev.b[s.imageAt(which)+8]++
			}
			d := MustOpen(t, dev, Config{})
			if d.Identity() != s.Identity || len(d.Volumes()) != c.volumes {
				t.Fatalf("%s, format %d: %+v has the volumes %v", name, format, d.Identity(), d.Volumes())
			}
			addShard(d, 9)
			volumes := MustOpen(t, dev, Config{}).Inspect(nil)
			if len(volumes) != c.volumes+1 {
				t.Fatalf("%s, format %d: after a restart: %+v", name, format, volumes)
			}
			for _, v := range volumes {
				if v.Damaged != (v.Vol != 9) {
					t.Errorf("%s, format %d: after a restart: %+v", name, format, v)
				}
			}
		}
	}
}

func TestARestoredCheckpointMayBeLostAgain(t *testing.T) {
	for which := range 2 {
		_, dev := withoutMirrorsAndJournal(t, FormatLong)
		super := dev.b[which*pageBytes:][:pageBytes]
		before := bytes.Clone(super)
		if err := restoreCheckpoint(dev); err != nil {
			t.Fatal(err)
		}
		copy(super, before)
		if volumes := MustOpen(t, dev, Config{}).Inspect(nil); len(volumes) != 2 || !volumes[0].Damaged {
			t.Errorf("without the write to superblock %d: %+v", which, volumes)
		}
	}
}
