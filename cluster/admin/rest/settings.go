package rest

import (
	"context"

	"clade/cluster/admin/service"
	"clade/cluster/api"
)

func settingsRoutes(r *router, s service.Settings) {
	handle(r, endpoint{"GET /v1/settings", "getSettings", "Get the cluster's settings", statusOK},
		func(ctx context.Context, _ *struct{}) (int, *api.Settings, error) { return ok(s.Get(ctx)) })
	handle(r, endpoint{"PATCH /v1/settings", "updateSettings", "Change the cluster's settings", statusOK},
		func(ctx context.Context, in *struct{ Body api.Settings }) (int, *api.Settings, error) {
			return ok(s.Update(ctx, in.Body))
		})
}
