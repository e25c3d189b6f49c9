package plan

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"clade/membership"
	"clade/raid"
)

// DefaultSpareNs is how long a disk must be lost before a spare replaces it. A machine that only
// reboots is back sooner.
const DefaultSpareNs = 30 * 60e9

// UnfitSpare returns a spare disk that cannot replace a lost one, and why. It returns 0 if some
// spare can, if there is no spare, or if none is needed.
func UnfitSpare(s *membership.State, lost raid.DiskID) (spare raid.DiskID, why error) {
	d := s.Disk(lost)
	if d == nil || !s.Lost(d) || d.Leaving(s) || s.UsedMiB(lost) == 0 {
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

// lostDisk records since when a disk has been lost, and when the planner last looked for a spare.
type lostDisk struct {
	disk             raid.DiskID
	sinceNs, triedNs int64
}

// spareAgainNs is the time between two searches for a spare. A search scans all extents of the lost
// disk for every candidate.
const spareAgainNs = 5e9

// planSpares replaces disks that are long lost with the spare that spareFor chooses.
func (p *Planner) planSpares(s *membership.State, nowNs int64) []Decision {
	if p.opt.SpareNs <= 0 {
		return nil
	}
	// The countdown for the disks of a lost rack begins when the first of its nodes is back.
	due := func(d *membership.Disk) bool { return d != nil && s.Lost(d) && !AwaitsRack(s, d) }
	p.lost = slices.DeleteFunc(p.lost, func(l lostDisk) bool { return !due(s.Disk(l.disk)) })
	for i := range s.Disks {
		d := &s.Disks[i]
		if due(d) && !slices.ContainsFunc(p.lost, func(l lostDisk) bool { return l.disk == d.ID }) {
			p.lost = append(p.lost, lostDisk{disk: d.ID, sinceNs: nowNs})
		}
	}
	for i := range p.lost {
		l := &p.lost[i]
		if nowNs-l.sinceNs < p.opt.SpareNs || (l.triedNs != 0 && nowNs-l.triedNs < spareAgainNs) {
			continue
		}
		l.triedNs = nowNs
		forked := func(v *membership.Volume) bool { return v.Data.Forked() && v.Uses(l.disk) }
		if slices.ContainsFunc(s.Volumes, forked) { // an operator may keep the history on this disk
			continue
		}
		if d := s.Disk(l.disk); s.UsedMiB(d.ID) > 0 && !d.Leaving(s) { // otherwise it is being evacuated
			if x := p.spareBeforeRebuild(s, d); x != nil {
				return []Decision{{Propose: &membership.UseSpare{Disk: d.ID, Gen: d.AttachGen,
					Spare: x.ID, SpareGen: x.AttachGen},
					Why: fmt.Sprintf("disk %d has been unavailable for too long: disk %d replaces it", d.ID, x.ID)}}
			}
		}
	}
	return nil
}

// spareFor returns the disk that should replace a lost one, or nil: of those that put the fewest
// shards in one rack, and then on one machine, the smallest. A spare of another class is the last
// resort (P9).
func spareFor(s *membership.State, lost *membership.Disk) (best *membership.Disk) {
	inRack, concentration := map[raid.NodeID]int{}, map[raid.NodeID]int{}
	for i := range s.Disks {
		x := &s.Disks[i]
		if x == lost || s.CheckSpare(x, lost) != nil {
			continue
		}
		if _, known := concentration[x.Node]; !known {
			inRack[x.Node] = rackCrowding(s, lost.ID, x.Node)
			concentration[x.Node] = concentrationWith(s, lost.ID, x.Node)
		}
		if best == nil || cmp.Or(boolRank(foreign(x, lost))-boolRank(foreign(best, lost)),
			inRack[x.Node]-inRack[best.Node], concentration[x.Node]-concentration[best.Node],
			cmp.Compare(x.CapacityMiB, best.CapacityMiB)) < 0 {
			best = x
		}
	}
	return best
}

// concentrationWith sums, over the volumes that use a disk, the most shards of an extent on one
// machine if that disk were in another node.
func concentrationWith(s *membership.State, disk raid.DiskID, node raid.NodeID) (sum int) {
	s = s.Clone()
	s.Disk(disk).Node = node
	for _, v := range s.Volumes {
		if !v.Domain.SpansMachines() && v.Uses(disk) {
			sum += v.Concentration(s, membership.DomainMachine).Shards
		}
	}
	return sum
}
