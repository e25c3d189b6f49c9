package recovery

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"clade/store"
	"clade/store/device"
)

func TestAWrongStateFileIsRefusedUnread(t *testing.T) {
	disk := filepath.Join(t.TempDir(), "disk")
	if err := os.WriteFile(disk, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(disk, 64<<20); err != nil {
		t.Fatal(err)
	}
	dev, err := device.OpenFile(disk)
	if err != nil {
		t.Fatal(err)
	}
	defer dev.Close()
	if err := store.Format(dev, store.Identity{UUID: [16]byte{1}}, store.FormatOptions{}); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{disk: "clade recover --disk", "/dev/zero": "not a metadata backup",
		"/dev/null": "not a metadata backup"} {
		if _, err := readStateFile(path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
}
