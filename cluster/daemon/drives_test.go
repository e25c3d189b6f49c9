package daemon

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/local/drives"
	"clade/integration/need"
	"clade/raid"
)

// fakeSmartctl puts a shell script first in PATH.
func fakeSmartctl(t *testing.T, script string) {
	t.Helper()
	dir := t.TempDir()
	if drive, _ := drives.This.Holding(dir); drive == "" {
		need.Missing(t, "a directory for temporary files on a single drive (TMPDIR)")
	}
	if err := os.WriteFile(filepath.Join(dir, "smartctl"), []byte("#!/bin/sh\n"+script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

func TestAFailingDriveIsNamedAndRemembered(t *testing.T) {
	fakeSmartctl(t, `echo '{"model_name": "M1", "serial_number": "ZA1", "smart_status": {"passed": false}}'; exit 8`)
	l := readyLab(t, 3, 3)
	l.create(1, raid.Layout{K: 2, M: 1, UnitBytes: 64 << 10}, 4<<20)
	l.nodes[0].until("it advises to evacuate the drive", func(s *report.LocalStatus) bool {
		return slices.ContainsFunc(s.Problems, func(p report.Problem) bool {
			return strings.Contains(p.What, "serial number ZA1) predicts") &&
				strings.Contains(p.Do, "clade disk evacuate 3")
		})
	})
	l.nodes[0].until("the cluster has recorded the drive", func(*report.LocalStatus) bool {
		s, err := l.nodes[0].r.State(l.within(patience))
		return err == nil && s.Disk(3).Hardware.Serial != ""
	})
	l.nodes[2].kill()
	l.nodes[0].until("it remembers the drive", func(s *report.LocalStatus) bool {
		d := s.Disks[2]
		return d.State == "unreachable" && d.Model == "M1" && d.Serial == "ZA1" && d.Smart == nil
	})
}

func TestANodeServesAndStopsWhileSmartctlHangs(t *testing.T) {
	started := filepath.Join(t.TempDir(), "started")
	fakeSmartctl(t, "touch '"+started+"'; sleep 3600")
	l := readyLab(t, 1, 1)
	l.nodes[0].until("smartctl runs", func(*report.LocalStatus) bool {
		_, err := os.Stat(started)
		return err == nil
	})
	l.create(1, raid.Layout{K: 1, UnitBytes: 64 << 10}, 4<<20)
	l.write(l.open(1), pattern(1<<20, 5), 0)
	l.stopAll()
}
