package rest

import (
	"context"

	"clade/cluster/admin/service"
	"clade/cluster/api"
)

func defragmentRoutes(r *router, s *service.Service) {
	handle(r, endpoint{"PUT /v1/volumes/{name}/defragment", "defragmentVolume", "Defragment a volume", statusStarted},
		func(ctx context.Context, in *struct {
			VolumePath
			api.ActionOptions
		}) (int, *api.Result, error) {
			return started(s.Defragment(ctx, in.Name, in.ActionOptions))
		})
	handle(r, endpoint{"DELETE /v1/volumes/{name}/defragment", "cancelDefragment", "Stop defragmenting a volume",
		statusNoContent},
		func(ctx context.Context, in *VolumePath) (int, *api.Result, error) {
			return noContent(s.CancelDefragment(ctx, in.Name))
		})
}
