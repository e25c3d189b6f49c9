package remote

import (
	"context"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/membership"
	"clade/raid"
)

// subject is the volume or the group that a command acts on, as the command has found it.
type subject struct {
	s       *Service
	st      *membership.State
	volumes []raid.VolumeID
	group   *group // nil for a single volume
}

// find looks a command's subject up in the latest state.
func (s *Service) find(ctx context.Context, it membership.Replicated) (*subject, error) {
	st, err := s.local.latest(ctx)
	if err != nil {
		return nil, err
	}
	if it.Group == 0 {
		return &subject{s: s, st: st, volumes: []raid.VolumeID{it.Vol}}, nil
	}
	row := st.Groups.Group(it.Group)
	if row == nil {
		return nil, errNoGroup
	}
	status, err := s.local.statusOf(ctx, row.Volumes...)
	if err != nil {
		return nil, err
	}
	return &subject{s: s, st: st, volumes: row.Volumes, group: s.group(ctx, st, status, row)}, nil
}

// status returns the present status of the subject's replication.
func (x *subject) status(ctx context.Context) (*api.Replication, error) {
	if x.group != nil {
		return x.group.status(ctx)
	}
	return x.s.local.linkStatus(ctx, x.volumes[0])
}

// close makes the subject a replica, with replication.OpDemote or OpResync. For a resync, it
// returns the name of the snapshot that keeps the previous contents.
func (x *subject) close(ctx context.Context, op replication.Op, opt api.DemoteOptions) (kept string, err error) {
	if g := x.group; g != nil {
		g.DryRun = opt.DryRun
		if op == replication.OpDemote {
			err = g.Demote(opt.Force)
		} else {
			kept, err = g.Resync(opt.Force)
		}
		return kept, g.explain(ctx, err)
	}
	vol := x.volumes[0]
	q := replication.Request{Op: op, Force: opt.Force, Nonce: newNonce()}
	if opt.DryRun {
		return "", x.s.rehearse(ctx, vol, q)
	}
	q.Damaged = op == replication.OpResync && x.s.local.scrubFoundLoss(ctx, vol)
	reply, err := replication.Command(x.s.local.owner(ctx, vol), q)
	if err != nil {
		return "", err
	}
	return reply.Snapshot, x.s.local.awaitRole(ctx, vol, api.RoleReplica)
}

// History lists the snapshots that can be promoted, from the newest to the oldest. For a group, it
// lists the first member's snapshot of each complete set.
func (s *Service) History(ctx context.Context, it membership.Replicated) (history []replication.Listed, _ error) {
	if it.Group == 0 {
		reply, err := s.local.owner(ctx, it.Vol)(replication.Request{Op: replication.OpList})
		return reply.Listed, err
	}
	x, err := s.find(ctx, it)
	if err != nil {
		return nil, err
	}
	sets, err := x.group.Sets()
	for _, members := range sets {
		history = append(history, members[0])
	}
	return history, x.group.explain(ctx, err)
}
