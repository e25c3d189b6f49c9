package service

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// GroupReplicator is Replicator for groups. Its role commands include their checks and dry runs.
type GroupReplicator interface {
	Start(ctx context.Context, id membership.GroupID, spec api.ReplicationSpec) error
	Add(ctx context.Context, id membership.GroupID, volumes []raid.VolumeID) error
	Set(ctx context.Context, id membership.GroupID, change api.ReplicationUpdate) error
	Stop(ctx context.Context, id membership.GroupID) error
	Sync(ctx context.Context, id membership.GroupID) error
	Demote(ctx context.Context, id membership.GroupID, opt api.DemoteOptions) (warnings []string, err error)
	// Promote returns the set that a forced promotion has chosen.
	Promote(ctx context.Context, id membership.GroupID, opt api.PromoteOptions) (*replication.Promotion, error)
	Resync(ctx context.Context, id membership.GroupID, opt api.DemoteOptions, despiteHosts bool) (
		kept string, warnings []string, err error)
	// Points lists the recovery points that all members have, oldest first.
	Points(ctx context.Context, id membership.GroupID, replica bool) ([]api.GroupSnapshot, error)
}

// GroupReplication executes the requests about replicated groups.
type GroupReplication struct {
	r      *Replication
	groups GroupReplicator
}

// EnableGroups sets r.Groups.
func (r *Replication) EnableGroups(groups GroupReplicator) { r.Groups = GroupReplication{r, groups} }

// findAlone is findReplicated for the commands that the members of a group execute only together.
func findAlone(verb string) func(*Status, string) (*report.VolumeStatus, error) {
	return func(st *Status, name string) (*report.VolumeStatus, error) {
		v, err := findReplicated(st, name)
		if err == nil && v.Replication.Group != "" {
			return nil, fail(api.CodeConflict, "use the group's command: "+report.LinkCommand(v.Replication, verb),
				"volume %s is replicated as a member of group %s", v.Address, v.Replication.Group)
		}
		return v, err
	}
}

func findReplicatedGroup(st *Status, name string) (*api.Group, error) {
	g, err := findGroup(st, name)
	if err == nil && g.Replication == nil {
		return nil, fail(api.CodeNotFound, "to start: "+replication.CommandLine("start", "", g.Name, "--to", "PEER"),
			"group %s is not replicated", g.Name)
	}
	return g, err
}

func membersOf(st *Status, g *api.Group) (members []*report.VolumeStatus) {
	for _, id := range g.VolumeIDs {
		members = append(members, st.Cluster.Volume(raid.VolumeID(id)))
	}
	return members
}

// await returns a group's replication, which may be nil, when done accepts all members, or else as
// it is after a time.
func (s GroupReplication) await(ctx context.Context, g *api.Group, done func(*api.Replication) bool) (
	*api.Replication, error) {
	st, err := s.r.cluster.status(ctx)
	deadline := time.Now().Add(peerWait)
	for i := 0; i < len(g.VolumeIDs) && err == nil; i++ {
		st, _, err = s.r.cluster.awaitVolume(ctx, raid.VolumeID(g.VolumeIDs[i]), time.Until(deadline),
			func(v *report.VolumeStatus) bool { return done(v.Replication) })
	}
	if err == nil {
		g, err = findGroup(st, api.GroupByID(g.ID))
	}
	if err != nil {
		return nil, err
	}
	return g.Replication, nil
}

func (s GroupReplication) audit(ctx context.Context, verb string, g *api.Group, detail string, err error) {
	s.r.audit(ctx, "replication "+verb+" --group "+g.Name+detail, err)
}

// Get returns the replication of a group.
func (s GroupReplication) Get(ctx context.Context, group string) (*api.Replication, error) {
	_, g, err := lookUp(ctx, s.r.cluster.status, findReplicatedGroup, group)
	if err != nil {
		return nil, err
	}
	return g.Replication, nil
}

// Start replicates a group to a peer, or returns the matching replication that exists and false.
// It waits briefly for the peer to create the replicas.
func (s GroupReplication) Start(ctx context.Context, group string, spec api.ReplicationSpec) (
	_ *api.Replication, created bool, _ error) {
	if err := completeSpec(&spec); err != nil {
		return nil, false, err
	}
	st, g, err := lookUp(ctx, s.r.ready, findGroup, group)
	if err != nil {
		return nil, false, err
	}
	if _, err := findPeer(st, spec.Peer); err != nil {
		return nil, false, err
	}
	for _, v := range membersOf(st, g) {
		if err := checkNotSeparate(v); err != nil {
			return nil, false, err
		}
	}
	id := membership.GroupID(g.ID)
	if x := g.Replication; x != nil && (x.Role == api.RoleReplica ||
		x.State != api.ReplicationStopped && !s.r.links.Ended(ctx, raid.VolumeID(g.VolumeIDs[0]))) {
		return x, false, checkRepeatedStart(x, spec)
	}
	if err := s.r.awaitServed(ctx, membersOf(st, g)...); err != nil {
		return nil, false, err
	}
	if g.Replication != nil {
		err = s.groups.Stop(ctx, id) // ended links cannot continue
		if s.audit(ctx, "stop", g, "", err); err != nil {
			return nil, false, err
		}
	}
	err = s.groups.Start(ctx, id, spec)
	if s.audit(ctx, "start", g, " "+asJSON(spec), err); err != nil {
		return nil, false, err
	}
	x, err := s.await(ctx, g, func(x *api.Replication) bool {
		return x != nil && x.State != api.ReplicationStopped && (x.PeerGroup != "" || x.Next != "")
	})
	if err == nil && x == nil {
		err = fail(api.CodeNotFound, "", "the replication of group %s has just been stopped", g.Name)
	}
	return x, true, err
}

// add adds volumes to a replicated group.
func (s GroupReplication) add(ctx context.Context, st *Status, g *api.Group, volumes []raid.VolumeID) error {
	switch x := g.Replication; {
	case x.Role == api.RoleReplica:
		return fail(api.CodeConflict, "add volumes where the group is primary", "group %s is a replica", g.Name)
	case x.State == api.ReplicationStopped, x.State == api.ReplicationSplitBrain:
		return fail(api.CodeConflict, x.Next, "group %s cannot replicate another volume: %s", g.Name,
			cmp.Or(x.Message, "its replication is being stopped"))
	}
	command := "group add " + g.Name
	for _, vol := range volumes {
		v := st.volumeByID(vol)
		if err := checkNotSeparate(v); err != nil {
			return err
		}
		command += " " + v.Address
	}
	err := s.groups.Add(ctx, membership.GroupID(g.ID), volumes)
	s.r.audit(ctx, command, err)
	return err
}

func checkNotSeparate(v *report.VolumeStatus) error {
	if x := v.Replication; x != nil && x.Group == "" {
		return fail(api.CodeExists, "to end that: "+report.LinkCommand(x, "stop"),
			"volume %s (%s) is already replicated separately", v.Address, v.Name)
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

// Update changes the settings of all members on this side.
func (s GroupReplication) Update(ctx context.Context, group string, change api.ReplicationUpdate) (
	*api.Replication, error) {
	st, g, err := lookUp(ctx, s.r.ready, findReplicatedGroup, group)
	if err != nil {
		return nil, err
	}
	applied, err := checkUpdate(g.Replication, change)
	if err == nil && changesRetention(change) {
		err = s.r.awaitServed(ctx, membersOf(st, g)...)
	}
	if err != nil {
		return nil, err
	}
	err = s.groups.Set(ctx, membership.GroupID(g.ID), change)
	if s.audit(ctx, "set", g, " "+asJSON(change), err); err != nil {
		return nil, err
	}
	x, err := s.await(ctx, g, func(x *api.Replication) bool { return x == nil || applied(x) })
	return cmp.Or(x, g.Replication), err
}

// Stop ends the replication of a group on this side. No data is deleted.
func (s GroupReplication) Stop(ctx context.Context, group string, opt api.ActionOptions) (*api.Result, error) {
	_, g, err := lookUp(ctx, s.r.ready, findReplicatedGroup, group)
	if err != nil {
		return nil, err
	}
	x := g.Replication
	result := newResult(opt.DryRun, fmt.Sprintf("Group %s is no longer replicated.", g.Name))
	switch {
	case x.Role == api.RoleReplica:
		result.Effects = []string{fmt.Sprintf("Group %s is no longer updated. It keeps its recovery points.", g.Name),
			"To use it: " + report.LinkCommand(x, "promote", "--force")}
	case x.State != api.ReplicationStopped:
		result.Effects = append(result.Effects,
			fmt.Sprintf("Its replica, %s, keeps its data and its recovery points.", report.FarSide(x)))
	}
	result.Warnings = append(result.Warnings, "A later start creates new replicas, with full transfers.")
	if opt.DryRun {
		return result, nil
	}
	err = s.groups.Stop(ctx, membership.GroupID(g.ID))
	s.audit(ctx, "stop", g, "", err)
	return result, err
}

// Sync takes a recovery point of all members, and returns when it is complete on the replica.
func (s GroupReplication) Sync(ctx context.Context, group string) (*api.Result, error) {
	st, g, err := lookUp(ctx, s.r.ready, findReplicatedGroup, group)
	if err != nil {
		return nil, err
	}
	if x := g.Replication; x.Role != api.RolePrimary {
		return nil, fail(api.CodeConflict, "run the command on the primary, "+report.FarSide(x),
			"group %s is a replica", g.Name)
	}
	if err := s.r.awaitServed(ctx, membersOf(st, g)...); err != nil {
		return nil, err
	}
	err = s.groups.Sync(ctx, membership.GroupID(g.ID))
	if s.audit(ctx, "sync", g, "", err); err != nil {
		return nil, err
	}
	x, err := s.await(ctx, g, func(x *api.Replication) bool { return x == nil || x.PeerGroup != "" && !x.Empty })
	if err != nil {
		return nil, err
	}
	result := newResult(false, fmt.Sprintf("Everything written to group %s before this command has arrived at %s.",
		g.Name, report.FarSide(cmp.Or(x, g.Replication))))
	result.Replication = x
	return result, nil
}

// memberOfGroup refuses to replicate one member of a group.
func memberOfGroup(v *report.VolumeStatus, peer string) error {
	return fail(api.CodeConflict, "replicate the whole group: "+refusal.Command("replication", "start", "--group",
		v.Group, "--to", peer), "volume %s is a member of group %s", v.Address, v.Group)
}
