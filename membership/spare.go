package membership

import (
	"fmt"
	"slices"

	"clade/raid"
)

// UseSpare puts an unused disk in the place of a lost one, as DiskReplace does with a new disk, but without an operator. The spare takes over number
// and shards, and the volumes' owners refill it.
type UseSpare struct {
	Disk     raid.DiskID `json:"disk"` // the lost one
	Gen      uint64      `json:"gen"`  // the generations for which it was planned
	Spare    raid.DiskID `json:"spare"`
	SpareGen uint64      `json:"spare_gen"`
}

// CommandType returns the tag on the wire.
func (*UseSpare) CommandType() string { return "use_spare" }

func (*UseSpare) needs() Capability { return capSpares }

func (c *UseSpare) apply(s *State, h Header) Result {
	d, x := s.Disk(c.Disk), s.Disk(c.Spare)
	switch {
	case !s.Has(capSpares):
		return void("use_spare: %w", ErrNotRelease)
	case d == nil || x == nil || d == x:
		return void("disks %d and %d: %w", c.Disk, c.Spare, ErrNotFound)
	case d.AttachGen != c.Gen || x.AttachGen != c.SpareGen:
		return void("disks %d and %d are at attach generations %d and %d, not %d and %d: %w", d.ID, x.ID, d.AttachGen, x.AttachGen, c.Gen, c.SpareGen, ErrTerm)
	case !s.Lost(d):
		return void("disk %d is not lost: %w", d.ID, ErrInUse)
	}
	if err := s.CheckSpare(x, d); err != nil {
		return Result{Err: err}
	}
	s.ungrow(d.ID)
	spare, old := *x, *d
	s.Disks = slices.DeleteFunc(s.Disks, func(d Disk) bool { return d.ID == spare.ID })
	d = s.Disk(c.Disk) // deleting the spare may have moved it
	d.Node, d.UUID, d.State, d.CapacityMiB, d.Label = spare.Node, spare.UUID, DiskOK, spare.CapacityMiB, spare.Label
	d.OrphanedMiB, d.Repairs, d.Hardware = 0, spare.Repairs, spare.Hardware
	d.Evacuating, d.Replacement, d.Removes = false, 0, false
	d.AttachGen, d.Former = max(d.AttachGen, spare.AttachGen)+1, spare.ID
	d.Class, d.Unlike = spare.Class, spare.Unlike
	if s.Has(capOwnClass) && d.Class != "" { // the operator has seen its class
		d.lendSpace(s, old)
	} else {
		d.inheritClass(old)
	}
	Classes(s.Disks).changed(s)
	return Result{Disk: d.ID, Node: d.Node}
}

// KnownAs reports whether the number in a disk's header fits its row. It does not if the disk has
// replaced another as a spare, and the state has yet to learn that, or has forgotten it.
func (d *Disk) KnownAs(id raid.DiskID) bool { return id == 0 || id == d.ID || id == d.Former }

// Lost reports whether a disk cannot be used until an operator acts: it has failed, or its node is
// down. A disk that was detached, or belongs to a draining node, is away on purpose. A node that
// retires drains, too, but its operator does not mean to bring it back.
func (s *State) Lost(d *Disk) bool {
	n := s.Node(d.Node)
	return d.State == DiskFailed || d.State == DiskOK && n != nil && !n.Held && (!n.Draining || n.Retires)
}

// CheckSpare returns why a disk cannot take the place of a lost one, or nil.
func (s *State) CheckSpare(x, lost *Disk) error {
	if s.Blocked(x, BlocksSpare&^DiskOrphaned) {
		return fmt.Errorf("disk %d cannot be used now: %w", x.ID, ErrInvalid)
	}
	if x.OrphanedMiB > 0 {
		return fmt.Errorf("disk %d holds orphaned data: %w", x.ID, ErrInUse)
	}
	for _, v := range s.Volumes {
		if v.Uses(x.ID) {
			return fmt.Errorf("disk %d holds shards of volume %q: %w", x.ID, v.Name, ErrInUse)
		}
		if m := v.Data.Member(lost.ID); m != nil && m.InSync {
			return fmt.Errorf("volume %q counts disk %d as in sync: %w", v.Name, lost.ID, ErrStillInSync)
		}
	}
	if used := s.UsedMiB(lost.ID); x.CapacityMiB < used {
		return fmt.Errorf("disk %d has shards of %d MiB, disk %d has space for %d MiB: %w",
			lost.ID, used, x.ID, x.CapacityMiB, ErrNoSpace)
	}
	if lost.Node != x.Node {
		return s.CheckDomains(lost.ID, x.Node)
	}
	return nil
}

// ErrStillInSync says that a volume has yet to go on without a lost disk.
var ErrStillInSync = fmt.Errorf("the volume must first mark the disk as out of sync: %w", ErrInUse)

// NumberAfterRecovery returns the number with which a recovery labels a disk that has the given
// one. A forgotten spare keeps its number, because its node would otherwise delete its shards.
func (d *Disk) NumberAfterRecovery(labelled raid.DiskID) raid.DiskID {
	if d.KnownAs(labelled) {
		return d.ID
	}
	return labelled
}
