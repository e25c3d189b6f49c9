package report

import (
	"fmt"

	"github.com/dustin/go-humanize"

	"clade/membership"
)

// CapacityKey is the key of the problem or notice that the cluster's disks are nearly full. With
// several classes, it is followed by a dash and the class.
const CapacityKey = "capacity"

// capacityProblem warns when more than 90 % of the usable space is allocated, as CladeNoRoom
// does. The thresholds of single volumes miss that, because a thin volume with little data has used
// little of its space. It is only a notice unless the volumes are much larger than the space that
// exists.
func capacityProblem(s *Status, class membership.DiskClass) {
	c := s.Classes.Of(class, s.Capacity)
	key := CapacityKey
	subject := "the cluster"
	usedMiB, allMiB := c.AllocatedBytes>>20, c.UsableBytes>>20
	if c.tooFewDomains { // that has its own advice
		usedMiB, allMiB = (c.RawBytes-c.UnusableBytes)>>20, c.RawBytes>>20
	}
	if 100*usedMiB <= spaceUrgentPercent*allMiB {
		return
	}
	do := "add disks (clade disk add), or delete volumes or snapshots"
	if class != "" {
		key, subject = key+"-"+string(class), "class "+string(class)
		do = "add disks of that class (clade disk add), move volumes to another one " +
			"(clade volume migrate --class), or delete volumes or snapshots"
	}
	if c.UnusableBytes > c.RawBytes/10 {
		do += fmt.Sprintf(". %s of raw space is unusable, because the layout %s needs free space in a separate "+
			"failure domain for each shard: add the disks to the fullest ones",
			humanize.IBytes(c.UnusableBytes), c.Layout)
	}
	for i := range s.Volumes {
		if v := &s.Volumes[i]; v.Space != nil && v.Space.racks.bound && (class == "" || v.Class == class) {
			do += v.Domain.SpreadAdvice(v.Address)
			break
		}
	}
	do = c.trashFirst(do) + s.largestAdvice(class) + c.holderAdvice()
	what := fmt.Sprintf("%s is nearly full: %d %% of its capacity is allocated, and %s is free", subject,
		100*usedMiB/allMiB, humanize.IBytes(c.FreeBytes))
	if c.Overcommit <= overcommitMax {
		s.notice(key, do, "%s", what)
		return
	}
	s.add(key, do, "%s; it is overcommitted %.2fx, so writes to thin volumes will run out of space",
		what, c.Overcommit)
}

// lackOfCapacity returns the problems and notices that the cluster, or a class, is nearly full.
func (s *Status) lackOfCapacity(class membership.DiskClass) (out []*Problem) {
	for _, list := range [][]Problem{s.Problems, s.Notices} {
		for i := range list {
			if p := &list[i]; p.Key == CapacityKey || p.Key == CapacityKey+"-"+string(class) {
				out = append(out, p)
			}
		}
	}
	return out
}

// overcommitMax is the overcommitment up to which a nearly full cluster is still healthy.
const overcommitMax = 1.1
