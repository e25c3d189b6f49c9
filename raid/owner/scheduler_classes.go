package owner

import (
	"slices"

	"clade/raid"
)

// ClassActivity knows on which classes of disks hosts are active. A rebuild on one class is not
// throttled for hosts that use only another (P8).
type ClassActivity struct {
	// Of returns the class of a disk. If it is nil, all disks are of one class.
	Of func(raid.DiskID) string

	untilNs   map[string]int64 // hosts count as present on a class until then
	peersNs   map[string]int64 // likewise for the hosts of other nodes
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

// notePeer records that hosts of another node are active on some classes.
func (c *ClassActivity) notePeer(untilNs int64, classes []string) {
	if c.peersNs == nil {
		c.peersNs = map[string]int64{}
	}
	for _, class := range classes {
		c.peersNs[class] = untilNs
	}
}

// local returns the sorted classes on which this node's hosts are active.
func (c *ClassActivity) local(nowNs int64) (classes []string) {
	for class, untilNs := range c.untilNs {
		if nowNs < untilNs {
			classes = append(classes, class)
		}
	}
	slices.Sort(classes)
	return classes
}

// idle reports whether no hosts are active on the classes of the given disks.
func (c *ClassActivity) idle(nowNs int64, disks raid.DiskSet) bool {
	active := func(d raid.DiskID) bool {
		class := c.Of(d)
		return nowNs < max(c.untilNs[class], c.peersNs[class])
	}
	return c.Of != nil && !slices.ContainsFunc(disks, active)
}
