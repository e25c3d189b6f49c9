package membership

import (
	"bytes"
	"fmt"
	"slices"

	"clade/raid"
)

// A volume must not silently stop tolerating the failure of a rack. So a new machine gets no shards
// while its rack is unknown, and Choice.SurvivedRack remembers the tolerance that a volume has had.
// The status compares that with the present placement, whatever has changed it.

// several reports whether at least two racks are named.
func (r Racks) several() bool {
	first := slices.IndexFunc(r, func(n Node) bool { return n.Rack != "" })
	return slices.ContainsFunc(r, func(n Node) bool { return n.Rack != "" && n.Rack != r[first].Rack })
}

// askForRack keeps shards off a new or recovered node, if it may be in any of the racks.
func (n *Node) askForRack(s *State) {
	n.NeedsRack = s.Has(capRackTolerance) && n.Rack == "" && !n.Witness && Racks(s.Nodes).several() &&
		!n.machineInUse(s)
}

// machineInUse reports whether the node's machine holds shards.
func (n *Node) machineInUse(s *State) bool {
	return slices.ContainsFunc(Machines(s.Nodes).With(n.ID), func(id raid.NodeID) bool {
		return slices.ContainsFunc(s.DisksOf(id), s.DiskInUse)
	})
}

// stopAsking admits the machine of node n, whose rack an operator has set, if only to none. It
// admits all machines if the cluster no longer uses racks.
func (r Racks) stopAsking(n *Node) {
	for i := range r {
		if r[i].Beside(n) || !r.Named() {
			r[i].NeedsRack = false
		}
	}
}

// MissingAdvice completes the error of a placement if a node needs a rack, and otherwise returns
// "".
func (r Racks) MissingAdvice() string {
	for i := range r {
		if r[i].NeedsRack {
			return fmt.Sprintf("; node %s gets no shards until it has a rack (clade node set %[1]s --rack NAME)",
				r[i].Name)
		}
	}
	return ""
}

// survivesRack reports whether the volume tolerates the failure of any one rack, and is meant to
// stay where it is.
func survivesRack(s *State, v *Volume) bool {
	return s.Has(capRackTolerance) && Racks(s.Nodes).several() && !v.Choice.Busy() &&
		s.Space().MostInRack(v).Shards <= v.Data.Layout.M
}

// followRackTolerance sets SurvivedRack in the Choice of v, which replaces old, if a migration has
// spread the volume.
func (c *Choice) followRackTolerance(s *State, old, v *Volume) {
	if c.SurvivedRack || !s.Has(capRackTolerance) {
		return
	}
	migrated := old.Choice.Busy() || !bytes.Equal(old.totals()[0].packed, v.totals()[0].packed)
	if migrated && survivesRack(s, v) {
		c.SurvivedRack = true
	}
}

// recordTolerance updates SurvivedRack of all volumes after the racks have changed. While an
// operator names them one by one, a volume only seems to tolerate the failure of a rack.
func (r Racks) recordTolerance(s *State) {
	if !s.Has(capRackTolerance) {
		return
	}
	complete := !slices.ContainsFunc(r, func(n Node) bool { return n.Rack == "" && n.machineInUse(s) })
	space := s.Space()
	for _, v := range s.Volumes {
		survived := v.Choice.SurvivedRack && r.Named()
		if !survived && complete && !v.Choice.Busy() {
			survived = space.MostInRack(v).Shards <= v.Data.Layout.M
		}
		if survived != v.Choice.SurvivedRack {
			w := *v
			w.Choice.SurvivedRack = survived
			s.putVolume(&w)
		}
	}
}
