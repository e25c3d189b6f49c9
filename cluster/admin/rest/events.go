package rest

import (
	"context"

	"clade/cluster/admin/service"
	"clade/cluster/api"
)

func eventRoutes(r *router, s *service.Service) {
	handle(r, endpoint{"GET /v1/events", "listEvents", "List the cluster's events, or wait for new ones", statusOK},
		func(ctx context.Context, q *api.EventQuery) (int, *api.EventList, error) {
			return ok(s.Events(ctx, q))
		})
}
