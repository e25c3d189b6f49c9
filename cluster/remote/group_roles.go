package remote

import (
	"context"
	"errors"
	"slices"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/cluster/refusal"
	"clade/cluster/remote/transport"
	"clade/membership"
)

// await is Service.await for the group's status.
func (g *group) await(ctx context.Context, done func() (bool, error)) error {
	return await(ctx, func() (*api.Replication, error) { return g.status(ctx) }, done)
}

// Sync takes a set, and waits until the replica has recorded it as complete.
func (x Groups) Sync(ctx context.Context, id membership.GroupID) error {
	g, err := x.find(ctx, id)
	if err != nil {
		return err
	}
	if err := checkResumed(g.st, g.volumes...); err != nil {
		return err
	}
	var offered []replication.View
	busy := time.Now()
	err = g.await(ctx, func() (bool, error) {
		offered, err = g.Sync()
		switch {
		case errors.Is(err, replication.ErrInTransit):
			busy = time.Now()
			return false, nil
		case refusal.CodeOf(err) == refusal.InUse && time.Since(busy) < passingTroubleWait: // by another set
			return false, nil
		}
		return true, err
	})
	for i := 0; i < len(offered) && err == nil; i++ {
		err = g.await(ctx, func() (bool, error) { return arrived(g.Members[i].Owner, &offered[i]) })
	}
	return g.explain(ctx, err)
}

// Demote makes all members replicas, with a final set, and returns warnings for the operator.
func (x Groups) Demote(ctx context.Context, id membership.GroupID, opt api.DemoteOptions) ([]string, error) {
	g, err := x.find(ctx, id)
	if err != nil {
		return nil, err
	}
	g.DryRun = true
	if err := g.Demote(opt.Force); err != nil {
		return nil, g.explain(ctx, err)
	}
	var warnings []string
	if first, err := x.s.local.view(ctx, g.volumes[0]); err == nil && first.Role == replication.Primary {
		if warnings, err = x.s.askBeforeDemotion(ctx, opt.Force, g.volumes...); err != nil {
			return nil, err
		}
	}
	g.DryRun = opt.DryRun
	if opt.DryRun {
		return warnings, nil
	}
	return warnings, g.explain(ctx, g.Demote(opt.Force))
}

// Resync keeps the members' contents as snapshots, and makes the group a replica of the other side.
// despiteHosts is Force for the hosts alone.
func (x Groups) Resync(ctx context.Context, id membership.GroupID, opt api.DemoteOptions, despiteHosts bool) (
	kept string, warnings []string, _ error) {
	g, err := x.find(ctx, id)
	if err != nil {
		return "", nil, err
	}
	g.DryRun = true
	if _, err := g.Resync(despiteHosts); err != nil {
		return "", nil, g.explain(ctx, err)
	}
	warnings, err = x.s.askBeforeResync(ctx, opt.Force, g.volumes...)
	g.DryRun = opt.DryRun
	if err != nil || opt.DryRun {
		return "", warnings, err
	}
	kept, err = g.Resync(despiteHosts)
	return kept, warnings, g.explain(ctx, err)
}

// Promote makes the group the primary, with one complete set. If it is forced, it returns that set.
func (x Groups) Promote(ctx context.Context, id membership.GroupID, opt api.PromoteOptions) (
	*replication.Promotion, error) {
	g, err := x.find(ctx, id)
	if err != nil {
		return nil, err
	}
	g.DryRun = opt.DryRun
	if !opt.Force {
		return nil, g.explain(ctx, g.switchOver(ctx))
	}
	views, err := g.Views()
	if err != nil {
		return nil, g.explain(ctx, err)
	}
	chosen, err := g.ForcePromote(opt.At)
	gone := slices.ContainsFunc(views, func(v replication.View) bool {
		return v.State == replication.PeerGone && !v.Added
	})
	if err == nil && gone && !opt.DryRun { // so that the links do not outlive the role
		err = x.Stop(ctx, id)
	}
	return chosen, g.explain(ctx, err)
}

// switchOver promotes the group with the consent of the other side, once its final set has arrived.
func (g *group) switchOver(ctx context.Context) error {
	running := linksOf(g.st, g.volumes)
	for i, row := range running {
		if g.Members[i].Damaged {
			if err := g.s.checkReadable(ctx, row); err != nil {
				return err
			}
		}
	}
	var dialer transport.Dialer
	ask := func(mine []replication.View) ([]*replication.View, error) {
		rows := make([]*membership.Link, len(mine))
		for i := range mine {
			rows[i] = g.st.Replication.LinkWithID(membership.UUID(mine[i].Link))
		}
		if running == nil || slices.Contains(rows, nil) || mine[0].State == replication.PeerGone {
			return make([]*replication.View, len(mine)), nil
		}
		_, views, err := askAbout(ctx, &dialer, g.st, rows, mine)
		return views, unconfirmedDemotion(g.st.Replication.Peer(rows[0].Peer), err)
	}
	return g.await(ctx, func() (bool, error) {
		err := g.Promote(ask)
		if !errors.Is(err, replication.ErrBehind) {
			return true, err
		}
		r, err := g.status(ctx)
		return g.DryRun && err == nil && r.State == api.ReplicationReceiving, nil
	})
}
