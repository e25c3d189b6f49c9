package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/core/wire"
	"clade/cluster/local/config"
	"clade/cluster/refusal"
	"clade/cluster/remote/transport"
	"clade/cluster/setup"
	"clade/cluster/token"
	"clade/membership"
)

// invitations implements service.Invitations. An id is a hash, so that it reveals no secret.
type invitations struct{ backend }

func (x invitations) InviteNode(ctx context.Context) (*api.Invitation, error) {
	state, err := x.currentState(ctx)
	if err != nil {
		return nil, err
	}
	self := state.Node(x.s.node.Identity().Node)
	if self == nil || !state.Has(membership.CapKeys) {
		return nil, refusal.WithCode(refusal.NeedsUpgrade, refusal.New("run: clade upgrade finish",
			"any machine can join until the upgrade of this cluster is finished"))
	}
	nodes := slices.DeleteFunc(slices.Clone(state.Nodes), func(n membership.Node) bool { return n.Witness })
	addresses := config.LoadWitnessDoor(x.s.opt.Dir).TokenAddresses(self.Addr, len(nodes))
	secret, c, err := setup.NewInvite(addresses, self.Public)
	if err != nil {
		return nil, err
	}
	return &api.Invitation{ID: token.ID(c.Secret[:]), Token: secret, Command: refusal.Command("join", secret),
		ExpiresMs: c.UntilMs}, x.propose(ctx, c)
}

func (x invitations) SetJoinSecret(ctx context.Context, text string) (*api.Result, error) {
	c, err := setup.ParseJoinSecretInvite(text)
	if err != nil {
		return nil, &api.Error{Message: err.Error(), Refused: true, Code: api.CodeInvalid}
	}
	done := &api.Result{Effects: []string{"The secret admits machines until it is revoked."}, Warnings: []string{}}
	return done, x.propose(ctx, c)
}

func (x invitations) propose(ctx context.Context, c membership.Body) error {
	q, err := service.Proposal(c)
	if err == nil {
		_, err = x.Execute(ctx, q)
	}
	return err
}

func (invitations) PeerID(text string) string {
	t, err := transport.ParseToken(text)
	if err != nil {
		return ""
	}
	return token.ID(t.ID[:])
}

// open returns the invitations that have not expired, each with the command that revokes it.
func (x invitations) open(ctx context.Context) (map[api.OpenInvitation]membership.Body, error) {
	state, err := x.currentState(ctx)
	if err != nil {
		return nil, err
	}
	all := map[api.OpenInvitation]membership.Body{}
	for _, i := range state.Credentials.Invites {
		if state.Valid(i, time.Now().UnixMilli()) {
			all[api.OpenInvitation{ID: token.ID(i.Secret[:]), Kind: "node", ExpiresMs: i.UntilMs}] =
				&membership.NodeUninvite{Secret: i.Secret}
		}
	}
	for _, i := range state.Replication.Invitations {
		all[api.OpenInvitation{ID: token.ID(i.ID[:]), Kind: "peer", Name: i.Name, ExpiresMs: i.ExpiresMs}] =
			&membership.ReplicationEdit{Version: state.Replication.Version, DropInvitations: []membership.UUID{i.ID}}
	}
	maps.DeleteFunc(all, func(i api.OpenInvitation, _ membership.Body) bool {
		return i.ExpiresMs <= time.Now().UnixMilli()
	})
	return all, nil
}

func (x invitations) List(ctx context.Context) ([]api.OpenInvitation, error) {
	all, err := x.open(ctx)
	list := slices.AppendSeq([]api.OpenInvitation{}, maps.Keys(all))
	slices.SortFunc(list, func(a, b api.OpenInvitation) int { return cmp.Compare(a.ExpiresMs, b.ExpiresMs) })
	return list, err
}

func (x invitations) Revoke(ctx context.Context, id string, dryRun bool) (kind string, _ error) {
	all, err := x.open(ctx)
	if err != nil {
		return "", err
	}
	for i, revoke := range all {
		if i.ID != id {
			continue
		}
		if !dryRun {
			_, err = outcome(x.s.node.Admin(ctx, wire.AdminRequest{Kind: "propose", Command: revoke}))
			x.s.audit(ctx, 0, fmt.Sprintf("invitation revoke %s (of a %s)", id, i.Kind), err)
		}
		return i.Kind, err
	}
	return "", refusal.WithCode(refusal.NotFound, refusal.New("see: clade invitation list",
		"there is no invitation %.40q: it was redeemed or revoked, or has expired", id))
}
