package client

import (
	"context"
	"net/http"

	"clade/cluster/api"
)

// PreviewSchedule is the dry run of SetSchedule.
func (c *Client) PreviewSchedule(ctx context.Context, volume string, schedule api.Schedule) (*api.Result, error) {
	q := request{method: http.MethodPost, path: path("volumes", volume, "schedule", "dry-run"), body: schedule}
	return call[*api.Result](ctx, c, q)
}

// PreviewSchedule is the dry run of SetSchedule.
func (g Groups) PreviewSchedule(ctx context.Context, group string, schedule api.Schedule) (*api.Result, error) {
	q := request{method: http.MethodPost, path: path("groups", group, "schedule", "dry-run"), body: schedule}
	return call[*api.Result](ctx, g.client, q)
}

// PreviewGrowth is the dry run of an UpdateVolume that changes the size.
func (c *Client) PreviewGrowth(ctx context.Context, volume string, spec api.GrowthSpec) (*api.Result, error) {
	q := request{method: http.MethodPost, path: path("volumes", volume, "growth", "dry-run"), body: spec}
	return call[*api.Result](ctx, c, q)
}

// PreviewRepository is the dry run of UpdateRepository. It returns the repository as it would be.
func (b Backups) PreviewRepository(ctx context.Context, name string, change api.BackupRepositoryUpdate) (
	*api.BackupRepository, error) {
	q := request{method: http.MethodPatch, path: path("backup-repositories", name), body: change,
		options: api.ActionOptions{DryRun: true}}
	return call[*api.BackupRepository](ctx, b.client, q)
}

// PreviewDeleteHost is the dry run of DeleteHost.
func (c *Client) PreviewDeleteHost(ctx context.Context, name string) (*api.Result, error) {
	q := request{method: http.MethodDelete, path: path("hosts", name), options: api.ActionOptions{DryRun: true}}
	return call[*api.Result](ctx, c, q)
}
