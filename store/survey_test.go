package store_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"clade/raid"
	"clade/store"
	"clade/store/disktest"
)

func TestLookMatchesTheOpenedDiskAndWritesNothing(t *testing.T) {
	for seed := range uint64(20) {
		dev := disktest.New(64<<20, seed)
		u := newUser(t, dev, 8<<20)
		u.keepCopy([]byte("state"))
		u.make(7)
		u.quiesce()
		u.prepare(7, 0, 0, rec(1, 1, 0, 1))
		u.make(8)
		u.do(&raid.ReqFence{Envelope: raid.Envelope{Vol: 8, Epoch: raid.Epoch(5 + seed)}, Shards: fourRegions})
		if seed%2 == 0 {
			u.do(&raid.ReqDelete{Envelope: raid.Envelope{Vol: 7}}) // deleted
		}
		dev.Crash()
		ops := dev.Ops()
		got, err := store.ReadSurvey(dev)
		if err != nil {
			t.Fatal(err)
		}
		if dev.Ops() != ops {
			t.Fatal("a survey has written")
		}
		u.open()
		var ids []raid.VolumeID
		for i, v := range u.d.Inspect(nil) {
			ids = append(ids, v.Vol)
			if f := got.Volumes[i]; f.ID != v.Vol || f.Fence != v.Fence || f.Damaged != v.Damaged || !slices.Equal(f.Shards, fourRegions) {
				t.Errorf("seed %d: %+v, but the open disk says %+v", seed, f, v)
			}
		}
		if !slices.Equal(ids, u.d.Volumes()) || got.Identity != u.d.Identity() || got.Damaged || len(got.Copies) != 1 {
			t.Errorf("seed %d: %+v", seed, got)
		}
	}
}

// The journal record that created a volume is corrupt, but valid records follow it.
func TestADamagedJournalIsNotMistakenForAnEmptyDisk(t *testing.T) {
	dev := disktest.New(64<<20, 1)
	u := newUser(t, dev, 8<<20)
	image := func() []byte {
		b := make([]byte, dev.Size())
		if _, err := dev.ReadAt(b, 0); err != nil {
			t.Fatal(err)
		}
		return b
	}
	before := image()
	u.do(&raid.ReqShards{Shards: fourRegions})
	after, at := image(), 0
	for bytes.Equal(before[at:at+4096], after[at:at+4096]) {
		at += 4096
	}
	u.takeover(7, 1, 0, nil, 0)
	if n, err := store.VolumesOn(dev); n != 1 || err != nil {
		t.Fatalf("%d volumes, %v", n, err)
	}
	if _, err := dev.WriteAt(make([]byte, 4096), int64(at)); err != nil {
		t.Fatal(err)
	}
	if n, err := store.VolumesOn(dev); !errors.Is(err, store.ErrJournal) {
		t.Errorf("%d volumes, %v", n, err)
	}
}
