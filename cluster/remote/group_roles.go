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

// sync takes a set, and waits until the replica has recorded it as complete.
func (g *group) sync(ctx context.Context) (err error) {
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

// promote makes the group the primary, with one complete set. If it is forced, it returns that set.
func (g *group) promote(ctx context.Context, opt api.PromoteOptions) (*replication.Promotion, error) {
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
		err = g.s.Stop(ctx, membership.Replicated{Group: g.row.ID})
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
