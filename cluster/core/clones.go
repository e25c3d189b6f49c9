package core

import (
	"slices"

	"clade/cluster/core/mapped"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// clonePlacement chooses the disks of a new clone as for any new volume: see roomy.
type clonePlacement struct {
	parent *membership.Volume
	clone  *membership.Create
	works  raid.DiskSet
}

// placementOf returns what has to fit on the disks for a request, or nil.
func placementOf(r *wire.AdminRequest, parent *membership.Volume, works func() raid.DiskSet) shardAllocator {
	if q := r.Snapshot; r.Kind == "snapshot" && q.Op == wire.SnapshotClone && parent != nil {
		return clonePlacement{parent, &q.Clone.Volume, works()}
	}
	if c, ok := r.Command.(*membership.GroupClone); ok {
		return groupPlacement{c, works()}
	}
	c, _ := r.Command.(shardAllocator)
	return c
}

// FitFreeRuns narrows the disks of the request. The snapshot's size is not known yet, but the first
// allocation of a thin volume hardly depends on it.
func (p clonePlacement) FitFreeRuns(s *membership.State, runs membership.FreeRuns) error {
	c := p.clone.WithDefaults(p.parent, p.parent.SizeBytes())
	c.Prefer(s, p.works)
	err := c.FitFreeRuns(s, runs)
	p.clone.Disks, p.clone.Domain, p.clone.Class = c.Disks, c.Domain, c.Class
	return err
}

// groupPlacement is clonePlacement for all clones of a group.
type groupPlacement struct {
	command *membership.GroupClone
	works   raid.DiskSet
}

// FitFreeRuns narrows the disks of each clone.
func (p groupPlacement) FitFreeRuns(s *membership.State, runs membership.FreeRuns) error {
	for i := range p.command.Clones {
		m := &p.command.Clones[i]
		parent := s.Volume(m.Parent)
		if parent == nil {
			continue // applying the command returns the error
		}
		if err := (clonePlacement{parent, &m.Volume, p.works}).FitFreeRuns(s, runs); err != nil {
			return err
		}
	}
	return nil
}

// flattenConditions returns what a flatten of a volume has to respect. said returns the last report
// of a volume's owner, or nil.
func flattenConditions(v *volume, s *membership.State, works raid.DiskSet,
	said func(*raid.Volume) *wire.VolumeReport) mapped.FlattenConditions {
	unhealthy := func(a *membership.Volume) bool {
		d, r := a.Data, said(a.Data)
		if r == nil || !d.Active || !s.OwnerLives(d) {
			return true
		}
		degraded := len(a.Whole()) < len(d.Members) || !a.Whole().SubsetOf(works)
		unreadable := r.Scrub.Lost > 0 || r.Awaited.Blocks > 0 || (r.Pool != nil && r.Pool.LostBytes > 0)
		badOrigin := r.Pool != nil && r.Pool.Clone != nil && (r.Pool.Clone.Missing || r.Pool.Clone.Unreadable)
		return degraded || unreadable || badOrigin
	}
	ancestors := membership.Ancestors(s.Volumes, v.Conf)
	return mapped.FlattenConditions{
		AncestorsHealthy: len(ancestors) > 0 && !slices.ContainsFunc(ancestors, unhealthy),
		Paused:           v.pool.reservedMiB > 0 && v.pool.spareMiB(s, v.Conf) == 0,
		DisksFull:        v.Conf.Growth == nil && v.Conf.PoolHeadroomMiB(s, s.Working()) == 0,
	}
}
