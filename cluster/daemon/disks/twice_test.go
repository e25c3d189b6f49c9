package disks

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"clade/store/device"
)

func TestAnotherNameOfAnOpenDiskIsRefused(t *testing.T) {
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	if err := errors.Join(os.WriteFile(at("disk"), nil, 0o600), os.WriteFile(at("other"), nil, 0o600),
		os.Symlink(at("disk"), at("symlink")), os.Link(at("disk"), at("hardlink"))); err != nil {
		t.Fatal(err)
	}
	open := others{{path: at("disk"), id: 3}}
	for name, same := range map[string]bool{"symlink": true, "hardlink": true, "other": false, "missing": false} {
		err := open.refusePath(at(name))
		if (err != nil) != same || (same && !strings.Contains(err.Error(), "uses as disk 3")) {
			t.Errorf("adding %s: %v", name, err)
		}
		err = lockedBy(at(name), []string{at("disk")}, device.ErrLocked)
		if _, named := errors.AsType[*twiceError](err); named != same {
			t.Errorf("%s is locked: %v", name, err)
		}
	}
}
