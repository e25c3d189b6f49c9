package daemon

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"clade/cluster/core/report"
	"clade/cluster/daemon/disks"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// TestALostDiskIsReplacedForAllVolumesAtOnce: those with redundancy are filled again. One without has to be named first; then it is reported as
// lost, never served as zeros, and in nobody's way.
func TestALostDiskIsReplacedForAllVolumesAtOnce(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.create(1, layout21, 4<<20)
	n := l.nodes[2]
	plain := &membership.Create{Slot: 2, Name: "plain", SizeBytes: 4 << 20, Layout: raid.Layout{K: 1, UnitBytes: 64 << 10}, Disks: raid.NewDiskSet(3)}
	n.propose(plain)
	n.until("both volumes are healthy", func(s *report.LocalStatus) bool { return s.Health == "healthy" && len(s.Volumes) == 2 })
	data := pattern(64<<10, 3)
	for slot := range membership.Slot(2) {
		l.write(l.open(slot+1), data, 0)
	}
	l.awaitInSync(1)
	n.kill()
	if err := os.Remove(filepath.Join(n.dir, "disk")); err != nil {
		t.Fatal(err)
	}
	n.start()
	s := n.until("one volume is degraded", func(s *report.LocalStatus) bool {
		return s.LeaseValid && volumeIn(s, 1) != nil && len(volumeIn(s, 1).Stale) == 1
	})
	path := filepath.Join(n.dir, "new")
	q := disks.AddRequest{Path: path, SizeBytes: 64 << 20, Replace: 3}
	var err error
	var refused *refusal.Error
	shortest := time.Hour // the others may have been paused
	for try := 0; try < 5 && shortest > 5*time.Second; try++ {
		began := time.Now()
		_, err = n.r.disks.Add(l.within(patience), q)
		if !errors.As(err, &refused) || !strings.Contains(refused.What, `"plain"`) || strings.Contains(refused.What, `"v1"`) || !strings.Contains(refused.Next, "--give-up plain") {
			t.Fatal(err)
		}
		shortest = min(shortest, time.Since(began))
	}
	if shortest > 5*time.Second {
		t.Errorf("it is refused only after %s", shortest)
	}
	q.GiveUp = []raid.VolumeID{volumeIn(s, 2).ID}
	small := filepath.Join(n.dir, "small")
	foreign := pattern(15<<20, 4)
	if err := os.WriteFile(small, foreign, 0o600); err != nil {
		t.Fatal(err)
	}
	_, err = n.r.disks.Add(l.within(patience), disks.AddRequest{Path: small, Force: true, Replace: 3, GiveUp: q.GiveUp})
	if !errors.As(err, &refused) || !strings.Contains(refused.What, "not enough space") {
		t.Fatalf("one that is too small: %v", err)
	}
	if now, err := os.ReadFile(small); err != nil || !bytes.Equal(now, foreign) {
		t.Fatalf("what it held was destroyed before it was refused: %v", err)
	}
	n.useDisk(q)
	lost := func(s *report.LocalStatus) bool {
		v := volumeIn(s, 1)
		return v != nil && v.Health == "healthy" && len(v.InSync) == 3 && volumeIn(s, 2).Health == "lost" && s.LeaseValid
	}
	n.until("one volume is whole again, the other lost", lost)
	l.stopAll()
	l.startAll()
	n.until("that is so after a restart", lost)
	l.expectData(l.open(1), data, 0)
	got := make([]byte, len(data))
	if err := l.open(2).ReadAt(l.within(2*time.Second), got, 0); err == nil {
		t.Fatalf("lost data were read, as zeros: %t", bytes.Equal(got, make([]byte, len(got))))
	}
	n.deleteVolume(2)
	n.usesJust(path)
}

// TestAVolumeLosesMoreDisksThanItCan: what is given up too early is there again when another disk comes back; else it is lost, not zeros.
func TestAVolumeLosesMoreDisksThanItCan(t *testing.T) {
	waitsLong(t)
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.create(1, layout21, 4<<20)
	data := pattern(64<<10, 5)
	l.write(l.open(1), data, 0)
	l.awaitInSync(1)
	vol := volumeIn(l.nodes[0].status(), 1).ID
	disk := func(i int) string { return filepath.Join(l.nodes[i].dir, "disk") }
	restart := func(change func(from, to string) error) {
		t.Helper()
		l.stopAll() // nobody is left to mark one of them stale
		for _, i := range []int{1, 2} {
			if err := change(disk(i), disk(i)+".away"); err != nil {
				t.Fatal(err)
			}
		}
		l.startAll()
		l.allUp()
	}
	replace := func(i int) {
		t.Helper()
		q := disks.AddRequest{Path: disk(i), SizeBytes: 64 << 20, Replace: uint32(i + 1), GiveUp: []raid.VolumeID{vol}}
		l.nodes[i].useDisk(q)
	}
	healthy := func(s *report.LocalStatus) bool { return s.Health == "healthy" && len(volumeIn(s, 1).InSync) == 3 }

	restart(os.Rename)
	replace(1)
	if v := volumeIn(l.nodes[0].status(), 1); v.Health != "down" {
		t.Fatalf("one disk is left, and one may come back: %+v", v)
	}
	rename(t, disk(2)+".away", disk(2))
	l.nodes[0].until("it is whole again", healthy)
	l.expectData(l.open(1), data, 0)

	restart(func(from, _ string) error { return os.Remove(from) })
	replace(1)
	replace(2)
	l.nodes[0].until("it is lost", func(s *report.LocalStatus) bool { return volumeIn(s, 1).Health == "lost" })
	got := make([]byte, len(data))
	if err := l.open(1).ReadAt(l.within(2*time.Second), got, 0); err == nil {
		t.Fatalf("lost data were read, as zeros: %t", bytes.Equal(got, make([]byte, len(got))))
	}
}

// TestADiskIsLostBeforeAVolumeHasAnythingOnIt: nobody is told that data are lost, and none are.
func TestADiskIsLostBeforeAVolumeHasAnythingOnIt(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	n := l.nodes[2]
	n.kill()
	c := &membership.Create{Slot: 1, Name: "new", SizeBytes: 4 << 20, Layout: raid.Layout{K: 1, UnitBytes: 64 << 10}, Disks: raid.NewDiskSet(3)}
	l.nodes[0].propose(c)
	if err := os.Remove(filepath.Join(n.dir, "disk")); err != nil {
		t.Fatal(err)
	}
	n.start()
	s := n.until("it is back", func(s *report.LocalStatus) bool { return s.LeaseValid && volumeIn(s, 1) != nil })
	q := disks.AddRequest{Path: filepath.Join(n.dir, "disk2"), SizeBytes: 64 << 20, Replace: 3}
	_, err := n.r.disks.Add(l.within(patience), q)
	var refused *refusal.Error
	if !errors.As(err, &refused) || !strings.Contains(refused.Next,
		"no data is lost with it: confirm with --give-up new") {
		t.Fatalf("%v", err)
	}
	q.GiveUp = []raid.VolumeID{volumeIn(s, 1).ID}
	n.useDisk(q)
	n.until("it is served", func(s *report.LocalStatus) bool { return s.Health == "healthy" })
	data := pattern(64<<10, 3)
	l.write(l.open(1), data, 0)
}
