package core

import (
	"flag"
	"slices"
	"testing"
	"testing/cryptotest"

	"clade/membership"
	"clade/raid"
	"clade/raid/raidtest"
)

// integration/growth runs TestQuietWorkload with statement counters.
var workloadDisksEach = flag.Int("workload-disks-each", 2, "TestQuietWorkload: number of each node's disks")

// wideLab returns a cluster whose volume in slot 0 has one extent for every three disks.
func wideLab(t *testing.T, disksEach int) (*lab, raid.VolumeID) {
	l := newLab(t, 3)
	l.disksEach = disksEach
	l.found()
	id := l.must(1, &membership.Create{Name: "wide", SizeBytes: uint64(disksEach) << 22, ExtentMiB: 4,
		Layout: raid.Layout{K: 2, M: 1, UnitBytes: 4096}, Identity: membership.Identity{MACs: 1}}).Volume
	l.until("the volume is served", func() bool { return l.server(0) != nil })
	if disks := l.box(1).node.State().Volume(id).Data.Disks(); len(disks) != 3*disksEach {
		t.Fatalf("the volume is on the disks %v", disks)
	}
	l.moveTo(id, 0, 1)
	l.until("the volume sleeps", l.asleep)
	return l, id
}

// untilBeat passes the time until just after the in-sync lists have taken their next step.
func (l *lab) untilBeat() { l.pass(500*ms - l.now%(500*ms) + 60*ms) }

// disksWhere returns the disks whose part of a volume fits.
func (l *lab) disksWhere(id raid.VolumeID, fits func(*raidtest.Disk) bool) (disks raid.DiskSet) {
	for _, b := range l.boxes {
		for at, d := range b.volumes {
			if at.vol == id && fits(d) {
				disks = append(disks, at.disk)
			}
		}
	}
	return raid.NewDiskSet(disks...)
}

func TestACommitIsSentToTheWrittenExtentAndLaterToAllDisks(t *testing.T) {
	l, id := wideLab(t, 3)
	v := l.box(1).node.State().Volume(id).Data
	var written []raid.DiskID
	for _, shard := range v.Extents[0].Shards {
		written = append(written, shard.Disk)
	}
	s := l.station(1)
	for commit := raid.Seq(1); commit <= 5; commit++ {
		knows := func(d *raidtest.Disk) bool { return d.Commit() == commit }
		l.untilBeat()
		l.pass(int64(commit) * 7 * ms) // the node's other timers fall on different moments
		s.put(0, 0, byte(commit))
		l.pass(21 * ms)
		if got := l.disksWhere(id, knows); !slices.Equal(got, raid.NewDiskSet(written...)) {
			t.Errorf("21 ms after write %d, disks %v know of its commit, want %v", commit, got, written)
		}
		l.pass(1100 * ms)
		if got := l.disksWhere(id, knows); !slices.Equal(got, v.Disks()) {
			t.Errorf("a second after write %d, only disks %v know of its commit", commit, got)
		}
	}
}

func TestVolumesThatWereWrittenAtDifferentTimesStepTogether(t *testing.T) {
	l, first := wideLab(t, 1)
	const volumes = 200 // more than may wake in one turn
	l.multiply(first, volumes)
	s := l.station(1)
	l.untilBeat()
	for _, v := range l.box(1).node.State().Volumes {
		s.got = nil // tags repeat
		s.put(v.Slot, 0, 1)
	}
	stepped := func() (n int) {
		for _, d := range l.box(2).volumes {
			n += int(d.InSyncList().Steps())
		}
		return n
	}
	before := stepped()
	l.until("the first volume steps", func() bool { return stepped() > before })
	l.pass(5 * ms)
	if got := stepped() - before; got != volumes {
		t.Errorf("%d of %d volumes have stepped within 5 ms", got, volumes)
	}
}

func TestTurnsSkipVolumesThatWaitForTheirDisks(t *testing.T) {
	l, first := wideLab(t, 1)
	const volumes = 30
	l.multiply(first, volumes)
	l.until("the volumes sleep", l.asleep)
	s, schedule := l.station(1), &l.box(1).node.front.Schedule
	l.diskDelayNs = 40 * ms
	for _, v := range l.box(1).node.State().Volumes {
		l.transmit(nil, s.write(v.Slot, 0, 1))
	}
	l.pass(3 * ms)
	if due := len(slices.Collect(schedule.Due())); due > 2 || schedule.Len() != volumes {
		t.Errorf("the next turn visits %d of %d ready volumes", due, schedule.Len())
	}
	l.pass(100 * ms)
	if len(s.got) < volumes {
		t.Errorf("only %d writes were answered", len(s.got))
	}
}

// TestQuietWorkload has two stages: each volume is written once, and then one volume ten times.
func TestQuietWorkload(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 1)
	l, busy := wideLab(t, *workloadDisksEach)
	l.unchecked, l.batching = true, true
	l.multiply(busy, *workloadVolumes)
	s := l.station(1)
	l.untilBeat()
	for _, v := range l.box(1).node.State().Volumes {
		l.transmit(nil, s.write(v.Slot, 0, 1))
	}
	l.pass(4 * ms)
	s.put(0, 0, 2)
	if len(s.got) <= *workloadVolumes {
		t.Fatalf("only %d writes were answered", len(s.got))
	}
	if *workloadStages > 1 {
		for i := range byte(10) {
			s.put(0, 0, i)
		}
	}
}
