package rest

import (
	"context"
	"net/http"

	"clade/cluster/admin/service"
	"clade/cluster/api"
)

func healthRoutes(r *router, s *service.Service) {
	handle(r, endpoint{"GET /v1/health", "getHealth", "Get the cluster's health, even without quorum", statusOK},
		func(ctx context.Context, _ *struct{}) (int, *api.Health, error) {
			return ok(s.Monitoring.Health(ctx))
		})
	handle(r, endpoint{"GET /v1/problems", "listProblems", "List the problems and their remedies", statusOK},
		func(ctx context.Context, _ *struct{}) (int, []api.Problem, error) {
			return ok(s.Monitoring.Problems(ctx))
		})
}

func maintenanceRoutes(r *router, s *service.Service) {
	handle(r, endpoint{"PUT /v1/volumes/{name}/migration", "migrateVolume",
		"Migrate a volume to another layout or to other disks", statusStarted},
		func(ctx context.Context, in *struct {
			VolumePath
			api.ActionOptions
			Body api.MigrationSpec
		}) (int, *api.Result, error) {
			return started(s.Migrate(ctx, in.Name, in.Body, in.ActionOptions))
		})
	handle(r, endpoint{"DELETE /v1/volumes/{name}/migration", "cancelMigration",
		"Cancel a volume's migration, or else unpin the volume", statusNoContent},
		func(ctx context.Context, in *VolumePath) (int, *api.Result, error) {
			return noContent(s.CancelMigration(ctx, in.Name))
		})
	handle(r, endpoint{"GET /v1/volumes/{name}/scrub", "getScrub", "Get the progress and findings of scrubs", statusOK},
		func(ctx context.Context, in *VolumePath) (int, *api.Scrub, error) {
			return ok(s.Monitoring.Scrub(ctx, in.Name))
		})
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
	handle(r, endpoint{"DELETE /v1/invitations/{id}", "revokeInvitation", "Revoke an invitation", statusNoContent},
		func(ctx context.Context, in *IDPath) (int, *api.Result, error) {
			return noContent(s.Invitations.Revoke(ctx, in.ID))
		})
}
