package daemon

import (
	"testing"
	"time"

	"clade/cluster/core/report"
	"clade/cluster/local/config"
	"clade/membership"
	"clade/raid"
)

// TestAnUnusedDiskTakesThePlaceOfALostOne, without a word from anybody; the lost one is of no use when it comes back, and does no harm.
func TestAnUnusedDiskTakesThePlaceOfALostOne(t *testing.T) {
	waitsLong(t)
	t.Parallel()
	// Five nodes, of which two may be down at once; and a node that a busy machine keeps silent for a moment is not lost.
	l := newLabWith(t, 5, 4, func(c *config.Config) { c.Spare = config.Duration(5 * time.Second) })
	l.withDisks(4)
	create := &membership.Create{Slot: 1, Name: "v1", SizeBytes: 8 << 20, Layout: layout21, Disks: raid.NewDiskSet(1, 2, 3)}
	l.nodes[0].propose(create)
	l.nodes[0].until("it is served", func(s *report.LocalStatus) bool { v := volumeIn(s, 1); return v != nil && v.Health == "healthy" })
	data := pattern(1<<20, 1)
	l.write(l.open(1), data, 4096)
	l.awaitInSync(1)
	l.nodes[2].kill()
	healthy := func(s *report.LocalStatus) bool {
		v := volumeIn(s, 1)
		return v != nil && v.Health == "healthy" && len(v.InSync) == 3 && len(s.Disks) == 3 && s.Disks[2].Node == 4
	}
	l.nodes[0].until("the volume is whole again", healthy)
	l.nodes[1].kill() // now what the new disk holds is needed
	l.expectData(l.open(1), data, 4096)
	l.nodes[3].kill() // it knows the disk under its new number after a restart, too
	for _, i := range []int{1, 2, 3} {
		l.nodes[i].start()
	}
	l.nodes[0].until("all are back, but the lost disk", healthy)
}
