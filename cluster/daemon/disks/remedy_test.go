package disks

import (
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"clade/cluster/core/diskpolicy"
	"clade/store"
	"clade/store/device"
)

func TestOperatorsSeeTheCauseOfAnErrorWithoutItsChain(t *testing.T) {
	path := filepath.Join(t.TempDir(), "disk")
	expect := func(err error, want string) {
		t.Helper()
		if err == nil {
			t.Fatalf("no error, instead of %q", want)
		}
		got := trouble(&diskpolicy.Disk{Path: path}, err).Err.Error()
		if !strings.Contains(got, want) || strings.Contains(got, ":") {
			t.Errorf("%q is shown as %q", err, got)
		}
	}
	_, err := device.OpenFile(path)
	expect(err, "no such file")
	if err := device.CreateFile(path, 64<<20); err != nil {
		t.Fatal(err)
	}
	file, err := device.OpenFile(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	_, err = device.OpenFile(path)
	expect(err, "in use")
	dev := device.NewFaultDevice(file)
	_, err = store.ReadIdentity(dev)
	expect(err, "not formatted")
	if err := store.Format(dev, store.Identity{Disk: 3}, store.FormatOptions{JournalBytes: 8 << 20}); err != nil {
		t.Fatal(err)
	}
	dev.Set(device.Faults{Write: unix.EIO})
	_, err = store.Open(dev, store.Config{})
	expect(err, "input/output error")
	dev.Set(device.Faults{Read: unix.EIO})
	_, err = store.Open(dev, store.Config{})
	expect(err, "input/output error")
}
