package plan

import (
	"slices"

	"clade/membership"
	"clade/membership/placement"
	"clade/raid"
)

// AwaitsRack reports whether a lost disk is neither rebuilt nor replaced by a spare, because its
// whole rack is down (P14). A switch or a power feed has then failed, and the data is most likely
// intact. An operator can still evacuate the disk.
func AwaitsRack(s *membership.State, d *membership.Disk) bool {
	return d.State == membership.DiskOK && !d.Leaving(s) && membership.Racks(s.Nodes).Down(d.Node)
}

// countRacks returns the number of racks that have disks, or 0 if no rack is named.
func countRacks(s *membership.State, space membership.Space) int {
	if !membership.Racks(s.Nodes).Named() {
		return 0
	}
	return placement.ByRack.Count(space.Only(s.Eligible(membership.NodeNeedsRack)))
}

// shardsInRack returns how many shards of an extent would be in the rack of disk to if the shard on
// disk from migrated there. It returns 0 if no rack is named.
func (p *scheduler) shardsInRack(at []raid.DiskID, from raid.DiskID, to *diskState) int {
	if p.racks == 0 || to == nil {
		return 0
	}
	n := 1
	for _, d := range at {
		if x := p.disk(d); d != from && x != nil && x.Rack == to.Rack {
			n++
		}
	}
	return n
}

// crowdsRack reports whether a migration would put more shards of an extent into a rack than an
// even spread does, and more than the shard's present rack has.
func (p *scheduler) crowdsRack(at []raid.DiskID, from raid.DiskID, to *diskState) bool {
	if p.racks == 0 {
		return false
	}
	even := (len(at) + p.racks - 1) / p.racks
	return p.shardsInRack(at, from, to) > max(even, p.shardsInRack(at, from, p.disk(from)))
}

// noteWeakened updates Schedule.Weakened for an extent that will be on the given disks, with the
// given number of parity shards.
func (p *scheduler) noteWeakened(v *membership.Volume, disks []raid.DiskID, parity int) {
	crowded := func(d raid.DiskID) bool { return p.shardsInRack(disks, d, p.disk(d)) > parity }
	if _, judged := p.plan.Weakened[v.ID()]; judged || p.racks < 2 || !slices.ContainsFunc(disks, crowded) {
		return
	}
	if p.plan.Weakened == nil {
		p.plan.Weakened = map[raid.VolumeID]bool{}
	}
	p.plan.Weakened[v.ID()] = p.before.MostInRack(v).Shards <= v.Data.Layout.M
}

// spreadOverRacks schedules migrations for the shards that exceed the volume's Choice.PerRack, as
// far as the disks that work now allow.
func (p *scheduler) spreadOverRacks(v *membership.Volume) {
	limit := v.Choice.PerRack
	if p.racks == 0 || limit == 0 || v.Choice.Busy() || p.before.MostInRack(v).Shards <= limit ||
		p.whyImmobile(v).exists() {
		return
	}
	lasting := p.before.Lasting(p.s, v)
	limit = max(limit, lasting.Only(p.working).LeastPerRack(v.Domain, v.Data.Layout.Width()))
	for no := 0; no < len(v.Data.Extents) && !p.enough() && p.steps < searchMax; no++ {
		k := extentKey{v, no}
		for _, from := range slices.Backward(p.at(k)) {
			now := p.shardsInRack(p.at(k), from, p.disk(from))
			if now <= limit {
				continue
			}
			to := p.best(k, from, 0)
			if to == nil || lasting.Disk(to.ID).ID == 0 || p.shardsInRack(p.at(k), from, to) >= now {
				p.steps += len(p.list)
				continue
			}
			p.move(k, from, to.ID, membership.MoveSeparate)
		}
	}
}

// rackCrowding sums, over the volumes that use a disk, the most shards of an extent in one rack if
// that disk were in the given node. It returns 0 if no rack is named.
func rackCrowding(s *membership.State, disk raid.DiskID, node raid.NodeID) (sum int) {
	racks := membership.Racks(s.Nodes)
	if !racks.Named() {
		return 0
	}
	space := s.Space()
	space.Disk(disk).Rack = racks.Of(node)
	for _, v := range s.Volumes {
		if v.Uses(disk) {
			sum += space.MostInRack(v).Shards
		}
	}
	return sum
}

// spareBeforeRebuild returns the spare that replaces a lost disk, or nil. If a rebuild would start,
// it has priority over a spare that would crowd a rack, because it chooses a rack for each shard,
// and over a spare of another class, provided that it stays in the class (P9).
func (p *Planner) spareBeforeRebuild(s *membership.State, lost *membership.Disk) *membership.Disk {
	x := spareFor(s, lost)
	if x == nil || p.opt.RebuildNs <= 0 || s.Moving.Stopped || len(TooManyLost(s)) > 0 {
		return x
	}
	if rackCrowding(s, lost.ID, x.Node) > rackCrowding(s, lost.ID, lost.Node) ||
		(foreign(x, lost) && rebuildsInClass(s, lost.ID)) {
		return nil
	}
	return x
}
