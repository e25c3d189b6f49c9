package remote

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// AddMembers adds volumes to a primary group, and starts their links with its settings (G22).
func (s *Service) AddMembers(ctx context.Context, id membership.GroupID, volumes []raid.VolumeID) error {
	x, err := s.find(ctx, membership.Replicated{Group: id})
	if err != nil {
		return err
	}
	g := x.group
	isMember := func(vol raid.VolumeID) bool { return slices.Contains(g.volumes, vol) }
	if volumes = slices.DeleteFunc(slices.Clone(volumes), isMember); len(volumes) == 0 {
		return nil
	}
	links := linksOf(g.st, g.volumes)
	if links == nil {
		return refusal.New("repeat the command", "the replication of group %s has just been stopped", g.row.Name)
	}
	first := links[0]
	fresh := unlinked(g.st, volumes)
	if err := s.checkFits(ctx, fresh, g.st.Replication.Peer(first.Peer), first.ReplicaClass); err != nil {
		return err
	}
	if len(fresh) < len(volumes) {
		return g.adopt(ctx, volumes, first)
	}
	rows := make([]membership.Link, len(volumes))
	for i, vol := range volumes {
		rows[i] = membership.Link{ID: newID(), Peer: first.Peer, Vol: vol, ReplicaClass: first.ReplicaClass}
		addBeside(&rows[i], first)
	}
	err = s.local.edit(ctx, func(st *membership.State) (*membership.ReplicationEdit, error) {
		edit, err := x.planStart(st, rows)
		if edit != nil {
			edit.Join = g.row.Name
		}
		return edit, err
	})
	if err != nil {
		return err
	}
	for _, row := range rows {
		failed := s.settle(ctx, row.ID)
		err = cmp.Or(err, failed)
		if errors.As(failed, new(*refusal.Error)) {
			_ = g.remove(ctx, row.Vol) // otherwise the status shows the link as stalled
		}
	}
	return err
}

// addBeside gives the link of an added member the settings that its group has in this cluster. With
// another retention, it would keep other sets.
func addBeside(row, member *membership.Link) {
	row.IntervalSeconds, row.AlertSeconds, row.Retention = member.IntervalSeconds, member.AlertSeconds, member.Retention
	row.Group = member.Group
	row.Group.Added = true
}

// remove takes an added member out of the group, which stops its link.
func (g *group) remove(ctx context.Context, vol raid.VolumeID) error {
	err := g.s.local.propose(ctx, &membership.GroupRemove{Group: g.row.ID, Volumes: []raid.VolumeID{vol}})
	if refusal.CodeOf(err) == refusal.NotFound { // another node was faster
		return nil
	}
	return err
}

// planAdded is planMember for a volume that the peer has added to its group. A peer cannot add to a
// group that is primary here (R3).
func planAdded(st *membership.State, status *report.Status, row *membership.Link, far *groupOffer) (string, error) {
	for _, other := range st.Replication.Links {
		g := st.Groups.Of(other.Vol)
		if g == nil || other.Group.ID != membership.UUID(far.ID) || other.Peer != row.Peer || other.Stopped {
			continue
		}
		if r := replicationOf(status, other.Vol); r == nil || len(g.Volumes) < int(other.Group.Members) {
			break
		} else if r.Role != api.RoleReplica {
			return "", refusal.New("", "group %s is not a replica in cluster %s", g.Name, st.Name)
		} else if r.RoleUnconfirmed { // the group may have been promoted
			return "", refusal.New("", "an owner of group %s does not report in cluster %s", g.Name, st.Name)
		}
		addBeside(row, &other)
		return g.Name, nil
	}
	return "", errors.New("the other members of its group have no replicas yet")
}

// explainAdded returns the next step after a refusal because of an added member.
func (g *group) explainAdded(err *replication.MemberError) error {
	next := "remove it from the group, which keeps its data: " +
		refusal.Command("group", "remove", g.row.Name, err.Volume)
	if errors.Is(err, replication.ErrJoining) {
		next = "wait for it with " + replication.CommandLine("sync", "", g.row.Name) + ", or " + next
	}
	return refusal.New(next, "%v", err)
}
