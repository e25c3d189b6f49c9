package admin

import (
	"fmt"
	"slices"

	"clade/cluster/api"
	"clade/cluster/core/report"
)

// withVolumes returns a status that lists only the volumes with the given names, addresses, slots,
// serial numbers or ids, and their groups; all of them if none is given. Other requests share s, so
// it is not changed.
func withVolumes(s *report.LocalStatus, keys []string) *report.LocalStatus {
	if len(keys) == 0 {
		return s
	}
	wanted := map[string]bool{}
	for _, key := range keys {
		wanted[key] = true
	}
	local, cluster := *s, *s.Status
	local.Status, cluster.Volumes = &cluster, []report.VolumeStatus{}
	groups := map[string]bool{}
	for i := range s.Volumes {
		v := &s.Volumes[i]
		own := []string{v.Name, v.Address, v.Serial, fmt.Sprint(v.Slot), api.VolumeByID(uint64(v.ID))}
		if slices.ContainsFunc(own, func(key string) bool { return wanted[key] }) {
			cluster.Volumes, groups[v.Group] = append(cluster.Volumes, *v), true
		}
	}
	cluster.Groups = slices.DeleteFunc(slices.Clone(s.Groups), func(g api.Group) bool { return !groups[g.Name] })
	return &local
}
