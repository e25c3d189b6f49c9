package diskformat

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"clade/membership"
)

func TestTooManyDisksAreRefusedBeforeAnyIsCreated(t *testing.T) {
	dir := t.TempDir()
	var paths []string
	for i := range membership.SupportedDisksPerNode + 1 {
		paths = append(paths, filepath.Join(dir, fmt.Sprint(i)))
	}
	_, err := ProbeAll(paths, 64<<20, membership.UUID{1}, membership.UUID{2}, Consent{}, nil)
	if files, _ := os.ReadDir(dir); len(files) > 0 || err == nil || !strings.Contains(err.Error(), "at most 60 disks") {
		t.Errorf("%d files were created: %v", len(files), err)
	}
	if err := CheckCount(membership.SupportedDisksPerNode); err != nil {
		t.Error(err)
	}
}
