package rest

import (
	"context"
	"net/http"

	"clade/cluster/admin/service"
	"clade/cluster/api"
)

var statusCloned = map[int]string{201: "Created", 200: "It existed already", 202: "It is usable, and being flattened"}

func cloneRoutes(r *router, s *service.Clones) {
	handle(r, endpoint{"POST /v1/volumes/{name}/clones", "cloneVolume",
		"Create an instant clone of a volume or of one of its snapshots", statusCloned},
		func(ctx context.Context, in *struct {
			VolumePath
			Body api.CloneSpec
		}) (int, *api.Volume, error) {
			v, isNew, err := s.Create(ctx, in.Name, in.Body)
			if err == nil && v.Origin.State == api.OriginFlattening {
				return http.StatusAccepted, v, nil
			}
			return created(v, isNew, err)
		})
	action(r, op{"PUT /v1/volumes/{name}/flatten", "flattenVolume",
		"Make a clone independent of its parent"}, s.Flatten)
	silent(r, op{"DELETE /v1/volumes/{name}/flatten", "cancelFlatten", "Cancel a flatten"}, s.CancelFlatten)
}
