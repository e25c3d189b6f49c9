package daemon

import (
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/daemon/disks"
	"clade/membership"
	"clade/raid"
)

// A mirror on disks 1 and 3 grows and is written to. Disk 1 then reverts to its earlier state, and
// the cluster is recovered without disk 3. When disk 3 returns, it keeps all its data of the volume
// until an operator discards that data.
func TestAReturningDiskKeepsAnUnknownGrowth(t *testing.T) {
	waitsLong(t)
	t.Parallel()
	l := readyLab(t, 3, 3)
	propose := l.nodes[0].propose
	propose(&membership.Create{Slot: 1, Name: "db", SizeBytes: 8 << 20, Layout: raid.Layout{K: 1, M: 1, UnitBytes: 64 << 10}, Disks: raid.DiskSet{1, 3}})
	l.nodes[0].until("the volume is healthy", func(s *report.LocalStatus) bool { return volumeIn(s, 1) != nil && volumeIn(s, 1).Health == "healthy" })
	left := l.onlyThirdKnows(func() {
		propose(&membership.Grow{Vol: 1, SizeBytes: 16 << 20, Disks: raid.DiskSet{1, 3}})
		l.nodes[0].until("the volume has grown", func(s *report.LocalStatus) bool { return volumeIn(s, 1) != nil && volumeIn(s, 1).SizeBytes == 16<<20 })
		l.write(l.open(1), pattern(1<<20, 1), 12<<20)
	})

	n := l.add(true)
	n.useDisk(disks.AddRequest{Path: left, Attach: 3})
	keeps := func(s *report.LocalStatus) bool {
		return slices.ContainsFunc(s.Notices, func(p report.Problem) bool {
			return strings.Contains(p.What, "another version of volume db")
		})
	}
	l.nodes[0].until("status reports the orphaned data, its size and a remedy", func(s *report.LocalStatus) bool {
		return keeps(s) && s.Disks[2].UsedMiB >= 16 && slices.ContainsFunc(s.Problems, func(p report.Problem) bool {
			return strings.Contains(p.What, "is degraded") && strings.Contains(p.Do, "clade disk forget 3")
		})
	})
	var gen uint64
	l.nodes[0].inspect(func(r *Runtime) { gen = r.node.State().Disk(3).AttachGen })
	propose(&membership.DiskForget{Disk: 3, Gen: gen})
	l.nodes[0].until("the volume uses the disk again", func(s *report.LocalStatus) bool {
		return !keeps(s) && volumeIn(s, 1).Health == "healthy" && s.Disks[2].UsedMiB == 8
	})
}
