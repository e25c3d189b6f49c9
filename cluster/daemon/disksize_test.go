package daemon

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/daemon/disks"
)

func TestStatusReportsAnEnlargedDisk(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 2, 2)
	path := filepath.Join(l.nodes[1].dir, "disk")
	info, err := os.Stat(path)
	if err == nil {
		err = os.Truncate(path, info.Size()+1<<30)
	}
	if err != nil {
		t.Fatal(err)
	}
	l.nodes[0].until("it names the unused space and the remedy", func(s *report.LocalStatus) bool {
		for _, n := range s.Notices {
			if strings.Contains(n.What, "enlarged by 1.0 GiB") && strings.Contains(n.Do, "clade disk replace") {
				return s.Health == "healthy"
			}
		}
		return false
	})
}

func TestADiskKeepsItsPathInStatus(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	path := filepath.Join(t.TempDir(), "Speicher Süd, Platte ä")
	l.must(errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 64<<20)))
	l.nodes[2].useDisk(disks.AddRequest{Path: path})
	shown := func(s *report.LocalStatus) bool { return len(s.Disks) == 4 && s.Disks[3].Label == path }
	l.nodes[0].until("it shows the path", shown)
	l.stopAll()
	l.nodes[0].start()
	l.nodes[1].start()
	l.nodes[0].until("it shows the path without the disk's node", shown)
}
