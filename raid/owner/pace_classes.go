package owner

import (
	"slices"

	"clade/raid"
	"clade/raid/rule"
)

// ClassActivity knows on which classes of disks hosts are active. A rebuild on one class is not
// throttled for hosts that use only another (P8).
type ClassActivity struct {
	// Of returns the class of a disk. If it is nil, all disks are of one class.
	Of func(raid.DiskID) string

	untilNs   map[string]int64 // hosts count as present on a class until then
	hardDisks raid.DiskSet     // those that have said so to any owner of this node
}

// classNoteNs is how often a busy volume reports its classes, which is too slow for every request.
const classNoteNs = 100 * ms

// note records that hosts are active on the disks of a volume.
func (c *ClassActivity) note(nowNs int64, disks raid.DiskSet) {
	if c.Of == nil {
		return
	}
	if c.untilNs == nil {
		c.untilNs = map[string]int64{}
	}
	for _, d := range disks {
		c.untilNs[c.Of(d)] = nowNs + classNoteNs + hostsPresentNs
	}
}

// idle reports whether no hosts are active on the classes of the given disks.
func (c *ClassActivity) idle(nowNs int64, disks raid.DiskSet) bool {
	return c.Of != nil && !rule.Off("P8_THROTTLE") &&
		!slices.ContainsFunc(disks, func(d raid.DiskID) bool { return nowNs < c.untilNs[c.Of(d)] })
}
