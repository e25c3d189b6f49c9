package remote

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"clade/cluster/api"
	"clade/cluster/core/groups"
	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// group is a group as one command, or one round of the leader, has found it.
type group struct {
	replication.Group

	s       *Service
	st      *membership.State
	row     *membership.Group
	volumes []raid.VolumeID // in the order of Members
}

var errNoGroup = refusal.WithCode(refusal.NotFound, refusal.New("see clade group list", "the group does not exist"))

func (s *Service) group(ctx context.Context, st *membership.State, status *report.Status,
	row *membership.Group) *group {
	g := &group{s: s, st: st, row: row, volumes: row.Volumes}
	g.Nonce = newNonce
	g.Take = func(use func(replication.ID) error) error { return g.take(ctx, use) }
	for _, vol := range g.volumes {
		v := status.Volume(vol)
		g.Members = append(g.Members, replication.Member{Name: st.Volume(vol).Name, Owner: s.local.owner(ctx, vol),
			Damaged: v != nil && v.HasLostData(),
			Remove:  func() error { return g.remove(ctx, vol) },
			Grow:    func(bytes uint64) error { return s.local.grow(ctx, vol, bytes) }})
	}
	return g
}

// take takes a set, and removes its row as soon as the members' links have had their chance to pin
// it. The coordinator removes a row that is left behind.
func (g *group) take(ctx context.Context, use func(replication.ID) error) error {
	nonce := newNonce() // two points can be taken within a second
	name := fmt.Sprintf("point-%s-%x", g.s.opt.Wall().UTC().Format("20060102-150405"), nonce[:2])
	reply, err := g.s.local.Admin(ctx, wire.AdminRequest{Kind: wire.KindGroup,
		Group: &groups.Request{Op: groups.Take, Group: g.row.ID, Kind: membership.SetPoint, Name: name}})
	if err = cmp.Or(err, reply.Failure()); err != nil {
		return fmt.Errorf("the group's recovery point cannot be taken: %w", err)
	}
	var set replication.ID
	copy(set[:], reply.Set.ID[:])
	err = use(set)
	_ = g.s.local.propose(ctx, &membership.SetDelete{Set: reply.Set.ID})
	return err
}

// status returns the present status of the group's replication.
func (g *group) status(ctx context.Context) (*api.Replication, error) {
	status, err := g.s.local.statusOf(ctx, g.volumes...)
	if err != nil {
		return nil, err
	}
	for _, x := range status.Groups {
		if x.ID == uint64(g.row.ID) && x.Replication != nil {
			return x.Replication, nil
		}
	}
	return nil, refusal.WithCode(refusal.NotFound, refusal.New("", "group %s is not replicated", g.row.Name))
}

// explain turns an error of package replication into a refusal with the next step.
func (g *group) explain(ctx context.Context, err error) error {
	name := g.row.Name
	var member *replication.MemberError
	switch {
	case errors.As(err, &member) && (errors.Is(err, replication.ErrJoining) || errors.Is(err, replication.ErrLeft)):
		return g.explainAdded(member)
	case errors.Is(err, replication.ErrMembers), errors.Is(err, replication.ErrMixed):
		return refusal.New("if replicas are still being created, wait for that. To use the volumes one by one, run "+
			replication.CommandLine("stop", "", name)+" and "+refusal.Command("group", "delete", name)+
			", then promote each with --force --at the same recovery point", "%v", err)
	case errors.Is(err, replication.ErrNoSet):
		return refusal.WithCode(refusal.NotFound,
			refusal.New("see "+refusal.Command("group", "snapshots", name), "%v", err))
	}
	return asRefusal(ctx, err)
}

// checkKnowsGroups refuses a peer that would replicate the members as unrelated volumes.
func checkKnowsGroups(ctx context.Context, s *Service, id membership.UUID) error {
	st, err := s.local.State(ctx)
	if err != nil {
		return err
	}
	peer := st.Replication.Peer(id)
	if err := mayTalk(peer); err != nil {
		return refusal.New("", "%v", err)
	}
	switch theirs, err := glance(ctx, st, peer); {
	case err != nil:
		return unanswered(peer, err)
	case !theirs.Groups:
		return refusal.New("upgrade that cluster, and run clade upgrade finish there",
			"peer %s cannot replicate groups", peer.Name)
	}
	return nil
}

// editLinks changes the rows of all members in one step.
func (g *group) editLinks(ctx context.Context, change func(*membership.Link)) error {
	return g.s.local.edit(ctx, func(st *membership.State) (*membership.ReplicationEdit, error) {
		old := st.Replication.GroupLinks(st.Groups.Group(g.row.ID))
		rows := slices.Clone(old)
		for i := range rows {
			change(&rows[i])
		}
		if slices.Equal(rows, old) {
			return nil, nil
		}
		return &membership.ReplicationEdit{Links: rows}, nil
	})
}

// stop ends the links of all members. Replicas remain a group, which can be promoted by force.
func (g *group) stop(ctx context.Context) error {
	// After the stop, nothing could complete a demotion. A lost member must not prevent the stop.
	briefly, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	_ = g.s.group(briefly, g.st, &report.Status{}, g.row).Settle()
	if err := g.editLinks(ctx, func(l *membership.Link) { l.Stopped = true }); err != nil {
		return err
	}
	for _, vol := range g.volumes {
		if v := g.s.local.volumeStatus(ctx, vol); v != nil && !v.Served() {
			continue // the leader tells it, if it is ever served again
		}
		if err := g.s.stopVolume(ctx, vol); err != nil && !errors.Is(err, errNotReplicated) {
			return err
		}
	}
	return nil
}

// Points lists the recovery points that are complete, from the oldest to the newest. Those of a
// group that is not a replica are from its time as one.
func (s *Service) Points(ctx context.Context, id membership.GroupID, replica bool) (
	points []api.GroupSnapshot, _ error) {
	st, err := s.local.State(ctx)
	if err != nil || st.Groups.Group(id) == nil {
		return nil, cmp.Or(err, errNoGroup)
	}
	g := s.group(ctx, st, &report.Status{}, st.Groups.Group(id))
	sets, err := g.Sets()
	if errors.Is(err, replication.ErrMembers) { // without all replicas, no point is complete
		return nil, nil
	}
	for _, members := range slices.Backward(sets) {
		first := members[0]
		if listed := st.Groups.Set(membership.SetOf(first.ID)) != nil; listed || (!replica && !first.History) {
			continue
		}
		point := api.GroupSnapshot{ID: api.GroupByID(uint64(id)) + "@" + first.Name, Name: first.Name,
			Group: g.row.Name, CreatedMs: first.TimeMs, Kind: api.GroupSnapshotPoint, Complete: true}
		for i, s := range members {
			if s.ID == (replication.ID{}) { // it was added later
				continue
			}
			point.Members = append(point.Members, api.GroupMember{Volume: g.Members[i].Name,
				VolumeID: uint64(g.volumes[i]), SnapshotID: hex.EncodeToString(s.ID[:]), SizeBytes: s.Bytes})
		}
		points = append(points, point)
	}
	return points, err
}
