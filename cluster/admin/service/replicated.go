package service

import (
	"context"
	"slices"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// Ref names what a replication command acts on: a volume, or a group as a whole.
type Ref struct {
	Name  string
	Group bool
}

// replicated is a volume or a group, with its status at one moment. A volume is treated as a group
// of one, so that each command exists once.
type replicated struct {
	id      membership.Replicated
	group   *api.Group // nil for a volume
	members []*report.VolumeStatus
	link    *api.Replication // nil if it is not replicated
}

func replicatedVolume(v *report.VolumeStatus) *replicated {
	return &replicated{id: membership.Replicated{Vol: v.ID}, members: []*report.VolumeStatus{v}, link: v.Replication}
}

func replicatedGroup(st *Status, g *api.Group) *replicated {
	return &replicated{id: membership.Replicated{Group: membership.GroupID(g.ID)}, group: g,
		members: membersOf(st, g), link: g.Replication}
}

func membersOf(st *Status, g *api.Group) (members []*report.VolumeStatus) {
	for _, id := range g.VolumeIDs {
		members = append(members, st.Cluster.Volume(raid.VolumeID(id)))
	}
	return members
}

// in finds the volume or group in a status.
func (ref Ref) in(st *Status) (*replicated, error) {
	if ref.Group {
		g, err := findGroup(st, ref.Name)
		if err != nil {
			return nil, err
		}
		return replicatedGroup(st, g), nil
	}
	v, err := findVolume(st, ref.Name)
	if err != nil {
		return nil, err
	}
	return replicatedVolume(v), nil
}

// ref returns a reference that never comes to mean another volume or group.
func (it *replicated) ref() Ref {
	if it.group != nil {
		return Ref{Name: api.GroupByID(it.group.ID), Group: true}
	}
	return Ref{Name: api.VolumeByID(uint64(it.id.Vol))}
}

// keys names the members for gateway.about.
func (it *replicated) keys() []string {
	return collect(it.members, func(v **report.VolumeStatus) string { return api.VolumeByID(uint64((*v).ID)) })
}

// read finds a volume or a group, and has the node judge only its members.
func (g gateway) read(ctx context.Context, ref Ref) (*Status, *replicated, error) {
	keys := []string{ref.Name}
	if ref.Group {
		state, err := g.node.State(ctx)
		if err != nil {
			return nil, nil, err
		}
		keys = nil // only the whole status has a group without members
		for _, group := range state.Groups.All {
			if group.Name == ref.Name || api.GroupByID(uint64(group.ID)) == ref.Name {
				keys = report.Keys(group.Volumes)
			}
		}
	}
	st, err := g.about(keys...).status(ctx)
	if err != nil {
		return nil, nil, err
	}
	it, err := ref.in(st)
	return st, it, err
}

// String returns "volume e7.1" or "group vm1".
func (it *replicated) String() string {
	if it.group != nil {
		return "group " + it.group.Name
	}
	return "volume " + it.members[0].Address
}

// subject returns "e7.1" or "Group vm1", for the start of a sentence.
func (it *replicated) subject() string {
	if it.group != nil {
		return "Group " + it.group.Name
	}
	return it.members[0].Address
}

// words returns the arguments of a clade replication command.
func (it *replicated) words(verb string) []any {
	if it.group != nil {
		return []any{"replication", verb, "--group", it.group.Name}
	}
	return []any{"replication", verb, it.members[0].Address}
}

func (it *replicated) command(verb string, flags ...any) string {
	return refusal.Command(append(it.words(verb), flags...)...)
}

func (it *replicated) all(so func(*report.VolumeStatus) bool) bool {
	return !slices.ContainsFunc(it.members, func(v *report.VolumeStatus) bool { return !so(v) })
}

func (it *replicated) stopped() bool {
	return it.link != nil && it.link.State == api.ReplicationStopped
}

func isReplica(v *report.VolumeStatus) bool { return v.IsReplica() }
func isPrimary(v *report.VolumeStatus) bool { return !v.IsReplica() }
func isServed(v *report.VolumeStatus) bool  { return v.Served() }

// isReported reports whether a volume's role and lag come from its owner. During a failover within
// the cluster, they are only estimates.
func isReported(v *report.VolumeStatus) bool { return v.Served() && v.Space != nil && v.Space.Known }

func (it *replicated) checkLinked() error {
	if it.link == nil {
		return fail(api.CodeNotFound, "to start: "+it.command("start", "--to", "PEER"), "%s is not replicated", it)
	}
	return nil
}

// checkWhole is checkLinked for the commands that the members of a group execute only together.
func (it *replicated) checkWhole(verb string) error {
	if x := it.link; x != nil && it.group == nil && x.Group != "" {
		return fail(api.CodeConflict, "use the group's command: "+report.LinkCommand(x, verb),
			"%s is replicated as a member of group %s", it, x.Group)
	}
	return it.checkLinked()
}

// awaitMembers returns a volume or group when done accepts all of its members, or else as it is
// when the time is up.
func (g gateway) awaitMembers(ctx context.Context, it *replicated, limit time.Duration,
	done func(*report.VolumeStatus) bool) (*replicated, error) {
	st, _, err := g.about(it.keys()...).await(ctx, limit, func(st *Status) bool {
		now, err := it.ref().in(st)
		return err != nil || now.all(done)
	})
	if err != nil {
		return nil, err
	}
	return it.ref().in(st)
}

// awaitLinks waits briefly until the status shows a change on all members that are still
// replicated. It returns the replication as it is then, which may be nil.
func (g gateway) awaitLinks(ctx context.Context, it *replicated, shows func(*api.Replication) bool) (
	*api.Replication, error) {
	it, err := g.awaitMembers(ctx, it, peerWait, func(v *report.VolumeStatus) bool {
		return v.Replication == nil || shows(v.Replication)
	})
	if err != nil {
		return nil, err
	}
	return it.link, nil
}

// awaitRunning is awaitLinks for a change after which replication has to continue.
func (g gateway) awaitRunning(ctx context.Context, it *replicated, shows func(*api.Replication) bool) (
	*api.Replication, error) {
	x, err := g.awaitLinks(ctx, it, shows)
	if err == nil && x == nil {
		err = fail(api.CodeNotFound, "", "the replication of %s has just been stopped", it)
	}
	return x, err
}

// awaitRole is awaitOwners for a command that needs no owner if the role is confirmed.
func (g gateway) awaitRole(ctx context.Context, it *replicated) (*replicated, error) {
	if it.link == nil || !it.link.RoleUnconfirmed {
		return it, nil
	}
	return g.awaitOwners(ctx, it, isReported)
}

// awaitOwners precedes a command that needs the members' owners; ready is isServed or isReported.
// Without an owner, the command would wait for longer than its client does.
func (g gateway) awaitOwners(ctx context.Context, it *replicated, ready func(*report.VolumeStatus) bool) (
	*replicated, error) {
	if it.all(ready) {
		return it, nil
	}
	it, err := g.awaitMembers(ctx, it, ownerWait, ready)
	if err != nil {
		return nil, err
	}
	for _, v := range it.members {
		if ready(v) {
			continue
		}
		next := "see clade status, then repeat the command"
		if v.Group != "" {
			next += ". " + ifMemberIsLost(v)
		}
		return nil, fail(api.CodeNoAnswer, next, "volume %s is not served", v.Title())
	}
	return it, nil
}
