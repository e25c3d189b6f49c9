package client

import (
	"context"
	"net/http"

	"clade/cluster/api"
)

// Health returns the cluster's health as the first node that answers sees it, even without quorum.
func (c *Client) Health(ctx context.Context) (*api.Health, error) {
	return get[*api.Health](ctx, c, "health")
}

// Problems lists what is wrong, the worst first.
func (c *Client) Problems(ctx context.Context) ([]api.Problem, error) {
	return get[[]api.Problem](ctx, c, "problems")
}

// Migrate moves a volume to another class, to other disks or to another layout.
func (c *Client) Migrate(ctx context.Context, volume string, spec api.MigrationSpec, opt api.ActionOptions) (
	*api.Result, error) {
	q := request{method: http.MethodPut, path: path("volumes", volume, "migration"), body: spec, options: opt}
	return call[*api.Result](ctx, c, q)
}

// CancelMigration cancels a volume's migration or, if there is none, unpins the volume.
func (c *Client) CancelMigration(ctx context.Context, volume string) error {
	q := request{method: http.MethodDelete, path: path("volumes", volume, "migration"), once: true}
	return c.send(ctx, q, nil)
}

// StartScrub starts to verify a volume against its parity.
func (c *Client) StartScrub(ctx context.Context, volume string) (*api.Scrub, error) {
	return call[*api.Scrub](ctx, c, request{method: http.MethodPost, path: path("volumes", volume, "scrub")})
}

// Scrub returns the progress and the findings of a volume's scrubs.
func (c *Client) Scrub(ctx context.Context, volume string) (*api.Scrub, error) {
	return get[*api.Scrub](ctx, c, "volumes", volume, "scrub")
}

// InviteNode invites one machine, which then joins through the node that answers.
func (c *Client) InviteNode(ctx context.Context) (*api.Invitation, error) {
	return call[*api.Invitation](ctx, c, request{method: http.MethodPost, path: path("node-invitations")})
}

// Invitations lists the invitations of nodes and peers that can still be redeemed.
func (c *Client) Invitations(ctx context.Context) ([]api.OpenInvitation, error) {
	return get[[]api.OpenInvitation](ctx, c, "invitations")
}

// RevokeInvitation makes an invitation invalid.
func (c *Client) RevokeInvitation(ctx context.Context, id string) error {
	return c.send(ctx, request{method: http.MethodDelete, path: path("invitations", id)}, nil)
}
