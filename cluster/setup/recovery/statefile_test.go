package recovery

import (
	"path/filepath"
	"strings"
	"testing"

	"clade/store"
)

func TestAWrongStateFileIsRefusedUnread(t *testing.T) {
	disk := filepath.Join(t.TempDir(), "disk")
	formatDisk(t, disk, store.Identity{UUID: [16]byte{1}})
	defer openDisk(t, disk).Close() // as its node does
	for path, want := range map[string]string{disk: "clade recover --disk", "/dev/zero": "not a metadata backup",
		"/dev/null": "not a metadata backup"} {
		if _, err := readStateFile(path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
}
