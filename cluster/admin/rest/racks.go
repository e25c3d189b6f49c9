package rest

import (
	"context"

	"clade/cluster/admin/service"
	"clade/cluster/api"
)

func rackRoutes(r *router, s service.Racks) {
	handle(r, endpoint{"PATCH /v1/nodes/{name}", "updateNode", "Put a node's machine into a rack", statusOK},
		func(ctx context.Context, in *struct {
			NodePath
			Body api.NodeUpdate
		}) (int, *api.Node, error) {
			return ok(s.UpdateNode(ctx, in.ref(), in.Body))
		})
	plain(r, op{"GET /v1/racks", "listRacks", "List the racks, and whether each may fail"}, s.List)
	named(r, op{"GET /v1/racks/{name}", "getRack", "Get a rack"}, s.Get)
	handle(r, endpoint{"PUT /v1/racks/{name}/preference", "preferRack",
		"Let this rack continue if the network between two racks is cut", statusNoContent},
		func(ctx context.Context, in *NamePath) (int, *api.Result, error) {
			return noContent(s.Prefer(ctx, in.Name, true))
		})
	handle(r, endpoint{"DELETE /v1/racks/{name}/preference", "unpreferRack",
		"Stop preferring this rack", statusNoContent},
		func(ctx context.Context, in *NamePath) (int, *api.Result, error) {
			return noContent(s.Prefer(ctx, in.Name, false))
		})
	handle(r, endpoint{"PUT /v1/racks/{name}/drain", "drainRack",
		"Hand a rack's volumes off to other racks", statusStarted},
		func(ctx context.Context, in *struct {
			NamePath
			api.DrainOptions
		}) (int, *api.Result, error) {
			return started(s.Drain(ctx, in.Name, in.DrainOptions))
		})
	silent(r, op{"DELETE /v1/racks/{name}/drain", "undrainRack",
		"Let the nodes of a rack serve volumes again"}, s.Undrain)
}
