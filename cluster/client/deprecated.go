package client

import (
	"context"

	"clade/cluster/api"
)

// GroupsOf returns a client's calls about volume groups.
//
// Deprecated: Use [Client.Groups].
func GroupsOf(c *Client) Groups { return c.Groups() }

// ShelvesOf returns a client's calls about shelves.
//
// Deprecated: Use [Client.Shelves].
func ShelvesOf(c *Client) Shelves { return c.Shelves() }

// Maintenance forwards some calls to a Client.
//
// Deprecated: [Client] has the same methods.
type Maintenance struct{ client *Client }

// Maintenance returns the calls about health, migrations, disk classes, scrubs and invitations.
//
// Deprecated: [Client] has the same methods.
func (c *Client) Maintenance() Maintenance { return Maintenance{c} }

// Health forwards to the client.
//
// Deprecated: Use [Client.Health].
func (m Maintenance) Health(ctx context.Context) (*api.Health, error) {
	return m.client.Health(ctx)
}

// Problems forwards to the client.
//
// Deprecated: Use [Client.Problems].
func (m Maintenance) Problems(ctx context.Context) ([]api.Problem, error) {
	return m.client.Problems(ctx)
}

// Migrate forwards to the client.
//
// Deprecated: Use [Client.Migrate].
func (m Maintenance) Migrate(ctx context.Context, volume string, spec api.MigrationSpec, opt api.ActionOptions) (
	*api.Result, error) {
	return m.client.Migrate(ctx, volume, spec, opt)
}

// CancelMigration forwards to the client.
//
// Deprecated: Use [Client.CancelMigration].
func (m Maintenance) CancelMigration(ctx context.Context, volume string) error {
	return m.client.CancelMigration(ctx, volume)
}

// StartScrub forwards to the client.
//
// Deprecated: Use [Client.StartScrub].
func (m Maintenance) StartScrub(ctx context.Context, volume string) (*api.Scrub, error) {
	return m.client.StartScrub(ctx, volume)
}

// Scrub forwards to the client.
//
// Deprecated: Use [Client.Scrub].
func (m Maintenance) Scrub(ctx context.Context, volume string) (*api.Scrub, error) {
	return m.client.Scrub(ctx, volume)
}

// InviteNode forwards to the client.
//
// Deprecated: Use [Client.InviteNode].
func (m Maintenance) InviteNode(ctx context.Context) (*api.Invitation, error) {
	return m.client.InviteNode(ctx)
}

// Invitations forwards to the client.
//
// Deprecated: Use [Client.Invitations].
func (m Maintenance) Invitations(ctx context.Context) ([]api.OpenInvitation, error) {
	return m.client.Invitations(ctx)
}

// RevokeInvitation forwards to the client.
//
// Deprecated: Use [Client.RevokeInvitation].
func (m Maintenance) RevokeInvitation(ctx context.Context, id string) error {
	return m.client.RevokeInvitation(ctx, id)
}

// Classes forwards to the client.
//
// Deprecated: Use [Client.Classes].
func (m Maintenance) Classes(ctx context.Context) ([]api.Class, error) {
	return m.client.Classes(ctx)
}

// UpdateDisk forwards to the client.
//
// Deprecated: Use [Client.UpdateDisk].
func (m Maintenance) UpdateDisk(ctx context.Context, disk string, change api.DiskUpdate) (*api.Disk, error) {
	return m.client.UpdateDisk(ctx, disk, change)
}
