package membership

import (
	"errors"
	"slices"

	"clade/membership/placement"
	"clade/raid"
)

// A layout may have more shards than there are racks, so DomainRack cannot always apply. Every
// placement therefore puts as few shards of an extent into a rack as it can (P11). While a rack is
// down, drained or full, that may be more than the racks would otherwise allow. Choice.PerRack
// remembers what they allow, and the leader migrates the excess shards as soon as it can.

// rackLimits returns the limits on the shards of an extent per rack that a placement tries in turn.
func (r Racks) rackLimits(d FailureDomain, width int) (limits []int) {
	if !r.Named() {
		return nil
	}
	for n := 1; n < width && (d != DomainRack || n == 1); n++ {
		limits = append(limits, n)
	}
	return limits
}

// MostInRack returns the rack that has the most shards of one extent of a volume. s must list all
// disks. Shards that are migrating count where they are.
func (s Space) MostInRack(v *Volume) Concentration {
	most := Concentration{Shards: 1}
	disks := make([]*placement.Disk, 0, v.Data.Layout.Width())
	extents := v.allExtents()
	for i := range extents {
		disks = disks[:0]
		for _, p := range extents[i].Shards {
			d := s.Disk(p.Disk)
			disks = append(disks, d)
			if n := placement.InRack(disks, d.Rack); d.Rack != 0 && n > most.Shards {
				most = Concentration{n, d.Rack}
			}
		}
	}
	return most
}

// LeastPerRack returns how many shards of an extent must share a rack on these disks, regardless of
// their free space.
func (s Space) LeastPerRack(d FailureDomain, width int) int {
	return placement.LeastPerRack(s, d.Kind(), width)
}

// Lasting returns the disks among s that a volume may use permanently: those of its class that an
// operator has chosen for it, if any, and none that is being evacuated. Disks that are away count.
func (s Space) Lasting(state *State, v *Volume) Space {
	return slices.DeleteFunc(slices.Clone(s), func(d placement.Disk) bool {
		return (len(v.Choice.Disks) > 0 && !v.Choice.Disks.Has(d.ID)) || v.Choice.Suits(state.Disk(d.ID)) < Suitable ||
			state.Blocked(state.Disk(d.ID), DiskEvacuating|NodeRetiring|NodeNeedsRack)
	})
}

// spreadOverRacks asks the leader to keep volume v, which the caller may modify, as evenly spread
// over the racks as they allow now.
func (r Racks) spreadOverRacks(s *State, v *Volume) {
	if !r.Named() {
		return
	}
	width := v.Data.Layout.Width() + v.MissingParity()
	if v.WantsLayout() {
		width = v.Choice.Layout.Width()
	}
	v.Choice.PerRack = s.Space().Lasting(s, v).LeastPerRack(v.Domain, width)
}

// prefersRacks reports whether DomainRack is the default for the new volume (P10). If the racks
// lack the space, it is not: naming racks must not make a creation fail that would have succeeded.
func (c *Create) prefersRacks(s *State, nodes []raid.NodeID) bool {
	width := c.Layout.Width()
	if width < 2 || Racks(s.Nodes).CountNamed(nodes) < width {
		return false
	}
	trial := *c
	trial.Domain, trial.Class.Named = DomainRack, true // a default must not push the volume out of its class
	return trial.allocation(s).possible(s)
}

// defaultsToRack reports whether the new volume, whose failure domain is d, has DomainRack although
// no operator has asked for it.
func (c *Create) defaultsToRack(d FailureDomain) bool {
	return d == DomainRack && (c.Domain == "" || c.DefaultRack)
}

// placeOrShareRacks is place, and also returns the volume with the failure domain that the extents
// need. A default must not make a growth fail that would have succeeded without racks.
// Choice.PerRack stays, so the leader separates the shards when the racks have space.
func (c *Grow) placeOrShareRacks(s *State, v *Volume) (*Volume, []raid.Extent, error) {
	extents, err := c.place(s, v)
	if !errors.Is(err, ErrNoSpace) || v.Domain != DomainRack || !v.Choice.DefaultRack {
		return v, extents, err
	}
	sharing := *v
	sharing.Domain = DomainMachine
	extents, err = c.place(s, &sharing)
	return &sharing, extents, err
}

// DomainAfter returns the failure domain that volume v has with the request. DomainRack yields to a
// layout with more shards than there are racks, provided that the volume still survives the loss of
// a rack, as 4+2 does on three.
func (c *VolumeMove) DomainAfter(s *State, v *Volume) FailureDomain {
	l := c.Layout
	if c.Parity > 0 {
		l = raid.Layout{K: v.Data.Layout.K, M: c.Parity}
	}
	if v.Domain != DomainRack || l.K == 0 {
		return v.Domain
	}
	choice := Choice{Disks: raid.NewDiskSet(c.Disks...), Class: NamedClass(string(c.Class))}
	if c.Class == "" && v.Choice.Class.Named {
		choice.Class = v.Choice.Class
	}
	space := s.Space().Lasting(s, &Volume{Choice: choice})
	if least := space.LeastPerRack(DomainMachine, l.Width()); least > 1 && least <= l.M {
		return DomainMachine
	}
	return DomainRack
}

// keepRacks updates what concerns racks in w, which is volume v with the request.
func (c *VolumeMove) keepRacks(s *State, v, w *Volume) {
	w.Domain, w.Choice.PerRack = c.DomainAfter(s, v), v.Choice.PerRack
	w.Choice.DefaultRack = v.Choice.DefaultRack
	w.Choice.SurvivedRack = v.Choice.SurvivedRack && !w.Choice.Busy() // the request warns if it weakens the volume
	switch racks := Racks(s.Nodes); {
	case !racks.Named() || c.Add:
	case c.Undo: // cancelling starts no migration
		w.Choice.PerRack = s.Space().MostInRack(v).Shards
	default:
		racks.spreadOverRacks(s, w)
	}
}

// SpreadAdvice completes an error about too few racks. For other domains it returns "".
func (d FailureDomain) SpreadAdvice(volume string) string {
	if d != DomainRack {
		return ""
	}
	return ", or let shards share racks, as few as possible: clade volume domain " + volume + " machine"
}

// rackAdvice completes the error of a growth that would fit if shards could share a rack.
func (a allocation) rackAdvice(s *State, volume string, err error) string {
	short, full := errors.AsType[*noSpaceError](err)
	sharing := a
	sharing.domain = DomainMachine
	if !full || a.domain != DomainRack || !sharing.possible(s) {
		return ""
	}
	return "; each shard needs a rack of its own: add a disk to " + DomainRack.Text(s, short.limit.Node) +
		DomainRack.SpreadAdvice(volume)
}
