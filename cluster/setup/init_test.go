package setup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"uuid"

	"clade/cluster/core/wire"
	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/local/diskformat"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/store"
	"clade/store/device"
)

func TestSectorsFollowTheSmallestMTU(t *testing.T) {
	for _, test := range []struct {
		mtus []int
		want uint8
	}{{nil, 2}, {[]int{1500}, 2}, {[]int{9000}, SectorsMTU9000}, {[]int{9000, 1500}, 2}, {[]int{65536}, SectorsMTU9000}, {[]int{600}, 1}} {
		if got := sectorsFor(test.mtus); got != test.want {
			t.Errorf("MTUs %v: %d sectors, want %d", test.mtus, got, test.want)
		}
		if err := checkMTUs(test.mtus, nil, test.want, ""); err != nil {
			t.Errorf("MTUs %v: %v", test.mtus, err)
		}
		if len(test.mtus) > 0 && test.mtus[0] < 9000 {
			if err := checkMTUs(test.mtus, nil, SectorsMTU9000, ""); err == nil {
				t.Errorf("MTUs %v carry %d sectors", test.mtus, SectorsMTU9000)
			}
		}
	}
}

// The first attempt crashed after formatting a disk.
func TestAnInterruptedInitCanBeRepeated(t *testing.T) {
	dir := t.TempDir()
	opt := InitOptions{Dir: dir, Cluster: "c", Shelf: 1, Config: config.Config{Node: "n1", Listen: "127.0.0.1:1"}, Disks: []string{filepath.Join(dir, "disk")}, DiskBytes: 64 << 20}
	key, err := newNodeKey(dir)
	if err != nil {
		t.Fatal(err)
	}
	probes, err := diskformat.ProbeAll(opt.Disks, opt.DiskBytes, membership.UUID(uuid.New()), key, diskformat.Consent{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	died := errors.New("it died")
	if _, err := probes[0].Format(datadir.Identity{Cluster: membership.UUID(uuid.New())}, func(*membership.DiskAdd) (wire.AdminReply, error) { return wire.AdminReply{}, died }); !errors.Is(err, died) {
		t.Fatal(err)
	}
	if _, err := Init(opt); err != nil {
		t.Error(err)
	}
	if _, err := Init(InitOptions{Dir: t.TempDir(), Cluster: "c", Shelf: 1, Config: opt.Config, Disks: opt.Disks}); err == nil {
		t.Error("another node formats the disk as well")
	}
}

// The directory could otherwise get one cluster's identity and another cluster's log.
func TestConcurrentInitsOfADirectoryAreRefused(t *testing.T) {
	dir := t.TempDir()
	lock, err := emptyDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	opt := InitOptions{Dir: dir, Cluster: "two", Shelf: 1, Config: config.Config{Node: "n1", Listen: "127.0.0.1:1"}}
	var refused *refusal.Error
	if _, err := Init(opt); !errors.As(err, &refused) {
		t.Errorf("the second one: %v", err)
	}
	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := Init(opt); err != nil {
		t.Errorf("after the first one has failed: %v", err)
	}
}

// Afterwards the disk is blank, and the directory can be initialized again.
func TestInitCanBeUndone(t *testing.T) {
	dir, disk := filepath.Join(t.TempDir(), "n1"), filepath.Join(t.TempDir(), "disk")
	opt := InitOptions{Dir: dir, Cluster: "wrong", Shelf: 7, Config: config.Config{Node: "n1", Listen: "127.0.0.1:7770"}, Disks: []string{disk}, DiskBytes: 64 << 20}
	if _, err := Init(opt); err != nil {
		t.Fatal(err)
	}
	if err := Unprepared(dir); err == nil || !strings.Contains(err.Error(), "clade init --undo --dir "+dir) {
		t.Errorf("%v; want the command that undoes it", err)
	}
	no := errors.New("no")
	if _, err := Undo(dir, func(*Undone) error { return no }); !errors.Is(err, no) {
		t.Fatal(err)
	}
	if err := Unprepared(dir); err == nil {
		t.Fatal("the init was undone although the user declined")
	}
	if out, err := Undo(dir, func(*Undone) error { return nil }); err != nil || len(out.Disks) != 1 {
		t.Fatalf("%+v, %v", out, err)
	}
	dev, err := device.OpenFile(disk)
	if err != nil {
		t.Fatal(err)
	}
	if holds, err := store.Occupied(dev); holds != "" || err != nil {
		t.Errorf("the disk holds %s, %v", holds, err)
	}
	if err := dev.Close(); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{datadir.KeysFile, datadir.OwnKeyFile} {
		if _, err := os.Stat(filepath.Join(dir, name)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s is still there: %v", name, err)
		}
	}
	opt.Cluster = "right"
	if _, err := Init(opt); err != nil {
		t.Error(err)
	}
	if left, err := filepath.Glob(filepath.Join(dir, "undo-*")); err != nil || left != nil {
		t.Errorf("left: %v, %v", left, err)
	}
}

// The cluster has no volumes, so the missing disk holds no data.
func TestInitCanBeUndoneWithoutItsDisk(t *testing.T) {
	dir, disk := filepath.Join(t.TempDir(), "n1"), filepath.Join(t.TempDir(), "disk")
	opt := InitOptions{Dir: dir, Cluster: "wrong", Shelf: 7, Config: config.Config{Node: "n1", Listen: "127.0.0.1:7770"}, Disks: []string{disk}, DiskBytes: 64 << 20}
	if _, err := Init(opt); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(disk); err != nil {
		t.Fatal(err)
	}
	if out, err := Undo(dir, func(*Undone) error { return nil }); err != nil || len(out.Disks) != 0 {
		t.Fatalf("%+v, %v", out, err)
	}
	if err := Unprepared(dir); err != nil {
		t.Error(err)
	}
}

func TestInitWarnsOfASmallMTU(t *testing.T) {
	for mtu, warns := range map[int]bool{1500: true, 9000: false} {
		out, err := Init(InitOptions{Dir: t.TempDir(), Cluster: "c", Shelf: 1, MTUs: []int{9000, mtu},
			Config: config.Config{Node: "n1", Listen: "127.0.0.1:1"}})
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(strings.Join(out.Warnings, ""), "MTU of 1500 limits requests to 1 KiB") != warns {
			t.Errorf("MTU %d: %q", mtu, out.Warnings)
		}
	}
}
