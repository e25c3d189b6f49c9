//go:build linux

package store

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"

	"clade/integration/need"
	"clade/store/device"
)

// tool runs a program that the test cannot do without.
func tool(t *testing.T, stdin, name string, args ...string) string {
	t.Helper()
	if _, err := exec.LookPath(name); err != nil {
		need.Missing(t, name)
	}
	cmd := exec.Command(name, args...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	var ended *exec.ExitError
	if err != nil && !errors.As(err, &ended) {
		t.Fatal(err)
	}
	return string(out)
}

// After formatting or wiping, libblkid finds no signature at either end of the device.
func TestNoSignatureIsLeft(t *testing.T) {
	path := blockDevice(t, 64<<20)
	for _, made := range [][]string{{"sgdisk", "-n", "1:0:0", path}, {"mkfs.ext4", "-qF", path}, {"mkswap", path}} {
		for name, again := range map[string]func(device.Device) error{"wipe": Wipe, "format": func(dev device.Device) error {
			return Format(dev, Identity{UUID: [16]byte{2}, Disk: 3}, FormatOptions{Force: true})
		}} {
			tool(t, "", made[0], made[1:]...)
			if tool(t, "", "wipefs", "-n", path) == "" {
				t.Fatalf("%s has left nothing to remove", made[0])
			}
			dev := mustOpenFile(t, path)
			if err := errors.Join(again(dev), dev.Close()); err != nil {
				t.Fatal(err)
			}
			if left := tool(t, "", "wipefs", "-n", path) + tool(t, "", "blkid", "-p", path); left != "" {
				t.Errorf("%s after %s: %s", name, made[0], left)
			}
		}
	}
}

// gdisk restores the partition table from the backup at the end of the disk, which an earlier
// release left in place.
func TestADiskThatGdiskHasRepaired(t *testing.T) {
	path := CreateTempFile(t, 64<<20)
	tool(t, "", "sgdisk", "-n", "1:0:0", path)
	old, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	dev := mustOpenFile(t, path)
	id := Identity{Cluster: [16]byte{1}, UUID: [16]byte{2}, Disk: 3}
	MustFormat(t, dev, id, FormatOptions{Force: true})
	MustOpen(t, dev, Config{})
	end := dev.Size() - 33*512
	if _, err := dev.WriteAt(old[end:], end); err != nil {
		t.Fatal(err)
	}
	if err := dev.Close(); err != nil {
		t.Fatal(err)
	}
	said := tool(t, "1\nr\nb\nc\nY\nw\nY\n", "gdisk", path)
	dev = mustOpenFile(t, path)
	defer dev.Close()
	left := FindRemains(dev)
	if left == nil || left.Identity != id || left.Covered != "a partition table" {
		t.Fatalf("%+v is left after gdisk has said:\n%s", left, said)
	}
	plan, err := left.Plan(dev, Identity{})
	if err != nil || !plan.Whole {
		t.Fatalf("%+v, %v", plan, err)
	}
	if err := plan.Write(dev); err != nil {
		t.Fatal(err)
	}
	d, err := Open(dev, Config{})
	if err != nil || d.Identity() != id {
		t.Fatalf("after the repair: %v", err)
	}
	if out := tool(t, "1\n", "gdisk", "-l", path); strings.Contains(out, "GPT: present") || strings.Contains(out, "GPT: damaged") {
		t.Errorf("a table is left:\n%s", out)
	}
}

func TestABlockThatLooksLikeAPartitionTableIsNotCleared(t *testing.T) {
	s := plannedSuper(t, 16<<20)
	dev := newFlawedDevice(int(s.dataOffset(s.regions)))
	copy(dev.b[dev.Size()-512:], tableMagic)
	if err := clearBackupTable(dev, s); err != nil || dev.writes > 0 {
		t.Errorf("%d writes to the last region, %v", dev.writes, err)
	}
}
