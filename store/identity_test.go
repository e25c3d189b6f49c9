package store_test

import (
	"testing"

	"clade/raid"
	"clade/store"
	"clade/store/disktest"
)

// TestADiskMovesAfterAPowerCut in the midst of a checkpoint: its superblock is there, its image is not, and so the one before counts.
func TestADiskMovesAfterAPowerCut(t *testing.T) {
	for _, attach := range []bool{false, true} {
		mem := disktest.New(64<<20, 1)
		u := newVolume(t, mem)
		u.prepare(7, 0, 0, rec(1, 1, 0, 1))
		u.do(&raid.ReqCommit{Envelope: raid.Envelope{Epoch: 1, Stream: 1}, Commit: 1, Touch: 1})
		left := mem.Clone(1) // what the power cut leaves
		for i, before := int64(10), u.d.Status().Checkpoints; u.d.Status().Checkpoints == before; i++ {
			u.background(i * 1e9)
		}
		supers := make([]byte, 8192)
		_, _ = mem.ReadAt(supers, 0)
		_, _ = left.WriteAt(supers, 0)
		if attach {
			if err := store.SetIdentity(left, store.Identity{Cluster: [16]byte{1}, UUID: [16]byte{2}, Disk: 3, AttachGen: 1}); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := store.Open(left, store.Config{}); err != nil {
			t.Errorf("attached %v: %v", attach, err)
		}
	}
}

// A creation that is repeated formats the disk with the same UUID, so the journal's old groups
// still look like its own.
func TestOldGroupsDoNotDamageAFormattedDisk(t *testing.T) {
	mem := disktest.New(64<<20, 1)
	u := newVolume(t, mem)
	for id := range raid.VolumeID(4) {
		u.open()
		u.make(8 + id)
	}
	id := u.d.Identity()
	store.MustFormat(t, mem, id, store.FormatOptions{JournalBytes: 8 << 20, Force: true})
	if err := store.FinishFormat(mem, id); err != nil {
		t.Fatal(err)
	}
	reopened(t, mem).make(7)
	if volumes := reopened(t, mem).d.Inspect(nil); len(volumes) != 1 || volumes[0].Damaged {
		t.Errorf("%+v", volumes)
	}
}
