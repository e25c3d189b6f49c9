package report

import (
	"errors"
	"fmt"
	"slices"

	"clade/membership"
	"clade/raid"
)

// CaughtUp returns an error while a node that has returned cannot yet stand in for another one.
// open are the disks that it uses. A failed disk does not count, because waiting would not help.
func CaughtUp(s *membership.State, self raid.NodeID, open []raid.DiskID) error {
	for i := range s.Nodes {
		n := &s.Nodes[i]
		votes := slices.Contains(s.Voters.Cur, n.ID) || slices.Contains(s.Voters.Prev, n.ID)
		if n.Successor == self && votes {
			return errors.New("this node has yet to take over the vote of the node that it replaces")
		}
	}
	for _, id := range s.DisksOf(self) {
		if d := s.Disk(id); d.State == membership.DiskOK && !slices.Contains(open, id) {
			return fmt.Errorf("disk %d (%s) is not open", id, membership.LabelText(d.Label))
		}
	}
	for _, v := range s.Volumes {
		for _, m := range v.Data.Members {
			if !m.InSync && slices.Contains(open, m.Disk) {
				return fmt.Errorf("disk %d awaits the resync of volume %s", m.Disk, s.Address(v.Slot))
			}
		}
	}
	return nil
}

// Rebuilt returns an error while a volume has shards on a disk that the node has lost. Until they
// are rebuilt, that volume needs the other nodes as much as if this one were down.
func Rebuilt(s *membership.State, self raid.NodeID) error {
	lost := s.DisksOf(self).Minus(s.Eligible(membership.DiskUnusable))
	for _, v := range s.Volumes {
		for _, m := range v.Data.Members {
			if lost.Has(m.Disk) {
				return fmt.Errorf("disk %d is lost, and volume %s awaits its rebuild", m.Disk, s.Address(v.Slot))
			}
		}
	}
	return nil
}
