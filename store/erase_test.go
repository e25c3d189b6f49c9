package store_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"clade/store"
	"clade/store/device"
	"clade/store/disktest"
)

func holds(t *testing.T, dev device.Device, text []byte) bool {
	t.Helper()
	all := make([]byte, dev.Size())
	if err := device.ReadFull(dev, all, 0); err != nil {
		t.Fatal(err)
	}
	return bytes.Contains(all, text)
}

// The first backups are longer than the last ones, which therefore overwrite only their ends.
func TestNoMetadataBackupSurvivesItsErasure(t *testing.T) {
	key := []byte("the key of the backups")
	for name, erase := range map[string]func(device.Device) error{"keys": store.EraseCopies, "wipe": store.Wipe} {
		dev := disktest.New(64<<20, 1)
		u := newUser(t, dev, 8<<20)
		u.make(1)
		for _, repeats := range []int{2000, 2000, 1, 1} {
			u.keepCopy(bytes.Repeat(key, repeats))
		}
		u.quiesce()
		if !holds(t, dev, key) {
			t.Fatal("the disk has no backup")
		}
		if err := erase(dev); err != nil {
			t.Fatal(err)
		}
		if dev.Crash(); holds(t, dev, key) {
			t.Errorf("%s: the key is still on the disk", name)
		}
		if n, err := store.VolumesOn(dev); name == "keys" && (err != nil || n != 1) {
			t.Errorf("after its keys were erased, the disk has %d volumes: %v", n, err)
		}
	}
}

func TestEraseLeavesOnlyZeros(t *testing.T) {
	const size = 9<<20 + 512
	path := filepath.Join(t.TempDir(), "disk")
	for _, discards := range []bool{true, false} {
		if err := os.WriteFile(path, bytes.Repeat([]byte{7}, size), 0o600); err != nil {
			t.Fatal(err)
		}
		dev, err := device.OpenFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if !discards {
			dev = struct{ device.Device }{dev}
		}
		var erased int64
		err = device.Erase(dev, func(n int64) { erased += n })
		if err != nil || erased != size || holds(t, dev, []byte{7}) {
			t.Errorf("discards: %v: %d bytes erased: %v", discards, erased, err)
		}
		dev.Close()
	}
}
