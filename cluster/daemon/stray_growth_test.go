package daemon

import (
	"path/filepath"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/daemon/disks"
	"clade/integration/wait"
	"clade/membership"
	"clade/raid"
)

// A mirror on disks 1 and 2 has grown onto disks 3 and 4. It is recovered from disk 1 alone, whose
// metadata lacks the growth or lists it as planned. Disks 3 and 4 return with orphaned data. Once
// an operator discards that, the volume can grow onto them.
func TestAVolumeGrowsOntoDisksThatHeldOrphanedData(t *testing.T) {
	t.Parallel()
	for name, planned := range map[string]bool{"a growth that the state does not know": false, "one that it knows as planned": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			growOntoKeepers(t, planned)
		})
	}
}

func growOntoKeepers(t *testing.T, planned bool) {
	l := readyLab(t, 4, 4)
	first := l.nodes[0]
	propose := l.nodes[0].propose
	look := func(do func(s *membership.State)) {
		t.Helper()
		l.nodes[0].inspect(func(r *Runtime) { do(r.node.State()) })
	}
	rest := func(off bool) {
		t.Helper()
		wait.NoError(t, func() error { // a takeover may begin another epoch before the command applies
			c := &membership.Handoff{Vol: 1, Rest: off}
			look(func(s *membership.State) { c.Epoch = s.Volume(1).Data.Epoch })
			_, err := l.nodes[0].r.proposeCommand(l.within(patience), c)
			return err
		})
	}
	grow := func() { t.Helper(); propose(&membership.Grow{Vol: 1, SizeBytes: 16 << 20, Disks: raid.DiskSet{3, 4}}) }
	has := func(mib uint64) func(*report.LocalStatus) bool {
		return func(s *report.LocalStatus) bool {
			v := volumeIn(s, 1)
			return v != nil && v.SizeBytes == mib<<20 && v.Suspended == "" && (v.Health == "healthy" || v.Health == "degraded")
		}
	}
	propose(&membership.Create{Slot: 1, Name: "db", SizeBytes: 8 << 20, Layout: raid.Layout{K: 1, M: 1, UnitBytes: 64 << 10}, Disks: raid.DiskSet{1, 2}})
	first.until("the volume is served", has(8))
	data := pattern(1<<20, 1)
	l.write(l.open(1), data, 0)
	if planned {
		rest(true) // it stays planned until the volume is switched on
		first.until("it is off", func(*report.LocalStatus) bool {
			off := false
			look(func(s *membership.State) { d := s.Volume(1).Data; off = d.Released == d.Epoch })
			return off
		})
		grow()
		first.until("disks 3 and 4 have allocated space", func(*report.LocalStatus) bool {
			ready := false
			look(func(s *membership.State) { ready = s.Volume(1).Grows() })
			return ready
		})
	}
	first.copied()
	l.stopAll()
	restoreDisk := l.saveFile(filepath.Join(first.dir, "disk"))
	l.startAll()
	l.withDisks(4)
	if planned {
		rest(false)
	} else {
		grow()
	}
	first.until("the volume has grown", has(16))
	l.write(l.open(1), data, 12<<20)
	l.stopAll()
	restoreDisk()
	l.loseDirectories()
	left := []string{filepath.Join(l.nodes[2].dir, "disk"), filepath.Join(l.nodes[3].dir, "disk")}
	l.nodes = l.nodes[:1]
	l.recoverAll(first)
	l.withDisks(1)
	if planned {
		rest(false)
	}
	first.until("the volume is served without them", has(8))
	for i, path := range left {
		n := l.add(true)
		n.useDisk(disks.AddRequest{Path: path, Attach: uint32(3 + i)})
	}
	l.withDisks(5)
	if !planned {
		grow()
	}
	first.until("status advises a command", func(s *report.LocalStatus) bool {
		forget := 0
		for _, p := range s.Notices {
			if strings.Contains(p.Do, "clade disk forget") {
				forget++
			}
		}
		return forget == 2 && has(8)(s)
	})
	for _, d := range []raid.DiskID{3, 4} {
		var gen uint64
		look(func(s *membership.State) { gen = s.Disk(d).AttachGen })
		propose(&membership.DiskForget{Disk: d, Gen: gen})
	}
	first.until("the volume has grown once more", has(16))
	c := l.open(1)
	for at, want := range map[int64][]byte{0: data, 12 << 20: make([]byte, len(data))} {
		l.expectData(c, want, at)
	}
	if err := c.WriteAt(l.within(patience), data, 12<<20); err != nil {
		t.Error(err)
	}
}
