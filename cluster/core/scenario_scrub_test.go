package core

import (
	"slices"
	"testing"

	"clade/aoe"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/raid"
)

// scrubAt is what a node says of the scrubbing of the volume in slot 1.
func (b *box) scrubAt(nowNs int64) raid.ScrubStatus {
	return report.Judge(b.node.View(nowNs)).Volumes[0].Scrub
}

// Any node takes the wish to scrub a volume, and tells how it went; the next owner goes on where the former one was.
func TestAVolumeIsScrubbedThroughAnyNode(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.create(1, 2, 1)
	s := l.station(1)
	s.put(1, 0, 7)
	owner := l.server(1)
	other := l.box(owner.id%3 + 1)
	if r := l.operate(other.id, wire.AdminRequest{Kind: "scrub", Vol: vol}); r.Err != "" {
		t.Fatal(r.Err)
	}
	l.until("the pass is over", func() bool { s := other.scrubAt(l.now); return s.Asked == 1 && s.Left == 0 })
	was := owner.scrubAt(l.now)
	if was.Total == 0 || was.Bad+was.Odd+was.Lost > 0 {
		t.Errorf("%+v", was)
	}
	l.moveTo(vol, 1, other.id)
	if now := other.scrubAt(l.now); now != was {
		t.Errorf("the next owner goes on with %+v, not %+v", now, was)
	}
	if r := l.operate(owner.id, wire.AdminRequest{Kind: "scrub", Vol: 99}); r.Err == "" {
		t.Error("a volume that does not exist is scrubbed")
	}
}

// A host's read error must show in every node's status long before a scrub pass reaches the block.
func TestStatusShowsTheLossThatAReadHasFound(t *testing.T) {
	for name, create := range map[string]func(*lab) raid.VolumeID{
		"parity": func(l *lab) raid.VolumeID { return l.create(1, 2, 1) },
		"mirror": func(l *lab) raid.VolumeID { return l.create(1, 1, 1) },
		"thin":   func(l *lab) raid.VolumeID { return l.createThin(1, 8<<20) },
	} {
		t.Run(name, func(t *testing.T) {
			l := runningLab(t, 3)
			vol := create(l)
			s := l.station(1)
			s.put(1, 0, 7)
			l.moveTo(vol, 1, l.server(1).id%3+1) // the new owner has not cached the block
			l.pass(5 * second)
			l.spoilVolume(vol)
			l.awaitHealth("healthy")

			if r := s.ask(s.readRequest(1, 0)); r.Frame[27] == aoe.StatusReady {
				t.Fatal("the block is readable")
			}
			l.awaitHealth("damaged")
			l.restartAll()
			l.pass(5 * second)
			l.awaitHealth("damaged")
		})
	}
}

// spoilVolume makes all blocks of a nearly empty volume unreadable, on all its disks.
func (l *lab) spoilVolume(vol raid.VolumeID) {
	for _, d := range l.box(1).node.State().Volume(vol).Data.Disks() {
		for _, b := range l.boxes {
			if x := b.volumes[volumeAt{d, vol}]; x != nil {
				x.ApplyAll(0)
				for block := range raid.BlocksPerRegion {
					x.Spoil(block)
				}
			}
		}
	}
}

// awaitHealth waits until all nodes show the first volume with this health, and call the cluster
// healthy only if that volume is.
func (l *lab) awaitHealth(want string) {
	l.t.Helper()
	differs := func(b *box) bool {
		s := b.status()
		return s.Volumes[0].HealthText() != want || (s.Health == "healthy") != (want == "healthy")
	}
	if !l.run(5*second, func() bool { return !slices.ContainsFunc(l.boxes, differs) }) {
		s := l.boxes[slices.IndexFunc(l.boxes, differs)].status()
		l.t.Fatalf("cluster %s, volume %s, want %s: %+v", s.Health, s.Volumes[0].HealthText(), want, s.Problems)
	}
}
