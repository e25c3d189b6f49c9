package membership

import (
	"errors"
	"fmt"
	"slices"

	"clade/raid"
)

// DefaultSpareNs is how long a disk has to be lost before a spare takes its place. A machine that is only restarted is back earlier.
const DefaultSpareNs = 30 * 60e9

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

func (*UseSpare) needs() Capability { return CapSpares }

func (c *UseSpare) apply(s *State, h Header) Result {
	d, x := s.Disk(c.Disk), s.Disk(c.Spare)
	switch {
	case !s.Has(CapSpares):
		return void("use_spare: %w", ErrNotRelease)
	case d == nil || x == nil || d == x:
		return void("disks %d and %d: %w", c.Disk, c.Spare, ErrNotFound)
	case d.AttachGen != c.Gen || x.AttachGen != c.SpareGen:
		return void("disks %d and %d are at attach generations %d and %d, not %d and %d: %w", d.ID, x.ID, d.AttachGen, x.AttachGen, c.Gen, c.SpareGen, ErrTerm)
	case !s.lost(d):
		return void("disk %d is not lost: %w", d.ID, ErrInUse)
	}
	if err := s.fitsFor(x, d); err != nil {
		return Result{Err: err}
	}
	s.ungrow(d.ID)
	spare := *x
	s.Disks = slices.DeleteFunc(s.Disks, func(d Disk) bool { return d.ID == spare.ID })
	d = s.Disk(c.Disk) // deleting the spare may have moved it
	d.Node, d.UUID, d.State, d.CapacityMiB, d.Label = spare.Node, spare.UUID, DiskOK, spare.CapacityMiB, spare.Label
	d.KeepsMiB, d.Repairs = 0, spare.Repairs
	d.Leaves, d.Heir, d.Removes = false, 0, false
	d.AttachGen, d.Former = max(d.AttachGen, spare.AttachGen)+1, spare.ID
	return Result{Disk: d.ID, Node: d.Node}
}

// lost reports whether a disk cannot be used until an operator acts: it has failed, or its node is down. A disk that was detached, or belongs to a
// draining node, is away on purpose. A node that retires drains, too, but its operator does not mean to bring it back.
func (s *State) lost(d *Disk) bool {
	n := s.Node(d.Node)
	return d.State == DiskFailed || d.State == DiskOK && n != nil && !n.Held && (!n.Draining || n.Retires)
}

// fitsFor returns why a disk cannot take the place of a lost one, or nil.
func (s *State) fitsFor(x, lost *Disk) error {
	if s.Blocked(x, BlocksSpare&^DiskOrphaned) {
		return fmt.Errorf("disk %d cannot be used now: %w", x.ID, ErrInvalid)
	}
	if x.KeepsMiB > 0 {
		return fmt.Errorf("disk %d keeps data of former volumes: %w", x.ID, ErrInUse)
	}
	for _, v := range s.Volumes {
		if v.Uses(x.ID) {
			return fmt.Errorf("disk %d holds shards of volume %q: %w", x.ID, v.Name, ErrInUse)
		}
		if m := v.Data.Member(lost.ID); m != nil && m.InSync {
			return fmt.Errorf("volume %q counts disk %d as in sync: %w", v.Name, lost.ID, errStillInSync)
		}
	}
	if used := s.UsedMiB(lost.ID); x.CapacityMiB < used {
		return fmt.Errorf("disk %d has shards of %d MiB, disk %d has room for %d MiB: %w", lost.ID, used, x.ID, x.CapacityMiB, ErrNoSpace)
	}
	if lost.Node != x.Node {
		return s.domainsHold(lost.ID, x.Node)
	}
	return nil
}

// Unfit returns a spare disk that cannot take the place of a lost one, and why; 0 if one can, or if there is none, or none is wanted.
func (s *State) Unfit(lost raid.DiskID) (spare raid.DiskID, why error) {
	d := s.Disk(lost)
	if d == nil || !s.lost(d) || d.Leaving(s) || s.UsedMiB(lost) == 0 || !s.Has(CapSpares) {
		return 0, nil
	}
	for i := range s.Disks {
		x := &s.Disks[i]
		if x == d || s.Blocked(x, BlocksSpare&^DiskOrphaned) ||
			slices.ContainsFunc(s.Volumes, func(v *Volume) bool { return v.Uses(x.ID) }) {
			continue
		}
		err := s.fitsFor(x, d)
		switch {
		case err == nil, errors.Is(err, errStillInSync):
			return 0, nil
		case spare == 0:
			spare, why = x.ID, err
		}
	}
	return spare, why
}

// errStillInSync says that a volume has yet to go on without a lost disk.
var errStillInSync = fmt.Errorf("the volume has to go on without it first: %w", ErrInUse)

// lostDisk is a disk that the planner has found lost: since when, and when it last looked for a spare.
type lostDisk struct {
	disk             raid.DiskID
	sinceNs, triedNs int64
}

// spareAgainNs is the time between two searches for a spare. Each goes through all extents of the lost disk for every candidate.
const spareAgainNs = 5e9

// planSpares replaces disks that have been lost for long by the smallest spare that suffices.
func (p *Planner) planSpares(s *State, nowNs int64) []Decision {
	if p.opt.SpareNs <= 0 || !s.Has(CapSpares) {
		return nil
	}
	p.lost = slices.DeleteFunc(p.lost, func(l lostDisk) bool { d := s.Disk(l.disk); return d == nil || !s.lost(d) })
	for i := range s.Disks {
		d := &s.Disks[i]
		if s.lost(d) && !slices.ContainsFunc(p.lost, func(l lostDisk) bool { return l.disk == d.ID }) {
			p.lost = append(p.lost, lostDisk{disk: d.ID, sinceNs: nowNs})
		}
	}
	for i := range p.lost {
		l := &p.lost[i]
		if nowNs-l.sinceNs < p.opt.SpareNs || l.triedNs != 0 && nowNs-l.triedNs < spareAgainNs {
			continue
		}
		l.triedNs = nowNs
		if d := s.Disk(l.disk); s.UsedMiB(d.ID) > 0 && !d.Leaving(s) { // else its shards move already
			if x := s.spareFor(d); x != nil {
				return []Decision{{Propose: &UseSpare{Disk: d.ID, Gen: d.AttachGen, Spare: x.ID, SpareGen: x.AttachGen},
					Why: fmt.Sprintf("disk %d has been lost for long: disk %d takes its place", d.ID, x.ID)}}
			}
		}
	}
	return nil
}

// spareFor returns the smallest disk that can take the place of a lost one, or nil.
func (s *State) spareFor(lost *Disk) (best *Disk) {
	for i := range s.Disks {
		if x := &s.Disks[i]; x != lost && (best == nil || x.CapacityMiB < best.CapacityMiB) && s.fitsFor(x, lost) == nil {
			best = x
		}
	}
	return best
}
