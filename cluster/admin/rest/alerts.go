package rest

import (
	"context"

	"clade/cluster/admin/service"
	"clade/cluster/api"
)

func alertRoutes(r *router, s *service.Alerts) {
	handle(r, endpoint{"GET /v1/alerts", "getAlerts", "Get the alert targets, without their secrets", statusOK},
		func(ctx context.Context, _ *struct{}) (int, *api.Alerts, error) { return ok(s.Get(ctx)) })
	handle(r, endpoint{"PATCH /v1/alerts", "updateAlerts", "Change the alert targets, or mute alerts", statusOK},
		func(ctx context.Context, in *struct{ Body api.AlertsUpdate }) (int, *api.Alerts, error) {
			return ok(s.Update(ctx, in.Body))
		})
	handle(r, endpoint{"POST /v1/alerts/test", "testAlerts", "Send a test message to each target", statusOK},
		func(ctx context.Context, in *struct{ Body *api.AlertTestRequest }) (int, []api.AlertTest, error) {
			return ok(s.Test(ctx, in.Body != nil && in.Body.AllNodes))
		})
}
