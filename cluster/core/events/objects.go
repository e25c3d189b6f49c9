package events

import (
	"clade/cluster/api"
	"clade/membership"
	"clade/raid"
)

// About returns the objects of an event. Ids that are 0 are left out. Without a node, the object is
// the node of the first disk.
func About(s *membership.State, volume raid.VolumeID, node raid.NodeID, disks ...raid.DiskID) api.EventObjects {
	o := api.EventObjects{VolumeID: uint64(volume)}
	if v := s.Volume(volume); v != nil {
		o = aboutVolume(s, v)
	}
	for _, id := range disks {
		if id != 0 {
			o.Disks = append(o.Disks, uint32(id))
		}
		if d := s.Disk(id); d != nil && node == 0 {
			node = d.Node
		}
	}
	if node != 0 {
		o.Node = s.NodeName(node)
	}
	return o
}

func aboutVolume(s *membership.State, v *membership.Volume) api.EventObjects {
	return api.EventObjects{Volume: v.Name, VolumeID: uint64(v.ID()), Address: s.Address(v.Slot),
		Epoch: uint64(v.Data.Epoch)}
}
