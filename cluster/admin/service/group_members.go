package service

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"clade/cluster/api"
	"clade/cluster/core/replication"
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
	if err := checkGroupable(st, added, x.Peer); err != nil {
		return nil, err
	}
	if space := membersOf(st, g)[0].Space; space != nil && space.FormerReplica {
		warnings = append(warnings, fmt.Sprintf("A new member needs a new replica on %s before the group can fail "+
			"back. Unless that cluster has granted space and slots, run there: %s", x.Peer,
			refusal.Command("peer", "set", st.Cluster.Name, "--capacity", "SIZE", "--slots", "FIRST-LAST")))
	}
	err := r.links.AddMembers(ctx, membership.GroupID(g.ID), volumes)
	r.auditMembers(ctx, st, "group add "+g.Name, volumes, err)
	return warnings, err
}

func addresses(volumes []*report.VolumeStatus) []string {
	return collect(volumes, func(v **report.VolumeStatus) string { return (*v).Address })
}

func replicatedSeparately(v *report.VolumeStatus) bool {
	return v.Replication != nil && v.Replication.Group == ""
}

// working reports whether a primary's replica can follow a change of its group. One that is in its
// first transfer would delay the recovery points of the others.
func working(x *api.Replication) bool {
	return x.Role == api.RolePrimary && !x.Empty &&
		(x.State == api.ReplicationIdle || x.State == api.ReplicationSending)
}

// checkGroupable refuses volumes whose links cannot continue in a group that replicates to peer.
func checkGroupable(st *Status, volumes []*report.VolumeStatus, peer string) error {
	for _, v := range volumes {
		x := v.Replication
		next := "to end that: "
		switch {
		case !replicatedSeparately(v):
			continue
		case x.Peer != peer || x.Role != api.RolePrimary:
		case !working(x):
			next = "to keep its replica, wait until clade replication status shows it as idle. Otherwise: "
		default:
			continue
		}
		return fail(api.CodeExists, next+report.LinkCommand(x, "stop"),
			"volume %s (%s) is already replicated separately", v.Address, v.Name)
	}
	return nil
}

// unite replicates a group as a whole if all its members are replicated to the same peer. The group
// gets their shortest interval. If that fails, it keeps the warning that names the next step.
func (r *Replication) unite(ctx context.Context, name string) {
	ref := Ref{Name: name, Group: true}
	_, it, err := r.cluster.read(ctx, ref)
	if err != nil || len(it.members) < 2 || !it.all(replicatedSeparately) {
		return
	}
	strictest := slices.MinFunc(it.members, func(a, b *report.VolumeStatus) int {
		return cmp.Compare(a.Replication.IntervalSeconds, b.Replication.IntervalSeconds)
	}).Replication
	var keep replication.Retention
	for _, v := range it.members {
		keep = keep.Union(replication.Retention(v.Replication.Retention))
	}
	spec := api.ReplicationSpec{Peer: strictest.Peer, IntervalSeconds: strictest.IntervalSeconds,
		Retention: new(api.Retention(keep))}
	if strictest.AlertSeconds*1000 != replication.DefaultAlertMs(spec.IntervalSeconds*1000) {
		spec.AlertSeconds = strictest.AlertSeconds
	}
	_, _, _ = r.Start(ctx, ref, spec)
}

// shrinkable reports whether volumes are part of a group's recovery points, and its replication can
// continue without them. Their own links may be in any state.
func shrinkable(st *Status, g *api.Group, leaving []raid.VolumeID) bool {
	var leaves, stays bool
	for _, v := range membersOf(st, g) {
		switch x := v.Replication; {
		case x == nil || x.Group == "" || x.Membership != "":
		case slices.Contains(leaving, v.ID):
			leaves = true
		case !working(x):
			return false
		default:
			stays = true
		}
	}
	return leaves && stays
}

// removeMembers takes volumes out of a shrinkable group, and returns warnings for the operator.
func (r *Replication) removeMembers(ctx context.Context, st *Status, g *api.Group, volumes []raid.VolumeID,
	dryRun bool) (warnings []string, _ error) {
	removed := addresses(collect(volumes, func(id *raid.VolumeID) *report.VolumeStatus { return st.volumeByID(*id) }))
	followed, err := r.links.RemoveMembers(ctx, membership.GroupID(g.ID), volumes, dryRun)
	if !dryRun {
		r.auditMembers(ctx, st, "group remove "+g.Name, volumes, err)
	}
	for _, address := range removed {
		warnings = append(warnings, fmt.Sprintf("%s is no longer replicated. Its replica on %s keeps its recovery "+
			"points until you delete it.", address, g.Replication.Peer))
	}
	if !followed && !dryRun {
		warnings = append(warnings, "The other site has not confirmed the change yet. To wait for that: "+
			report.LinkCommand(g.Replication, "sync"))
	}
	return warnings, err
}

// checkRemovable refuses to remove a volume that the recovery points of its group need.
func checkRemovable(st *Status, g *api.Group, volumes []raid.VolumeID) error {
	for _, vol := range volumes {
		x := st.volumeByID(vol).Replication
		if x != nil && x.Group == g.Name && x.Membership == "" && x.State != api.ReplicationStopped {
			const next = "remove it where the group is primary, while replication is working. Otherwise, " +
				"to end the group's replication: "
			return fail(api.CodeInUse, next+report.LinkCommand(x, "stop"),
				"volume %s is part of the recovery points of group %s", x.Address, g.Name)
		}
	}
	return nil
}

// auditMembers records a command that lists volumes. Its event belongs to the first of them.
func (r *Replication) auditMembers(ctx context.Context, st *Status, command string, volumes []raid.VolumeID,
	outcome error) {
	titles := collect(volumes, func(id *raid.VolumeID) string { return st.volumeByID(*id).Title() })
	r.audit(ctx, cmp.Or(volumes...), command+" "+strings.Join(titles, " "), outcome)
}
