package rest

import (
	"context"

	"clade/cluster/admin/service"
	"clade/cluster/api"
)

func repositoryRoutes(r *router, s *service.Backups) {
	plain(r, op{"GET /v1/backup-repositories", "listBackupRepositories", "List backup repositories"}, s.Repositories)
	handle(r, endpoint{"POST /v1/backup-repositories", "addBackupRepository",
		"Register an initialized repository", map[int]string{201: "Created", 200: "The result of a dry run"}},
		func(ctx context.Context, in *struct{ Body api.BackupRepositorySpec }) (
			int, *api.BackupRepository, error) {
			out, err := s.AddRepository(ctx, in.Body)
			return created(out, !in.Body.DryRun, err)
		})
	handle(r, endpoint{"PATCH /v1/backup-repositories/{name}", "updateBackupRepository",
		"Change or resume a repository", statusOK},
		func(ctx context.Context, in *struct {
			NamePath
			api.ActionOptions
			Body api.BackupRepositoryUpdate
		}) (int, *api.BackupRepository, error) {
			return ok(s.UpdateRepository(ctx, in.Name, in.Body, in.ActionOptions))
		})
	action(r, op{"DELETE /v1/backup-repositories/{name}", "removeBackupRepository",
		"Forget a repository, but keep its backups"}, s.RemoveRepository)
	handle(r, endpoint{"GET /v1/backup-repositories/{name}/backups", "listBackups",
		"Have an agent list the backups in a repository", statusOK},
		func(ctx context.Context, in *struct {
			NamePath
			api.BackupListingOptions
		}) (int, *api.BackupListing, error) {
			return ok(s.Agents.Listing(ctx, in.Name, in.BackupListingOptions))
		})
	named(r, op{"GET /v1/backup-repositories/{name}/checks", "listBackupRepositoryChecks",
		"List which agents can use a repository"}, s.RepositoryChecks)
}

func backupRoutes(r *router, s *service.Backups) {
	plain(r, op{"GET /v1/backup-schedules", "listBackupSchedules", "List backup schedules"}, s.Schedules)
	handle(r, endpoint{"POST /v1/backup-schedules", "setBackupSchedule", "Set or remove a backup schedule", statusOK},
		func(ctx context.Context, in *struct {
			api.ActionOptions
			Body api.BackupSchedule
		}) (int, *api.Result, error) {
			return ok(s.SetSchedule(ctx, in.Body, in.ActionOptions))
		})
	plain(r, op{"GET /v1/backup-series", "listBackupSeries", "List what is backed up, and when"}, s.Series)
	named(r, op{"GET /v1/backup-series/{id}", "getBackupSeries",
		"Get a series by its id, or by that of its last request"}, s.OneSeries)
	update(r, op{"PATCH /v1/backup-series/{id}", "updateBackupSeries",
		"Pin a backup, report or acknowledge damage, or withdraw a request"}, s.UpdateSeries)
	plain(r, op{"GET /v1/backup-idle-series", "listIdleBackupSeries",
		"List the series that are verified, but not continued"}, s.IdleSeries)
	action(r, op{"DELETE /v1/backup-idle-series/{id}", "forgetBackupSeries",
		"Stop verifying an idle series"}, s.ForgetSeries)
	submit(r, op{"POST /v1/backups", "requestBackup", "Have an agent take or delete a backup"}, s.Request)
	plain(r, op{"GET /v1/backup-restores", "listBackupRestores", "List the agents' recent restores"}, s.Restores)
	submit(r, op{"POST /v1/backup-restores", "restoreBackup",
		"Have an agent restore a backup into a new volume or group"}, s.Restore)
	handle(r, endpoint{"GET /v1/backup-agents", "getBackupAgents", "Count this node's backup agents", statusOK},
		func(ctx context.Context, _ *struct{}) (int, api.BackupAgents, error) {
			return ok(s.DescribeAgents(ctx), nil)
		})
}
