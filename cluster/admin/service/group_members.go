package service

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// This file has the rules that replication imposes on changes to a group's members.

// addMembers adds volumes to a replicated group, and returns warnings for the operator.
func (r *Replication) addMembers(ctx context.Context, st *Status, g *api.Group, volumes []raid.VolumeID) (
	warnings []string, _ error) {
	x := g.Replication
	switch {
	case x.Role == api.RoleReplica:
		return nil, fail(api.CodeConflict, "add volumes where the group is primary", "group %s is a replica", g.Name)
	case x.State == api.ReplicationStopped, x.State == api.ReplicationSplitBrain:
		return nil, fail(api.CodeConflict, x.Next, "group %s cannot replicate another volume: %s", g.Name,
			cmp.Or(x.Message, "its replication is being stopped"))
	}
	added := collect(volumes, func(id *raid.VolumeID) *report.VolumeStatus { return st.volumeByID(*id) })
	if err := checkNotSeparate(added); err != nil {
		return nil, err
	}
	if space := membersOf(st, g)[0].Space; space != nil && space.FormerReplica {
		warnings = append(warnings, fmt.Sprintf("A new member needs a new replica on %s before the group can fail "+
			"back. Unless that cluster has granted space and slots, run there: %s", x.Peer,
			refusal.Command("peer", "set", st.Cluster.Name, "--capacity", "SIZE", "--slots", "FIRST-LAST")))
	}
	err := r.links.AddMembers(ctx, membership.GroupID(g.ID), volumes)
	r.audit(ctx, "group add "+g.Name+" "+strings.Join(addresses(added), " "), err)
	return warnings, err
}

func addresses(volumes []*report.VolumeStatus) []string {
	return collect(volumes, func(v **report.VolumeStatus) string { return (*v).Address })
}

func replicatedSeparately(v *report.VolumeStatus) bool {
	return v.Replication != nil && v.Replication.Group == ""
}

func checkNotSeparate(volumes []*report.VolumeStatus) error {
	for _, v := range volumes {
		if replicatedSeparately(v) {
			return fail(api.CodeExists, "to end that: "+report.LinkCommand(v.Replication, "stop"),
				"volume %s (%s) is already replicated separately", v.Address, v.Name)
		}
	}
	return nil
}

// checkRemovable refuses to remove a volume that the recovery points of its group need.
func checkRemovable(st *Status, g *api.Group, volumes []raid.VolumeID) error {
	for _, vol := range volumes {
		x := st.volumeByID(vol).Replication
		if x != nil && x.Group == g.Name && x.Membership == "" && x.State != api.ReplicationStopped {
			return fail(api.CodeInUse, "to end the group's replication: "+report.LinkCommand(x, "stop"),
				"volume %s is part of the recovery points of group %s", x.Address, g.Name)
		}
	}
	return nil
}
