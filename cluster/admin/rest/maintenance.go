package rest

import (
	"context"
	"net/http"

	"clade/cluster/admin/service"
	"clade/cluster/api"
)

func healthRoutes(r *router, s *service.Service) {
	plain(r, op{"GET /v1/health", "getHealth", "Get the cluster's health, even without quorum"}, s.Monitoring.Health)
	plain(r, op{"GET /v1/problems", "listProblems", "List the problems and their remedies"}, s.Monitoring.Problems)
}

func maintenanceRoutes(r *router, s *service.Service) {
	handle(r, op(api.OpUpdateMigrations).with(statusOK), func(ctx context.Context, in *struct {
		api.ActionOptions
		Body api.MigrationsUpdate
	}) (int, *api.Result, error) {
		return ok(s.UpdateMigrations(ctx, in.Body, in.ActionOptions))
	})
	update(r, op(api.OpWiden), s.Widen)
	handle(r, endpoint{"PUT /v1/volumes/{name}/migration", "migrateVolume",
		"Migrate a volume to another layout or to other disks", statusStarted},
		func(ctx context.Context, in *struct {
			VolumePath
			api.ActionOptions
			Body api.MigrationSpec
		}) (int, *api.Result, error) {
			return started(s.Migrate(ctx, in.Name, in.Body, in.ActionOptions))
		})
	silent(r, op{"DELETE /v1/volumes/{name}/migration", "cancelMigration",
		"Cancel a volume's migration, or else unpin the volume"}, s.CancelMigration)
	named(r, op{"GET /v1/volumes/{name}/scrub", "getScrub",
		"Get the progress and findings of scrubs"}, s.Monitoring.Scrub)
	handle(r, endpoint{"POST /v1/volumes/{name}/scrub", "scrubVolume", "Verify a volume against its parity",
		map[int]string{202: "The scrub continues", 200: "It has finished"}},
		func(ctx context.Context, in *VolumePath) (int, *api.Scrub, error) {
			scrub, err := s.Monitoring.StartScrub(ctx, in.Name)
			if err == nil && scrub.Running {
				return http.StatusAccepted, scrub, nil
			}
			return ok(scrub, err)
		})
}

func invitationRoutes(r *router, s *service.Service) {
	handle(r, endpoint{"POST /v1/node-invitations", "inviteNode", "Invite a machine to join through this node",
		map[int]string{201: "Created"}},
		func(ctx context.Context, _ *struct{}) (int, *api.Invitation, error) {
			invitation, err := s.Invitations.InviteNode(ctx)
			return created(invitation, true, err)
		})
	handle(r, endpoint{"GET /v1/invitations", "listInvitations", "List the open invitations of nodes and peers",
		statusOK},
		func(ctx context.Context, _ *struct{}) (int, []api.OpenInvitation, error) {
			return ok(s.Invitations.List(ctx))
		})
	action(r, op(api.OpRevokeInvite), s.RevokeInvitation)
	submit(r, op(api.OpSetJoinSecret), func(ctx context.Context, spec api.JoinSecretSpec) (*api.Result, error) {
		return s.Invitations.SetJoinSecret(ctx, spec.Secret)
	})
}

func classRoutes(r *router, s service.Classes) {
	plain(r, op{"GET /v1/classes", "listClasses", "List the disk classes and their capacity"}, s.List)
	update(r, op{"PATCH /v1/disks/{id}", "updateDisk", "Change the class of a disk"}, s.UpdateDisk)
}

func defragmentRoutes(r *router, s *service.Service) {
	action(r, op{"PUT /v1/volumes/{name}/defragment", "defragmentVolume", "Defragment a volume"}, s.Defragment)
	silent(r, op{"DELETE /v1/volumes/{name}/defragment", "cancelDefragment",
		"Stop defragmenting a volume"}, s.CancelDefragment)
}

func settingsRoutes(r *router, s service.Settings) {
	plain(r, op{"GET /v1/settings", "getSettings", "Get the cluster's settings"}, s.Get)
	submit(r, op{"PATCH /v1/settings", "updateSettings", "Change the cluster's settings"}, s.Update)
}
