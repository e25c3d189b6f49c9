package rest

import (
	"context"

	"clade/cluster/admin/service"
	"clade/cluster/api"
)

func alertRoutes(r *router, s *service.Alerts) {
	plain(r, op{"GET /v1/alerts", "getAlerts", "Get the alert targets, without their secrets"}, s.Get)
	submit(r, op{"PATCH /v1/alerts", "updateAlerts", "Change the alert targets, or mute alerts"}, s.Update)
	handle(r, endpoint{"POST /v1/alerts/test", "testAlerts", "Send a test message to each target", statusOK},
		func(ctx context.Context, in *struct{ Body *api.AlertTestRequest }) (int, []api.AlertTest, error) {
			return ok(s.Test(ctx, in.Body != nil && in.Body.AllNodes))
		})
}
