package membership

import "clade/raid"

// If the disks of two machines were swapped, neither can be attached where it is now: the state
// still places another shard of the same extents on that machine. So one attach moves both.

// isAway reports whether a disk is not in use on the node to which it belongs.
func (c *DiskAttach) isAway(d *Disk) bool { return d.State == DiskDetached || c.Missing.Has(d.ID) }

// swapDisks exchanges the disks that two nodes lack, if every extent then keeps its shards in
// different failure domains. They are detached, because only an attach shows where they really are.
func (c *DiskAttach) swapDisks(s *State, from raid.NodeID) bool {
	if !s.Has(CapDiskSwap) || s.Node(from) == nil || s.Node(from).Leaving {
		return false
	}
	after := s.Clone()
	var moved raid.DiskSet
	for i := range after.Disks {
		d := &after.Disks[i]
		switch {
		case d.ID == c.Disk || (d.Node == from && c.isAway(d)):
			d.Node = c.Node
		case d.Node == c.Node && c.isAway(d):
			d.Node = from
		default:
			continue
		}
		moved = moved.With(d.ID)
	}
	for _, id := range moved {
		if after.CheckDomains(id, after.Disk(id).Node) != nil {
			return false
		}
	}
	for _, id := range moved.Without(c.Disk) {
		d := s.Disk(id)
		d.Node, d.State = after.Disk(id).Node, DiskDetached
		d.AttachGen++
	}
	return true
}
