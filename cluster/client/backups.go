package client

import (
	"context"
	"net/http"

	"clade/cluster/api"
)

// Backups has a Client's calls about backups. Nodes of releases without backups reject these calls
// with api.CodeNeedsUpgrade.
type Backups struct{ client sender }

// Backups returns the calls about backups.
func (c *Client) Backups() Backups { return Backups{c} }

// Repositories lists the repositories by name.
func (b Backups) Repositories(ctx context.Context) ([]api.BackupRepository, error) {
	return get[[]api.BackupRepository](ctx, b.client, "backup-repositories")
}

// Secrets returns the key and the credentials of a repository. It needs a node's unix socket.
func (b Backups) Secrets(ctx context.Context, repository string) (*api.BackupSecrets, error) {
	options := struct {
		Repository string `query:"repository"`
	}{repository}
	q := request{method: http.MethodGet, path: path("backup-agent", "secrets"), options: options}
	return call[*api.BackupSecrets](ctx, b.client, q)
}

// AddRepository registers a repository that has been initialized.
func (b Backups) AddRepository(ctx context.Context, spec api.BackupRepositorySpec) (*api.BackupRepository, error) {
	q := request{method: http.MethodPost, path: path("backup-repositories"), body: spec, once: true}
	return call[*api.BackupRepository](ctx, b.client, q)
}

// UpdateRepository changes or resumes a repository.
func (b Backups) UpdateRepository(ctx context.Context, name string, change api.BackupRepositoryUpdate) (
	*api.BackupRepository, error) {
	q := request{method: http.MethodPatch, path: path("backup-repositories", name), body: change}
	return call[*api.BackupRepository](ctx, b.client, q)
}

// RemoveRepository makes the cluster forget a repository. The backups in it stay.
func (b Backups) RemoveRepository(ctx context.Context, name string, opt api.ActionOptions) (*api.Result, error) {
	q := request{method: http.MethodDelete, path: path("backup-repositories", name), options: opt}
	return remove(ctx, b.client, q)
}

// RepositoryChecks lists the agents' checks of a repository. Every update makes them check again.
func (b Backups) RepositoryChecks(ctx context.Context, name string) ([]api.BackupRepositoryCheck, error) {
	return get[[]api.BackupRepositoryCheck](ctx, b.client, "backup-repositories", name, "checks")
}

// List returns the backups in a repository. Repeat it while the result is pending.
func (b Backups) List(ctx context.Context, repository string, opt api.BackupListingOptions) (
	*api.BackupListing, error) {
	q := request{method: http.MethodGet, path: path("backup-repositories", repository, "backups"), options: opt}
	return call[*api.BackupListing](ctx, b.client, q)
}

// Schedules lists the schedules.
func (b Backups) Schedules(ctx context.Context) ([]api.BackupSchedule, error) {
	return get[[]api.BackupSchedule](ctx, b.client, "backup-schedules")
}

// SetSchedule adds, replaces or removes a schedule.
func (b Backups) SetSchedule(ctx context.Context, x api.BackupSchedule, opt api.ActionOptions) (*api.Result, error) {
	q := request{method: http.MethodPost, path: path("backup-schedules"), options: opt, body: x, once: true}
	return call[*api.Result](ctx, b.client, q)
}

// Series lists the series that the cluster writes.
func (b Backups) Series(ctx context.Context) ([]api.BackupSeries, error) {
	return get[[]api.BackupSeries](ctx, b.client, "backup-series")
}

// IdleSeries lists the series that the cluster has stopped writing, but still verifies.
func (b Backups) IdleSeries(ctx context.Context) ([]api.BackupSeries, error) {
	return get[[]api.BackupSeries](ctx, b.client, "backup-idle-series")
}

// ForgetSeries ends the verification of an idle series. It deletes no backup.
func (b Backups) ForgetSeries(ctx context.Context, id string, opt api.ActionOptions) (*api.Result, error) {
	return remove(ctx, b.client, request{method: http.MethodDelete, path: path("backup-idle-series", id), options: opt})
}

// OneSeries returns a series by its id, or by that of its last request.
func (b Backups) OneSeries(ctx context.Context, id string) (*api.BackupSeries, error) {
	return get[*api.BackupSeries](ctx, b.client, "backup-series", id)
}

// UpdateSeries pins a backup, reports or acknowledges damage, or withdraws a request.
func (b Backups) UpdateSeries(ctx context.Context, id string, u api.BackupSeriesUpdate) (*api.BackupSeries, error) {
	q := request{method: http.MethodPatch, path: path("backup-series", id), body: u}
	return call[*api.BackupSeries](ctx, b.client, q)
}

// Request asks the agents to take or delete a backup. It does not wait: see OneSeries.
func (b Backups) Request(ctx context.Context, spec api.BackupSpec) (*api.BackupSeries, error) {
	q := request{method: http.MethodPost, path: path("backups"), body: spec, once: true}
	return call[*api.BackupSeries](ctx, b.client, q)
}

// Restore asks the agents to restore a backup into a new volume. It does not wait: see Restores.
func (b Backups) Restore(ctx context.Context, spec api.BackupRestoreSpec) (*api.BackupRestore, error) {
	q := request{method: http.MethodPost, path: path("backup-restores"), body: spec, once: true}
	return call[*api.BackupRestore](ctx, b.client, q)
}

// Restores lists the recent restores that agents were asked for.
func (b Backups) Restores(ctx context.Context) ([]api.BackupRestore, error) {
	return get[[]api.BackupRestore](ctx, b.client, "backup-restores")
}

// Agents counts the agents of the node that responds.
func (b Backups) Agents(ctx context.Context) (api.BackupAgents, error) {
	return get[api.BackupAgents](ctx, b.client, "backup-agents")
}
