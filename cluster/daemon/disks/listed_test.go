package disks

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"clade/cluster/mesh"
	"clade/membership"
)

// Two disks were added as b and c. Each step is a boot, at which one listed device is blank.
func TestOnlyAReplacementIsFormatted(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range strings.Fields("a b c d") {
		if err := os.Symlink("device-"+name, name); err != nil {
			t.Fatal(err)
		}
	}
	var l listing
	for _, boot := range []struct{ listed, disksAt, blank, serial, want string }{
		{"b c", "a c", "b", "", "disk 1 is now a"},
		{"b c", "a b", "c", "", "disk 1 is now a"},
		{"b c d", "a b", "d", "", "disk 1 is now a"},
		{"b c file", "a b", "file", "", "<nil>"},
		{"b c d", "b c", "d", "", "<nil>"},
		{"a c", "a c", "", "", ""}, // the operator has corrected the list
		{"a c", "b c", "a", "", "disk 1 is now b"},
		{"a c", "- c", "a", "scratch", "not a replacement for disk 1"},
		{"a c", "- c", "a", "new", "<nil>"},
		{"a c", "- a", "c", "new", "<nil>"},
	} {
		l.paths, l.own = strings.Fields(boot.listed), nil
		for i, disk := range []mesh.KnownDisk{{ID: 1, UUID: membership.UUID{1}}, {ID: 2, UUID: membership.UUID{2}}} {
			disk.Path = strings.Fields(boot.disksAt)[i]
			l.own = append(l.own, ownDisk{KnownDisk: disk, label: "bc"[i : i+1], missing: disk.Path == "-"})
		}
		if got := fmt.Sprint(l.check(boot.blank, boot.serial)); !strings.Contains(got, boot.want) {
			t.Errorf("%+v: %s", boot, got)
		}
		l.update([]string{"scratch"})
	}
}
