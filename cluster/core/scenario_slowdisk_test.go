package core

import (
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/raid"
	"clade/raid/health"
)

// measure passes samples to the nodes, and acts on the results as the daemon would. Durable writes
// take us microseconds on the slow disk, and 0.5 ms on the others.
func (l *lab) measure(seconds int, slow raid.DiskID, us int64) {
	for range 5 * seconds {
		for _, b := range l.boxes {
			b.input(func(now int64) {
				d, takes := b.disks[0], int64(500)
				if d == slow {
					takes = us
				}
				old := report.NoteOn(b.node.disks.notes, d)
				was := old != nil && old.LeftOut
				write := health.Writes{Count: 1, Ns: takes * 1000}
				b.node.JudgeDisks(now, map[raid.DiskID]health.Sample{d: {Ended: write}})
				notes := []wire.DiskNote{{Disk: d, Path: "/dev/now"}}
				b.node.DiskNotes(notes)
				switch out := notes[0].LeftOut; {
				case out && !was:
					b.node.DiskState(now, d, false, nil, "slow")
				case was && !out:
					b.openDisks(now)
				}
			})
		}
		l.pass(200 * ms)
	}
}

// The disk is excluded only if its volumes still tolerate another failure. It rejoins when it
// recovers or is needed.
func TestASlowDiskIsReportedAndExcluded(t *testing.T) {
	for _, m := range []int{1, 2} {
		l := runningLab(t, 2+m)
		vol := l.create(1, 2, m)
		s := l.station(1)
		s.put(1, 0, 5)
		status := func() (named string, inSync bool) {
			x := l.boxes[0].status()
			for _, p := range x.Problems {
				if strings.Contains(p.What, "disk 2 (/dev/now on node") {
					named = p.What
				}
			}
			i := slices.IndexFunc(x.Volumes, func(v report.VolumeStatus) bool { return v.ID == vol })
			return named, x.Volumes[i].InSync.Has(2)
		}
		l.measure(2, 2, 600)
		if named, in := status(); named != "" || !in {
			t.Fatalf("2+%d: a healthy disk: %q, in sync: %t", m, named, in)
		}
		l.measure(33, 2, 60_000)
		if named, in := status(); !strings.Contains(named, "is slow: a write takes 60 ms, but 0.50 ms on other disks") || in != (m == 1) {
			t.Errorf("2+%d: a slow disk: %q, in sync: %t", m, named, in)
		}
		s.put(1, 0, 6)
		l.measure(63, 2, 600)
		l.until("it is in sync again", func() bool { named, in := status(); return named == "" && in })
		if got := s.read(1, 0); got != 6 {
			t.Errorf("2+%d: %d is read", m, got)
		}
		if m == 1 {
			continue
		}
		l.measure(33, 2, 60_000)
		if _, in := status(); in {
			t.Fatal("the disk is not excluded again")
		}
		l.boxes[3].kill()
		l.measure(2, 2, 60_000)
		l.until("it is needed again", func() bool { _, in := status(); return in })
	}
}

func TestStatusCountsStalls(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	said := func() (text string) {
		for _, p := range l.boxes[0].status().Notices {
			text += p.What + "\n"
		}
		return text
	}
	l.measure(2, 2, 600)
	if strings.Contains(said(), "stall") {
		t.Errorf("a healthy disk: %s", said())
	}
	for _, want := range []string{"1 stall within 24 hours; replace it if it reaches 5", "2 stalls", "3 stalls",
		"4 stalls", "5 stalls within 24 hours, and should be replaced"} {
		l.measure(2, 2, 900_000)
		l.measure(8, 2, 600)
		if !strings.Contains(said(), "disk 2 (/dev/now on node n2) has had "+want) {
			t.Errorf("want %q: %s", want, said())
		}
	}
}
