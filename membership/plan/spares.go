package plan

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"clade/membership"
	"clade/raid"
)

// DefaultSpareNs is how long a disk has to be lost before a spare takes its place. A machine that is only restarted is back earlier.
const DefaultSpareNs = 30 * 60e9

// UnfitSpare returns a spare disk that cannot take the place of a lost one, and why; 0 if one can, or if there is none, or none is wanted.
func UnfitSpare(s *membership.State, lost raid.DiskID) (spare raid.DiskID, why error) {
	d := s.Disk(lost)
	if d == nil || !s.Lost(d) || d.Leaving(s) || s.UsedMiB(lost) == 0 || !s.Has(membership.CapSpares) {
		return 0, nil
	}
	for i := range s.Disks {
		x := &s.Disks[i]
		if x == d || s.Blocked(x, membership.BlocksSpare&^membership.DiskOrphaned) ||
			slices.ContainsFunc(s.Volumes, func(v *membership.Volume) bool { return v.Uses(x.ID) }) {
			continue
		}
		err := s.CheckSpare(x, d)
		switch {
		case err == nil, errors.Is(err, membership.ErrStillInSync):
			return 0, nil
		case spare == 0:
			spare, why = x.ID, err
		}
	}
	return spare, why
}

// lostDisk is a disk that the planner has found lost: since when, and when it last looked for a spare.
type lostDisk struct {
	disk             raid.DiskID
	sinceNs, triedNs int64
}

// spareAgainNs is the time between two searches for a spare. Each goes through all extents of the lost disk for every candidate.
const spareAgainNs = 5e9

// planSpares replaces disks that have been lost for long by the smallest spare that suffices.
func (p *Planner) planSpares(s *membership.State, nowNs int64) []Decision {
	if p.opt.SpareNs <= 0 || !s.Has(membership.CapSpares) {
		return nil
	}
	p.lost = slices.DeleteFunc(p.lost, func(l lostDisk) bool { d := s.Disk(l.disk); return d == nil || !s.Lost(d) })
	for i := range s.Disks {
		d := &s.Disks[i]
		if s.Lost(d) && !slices.ContainsFunc(p.lost, func(l lostDisk) bool { return l.disk == d.ID }) {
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
			if x := spareFor(s, d); x != nil {
				return []Decision{{Propose: &membership.UseSpare{Disk: d.ID, Gen: d.AttachGen, Spare: x.ID, SpareGen: x.AttachGen},
					Why: fmt.Sprintf("disk %d has been lost for long: disk %d takes its place", d.ID, x.ID)}}
			}
		}
	}
	return nil
}

// spareFor returns the disk that should replace a lost one, or nil: of those that put the fewest
// shards on one machine, the smallest.
func spareFor(s *membership.State, lost *membership.Disk) (best *membership.Disk) {
	concentration := map[raid.NodeID]int{}
	for i := range s.Disks {
		x := &s.Disks[i]
		if x == lost || s.CheckSpare(x, lost) != nil {
			continue
		}
		if _, known := concentration[x.Node]; !known && s.Has(membership.CapMachineSpread) {
			concentration[x.Node] = concentrationWith(s, lost.ID, x.Node)
		}
		if best == nil || cmp.Or(concentration[x.Node]-concentration[best.Node], cmp.Compare(x.CapacityMiB, best.CapacityMiB)) < 0 {
			best = x
		}
	}
	return best
}

// concentrationWith sums, over the volumes that use a disk, the most shards of an extent on one machine
// if that disk were in another node.
func concentrationWith(s *membership.State, disk raid.DiskID, node raid.NodeID) (sum int) {
	s = s.Clone()
	s.Disk(disk).Node = node
	for _, v := range s.Volumes {
		if v.Domain != membership.DomainMachine && v.Uses(disk) {
			sum += v.Concentration(s, membership.DomainMachine).Shards
		}
	}
	return sum
}
