package client

import (
	"context"
	"net/http"

	"clade/cluster/api"
)

// Maintenance has a Client's calls about health, migrations, disk classes, scrubs and invitations.
type Maintenance struct{ client sender }

// Maintenance returns the calls about health, migrations, disk classes, scrubs and invitations.
func (c *Client) Maintenance() Maintenance { return Maintenance{c} }

// Health returns the cluster's health as the first node that answers sees it, even without quorum.
func (m Maintenance) Health(ctx context.Context) (*api.Health, error) {
	return get[*api.Health](ctx, m.client, "health")
}

// Problems lists what is wrong, the worst first.
func (m Maintenance) Problems(ctx context.Context) ([]api.Problem, error) {
	return get[[]api.Problem](ctx, m.client, "problems")
}

// Migrate moves a volume to another class, to other disks or to another layout.
func (m Maintenance) Migrate(ctx context.Context, volume string, spec api.MigrationSpec, opt api.ActionOptions) (
	*api.Result, error) {
	q := request{method: http.MethodPut, path: path("volumes", volume, "migration"), body: spec, options: opt}
	return call[*api.Result](ctx, m.client, q)
}

// CancelMigration cancels a volume's migration or, if there is none, unpins the volume.
func (m Maintenance) CancelMigration(ctx context.Context, volume string) error {
	q := request{method: http.MethodDelete, path: path("volumes", volume, "migration"), once: true}
	return m.client.send(ctx, q, nil)
}

// StartScrub starts to verify a volume against its parity.
func (m Maintenance) StartScrub(ctx context.Context, volume string) (*api.Scrub, error) {
	return call[*api.Scrub](ctx, m.client, request{method: http.MethodPost, path: path("volumes", volume, "scrub")})
}

// Scrub returns the progress and the findings of a volume's scrubs.
func (m Maintenance) Scrub(ctx context.Context, volume string) (*api.Scrub, error) {
	return get[*api.Scrub](ctx, m.client, "volumes", volume, "scrub")
}

// InviteNode invites one machine, which then joins through the node that answers.
func (m Maintenance) InviteNode(ctx context.Context) (*api.Invitation, error) {
	return call[*api.Invitation](ctx, m.client, request{method: http.MethodPost, path: path("node-invitations")})
}

// Invitations lists the invitations of nodes and peers that can still be redeemed.
func (m Maintenance) Invitations(ctx context.Context) ([]api.OpenInvitation, error) {
	return get[[]api.OpenInvitation](ctx, m.client, "invitations")
}

// RevokeInvitation makes an invitation invalid.
func (m Maintenance) RevokeInvitation(ctx context.Context, id string) error {
	return m.client.send(ctx, request{method: http.MethodDelete, path: path("invitations", id)}, nil)
}
