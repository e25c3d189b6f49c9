package report

import (
	"fmt"

	"github.com/dustin/go-humanize"

	"clade/membership"
)

// CapacityKey is the key of the problem or notice that the cluster's disks are nearly full. With
// several classes, it is followed by a dash and the class.
const CapacityKey = "capacity"

// capacityProblem warns when the disks are more than 90 % allocated, as the alert rule CladeNoRoom
// does. The thresholds of single volumes miss that, because a thin volume with little data has used
// little of its space. It is only a notice unless the volumes are much larger than the space that
// exists.
func capacityProblem(s *Status, class membership.DiskClass) {
	var usedMiB, allMiB uint64
	for i := range s.Disks {
		if d := &s.Disks[i]; class == "" || d.Class == class {
			usedMiB, allMiB = usedMiB+d.UsedMiB, allMiB+d.CapacityMiB
		}
	}
	if 100*usedMiB <= spaceUrgentPercent*allMiB || allMiB == 0 {
		return
	}
	c, key, subject := s.Classes.Of(class, s.Capacity), CapacityKey, "the cluster"
	do := "add disks (clade disk add), or delete volumes or snapshots"
	if class != "" {
		key, subject = key+"-"+string(class), "class "+string(class)
		do = "add disks of that class (clade disk add), move volumes to another one " +
			"(clade volume migrate --class), or delete volumes or snapshots"
	}
	do += c.holderAdvice()
	what := fmt.Sprintf("%s is nearly full: %d %% of its capacity is allocated, and %s is free", subject,
		100*usedMiB/allMiB, humanize.IBytes(c.FreeBytes))
	if c.Overcommit <= overcommitMax {
		s.notice(key, do, "%s", what).alerts = true
		return
	}
	s.add(key, do, "%s; it is overcommitted %.2fx, so writes to thin volumes will run out of space",
		what, c.Overcommit)
}

// overcommitMax is the overcommitment up to which a nearly full cluster is still healthy.
const overcommitMax = 1.1
