package report

import (
	"cmp"
	"fmt"
	"slices"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// urgency orders the states of links. A group has that of its most urgent member.
var urgency = []string{api.ReplicationIdle, api.ReplicationDemoted, api.ReplicationStarting, api.ReplicationSending,
	api.ReplicationReceiving, api.ReplicationUnreachable, api.ReplicationStalled, api.ReplicationStopped,
	api.ReplicationNeedsResync, api.ReplicationSplitBrain}

func moreUrgent(a, b *api.Replication) bool {
	if a.State == b.State {
		return a.Next != "" && b.Next == ""
	}
	return slices.Index(urgency, a.State) > slices.Index(urgency, b.State)
}

// addGroupReplication describes the replicated groups, after their members.
func addGroupReplication(out *Status, rows map[raid.VolumeID]*membership.Link) {
	members := map[string][]*api.Replication{}
	separate := map[string][]string{} // addresses, by group
	for i := range out.Volumes {
		v := &out.Volumes[i]
		switch r := v.Replication; {
		case r == nil:
		case r.Group != "":
			members[r.Group] = append(members[r.Group], r)
		case v.Group != "" && r.State != api.ReplicationStopped:
			separate[v.Group] = append(separate[v.Group], v.Address)
		}
	}
	for i := range out.Volumes {
		if v := &out.Volumes[i]; rows[v.ID] != nil && rows[v.ID].Group.Added {
			noteLeft(v.Replication, members[v.Replication.Group])
		}
	}
	for i := range out.Groups {
		g := &out.Groups[i]
		noteSeparate(out, g, separate[g.Name])
		if members[g.Name] != nil {
			g.Replication = GroupReplication(members[g.Name])
			noteUnfollowed(out, g, members[g.Name])
			g.ScheduleOverdue = g.ScheduleOverdue && g.Replication.Role != api.RoleReplica
		}
	}
}

// noteSeparate warns of a group whose members were replicated before they were grouped.
func noteSeparate(out *Status, g *api.Group, addresses []string) {
	if len(addresses) == 0 || len(g.Volumes) < 2 {
		return
	}
	what := fmt.Sprintf("failover of group %s is not consistent, because members are replicated separately: %s",
		g.Name, membership.ShortList(addresses))
	next := "where they are primary: " + replication.CommandLine("start", "", g.Name, "--to", "PEER")
	g.Warnings = append(g.Warnings, "A "+what+". To change that, run "+next)
	out.choice(fmt.Sprintf("group-%d-separate", g.ID), next, "a %s", what)
}

// noteUnfollowed warns of a group whose members still have separate replicas.
func noteUnfollowed(out *Status, g *api.Group, members []*api.Replication) {
	var addresses []string
	for _, r := range members {
		if r.Role == api.RolePrimary && r.State != api.ReplicationStopped && r.PeerVolume != "" && r.PeerGroup == "" {
			addresses = append(addresses, r.Address)
		}
	}
	if len(addresses) == 0 {
		return
	}
	what := fmt.Sprintf("failover of group %s is not consistent until the replicas of these members have joined "+
		"it: %s", g.Name, membership.ShortList(addresses))
	next := LinkCommand(g.Replication, "sync")
	g.Warnings = append(g.Warnings, "A "+what+". To wait for that: "+next)
	out.inform(fmt.Sprintf("group-%d-joining", g.ID), "to wait for that: "+next, "a %s", what)
}

// noteLeft explains an added member whose link has ended while those of its group continue.
func noteLeft(r *api.Replication, members []*api.Replication) {
	continues := func(m *api.Replication) bool { return m.State != api.ReplicationStopped }
	if !continues(r) && slices.ContainsFunc(members, continues) {
		r.Membership, r.State, r.Message = api.MemberLeft, api.ReplicationStalled, replication.ErrLeft.Error()
		r.Next = "remove it here too, which keeps its data: " + refusal.Command("group", "remove", r.Group, r.Address)
	}
}

// GroupReplication sums up the links of a group's members. Their lags count only complete sets, so
// the greatest one is the group's. A member that is in no set yet does not count.
func GroupReplication(members []*api.Replication) *api.Replication {
	worst := members[0]
	for _, r := range members {
		if moreUrgent(r, worst) {
			worst = r
		}
	}
	out := *worst
	out.Volume, out.Address, out.Link, out.PeerVolume, out.PeerName, out.Transfer = "", "", "", "", "", nil
	if out.State == api.ReplicationStalled || out.State == api.ReplicationNeedsResync {
		out.Message = "volume " + worst.Address + ": " + out.Message
	}
	outside := func(r *api.Replication) bool { return r.Membership != "" && r.Empty }
	if i := slices.IndexFunc(members, func(r *api.Replication) bool { return !outside(r) && !r.Added }); i >= 0 {
		r := members[i]
		out.LagSeconds, out.Points, out.CurrentPoint = r.LagSeconds, r.Points, r.CurrentPoint
		out.Role, out.Empty, out.Own, out.Membership, out.Added = r.Role, r.Empty, r.Own, "", false
	}
	for _, r := range members {
		out.PeerGroup = cmp.Or(out.PeerGroup, r.PeerGroup)
		out.Transfer = addTransfer(out.Transfer, r.Transfer)
		out.RoleUnconfirmed = out.RoleUnconfirmed || r.RoleUnconfirmed
		if outside(r) {
			continue
		}
		out.LagSeconds = max(out.LagSeconds, r.LagSeconds)
		if !r.Added { // the points from before a member was added are complete without it
			out.Points = min(out.Points, r.Points)
			out.PointsUnknown = out.PointsUnknown || r.PointsUnknown
		}
		out.Empty, out.Damaged, out.Own = out.Empty || r.Empty, out.Damaged || r.Damaged, out.Own && r.Own
		if r.CurrentPoint != out.CurrentPoint {
			out.CurrentPoint = ""
		}
		if r.Role == api.RoleReplica { // the group is not primary before its last member is
			out.Role = api.RoleReplica
		}
	}
	return &out
}

func addTransfer(a, b *api.Transfer) *api.Transfer {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	}
	return &api.Transfer{Full: a.Full || b.Full, DoneBytes: a.DoneBytes + b.DoneBytes,
		TotalBytes: a.TotalBytes + b.TotalBytes, BytesPerSecond: a.BytesPerSecond + b.BytesPerSecond}
}

// LinkCommand returns a clade replication command for a volume, or for its replicated group.
func LinkCommand(r *api.Replication, verb string, flags ...any) string {
	return replication.CommandLine(verb, r.Address, r.Group, flags...)
}

// PeerCommand is LinkCommand for the other side.
func PeerCommand(r *api.Replication, verb string) string {
	if r.Group != "" {
		return replication.CommandLine(verb, "", cmp.Or(r.PeerGroup, "GROUP"))
	}
	return replication.CommandLine(verb, cmp.Or(r.PeerVolume, "VOLUME"), "")
}
