package rest

import (
	"context"
	"net/http"

	"clade/cluster/admin/service"
	"clade/cluster/api"
)

// ShelfPath names a shelf.
type ShelfPath struct {
	Number int `path:"number"`
}

var statusShelfAdded = map[int]string{201: "Created", 200: "It existed already", 202: "The search continues"}

func shelfRoutes(r *router, s service.Shelves) {
	plain(r, op{"GET /v1/shelves", "listShelves", "List the cluster's AoE shelves"}, s.List)
	handle(r, endpoint{"POST /v1/shelves", "addShelf",
		"Add a shelf, which takes 30 seconds, or use a retired one again", statusShelfAdded},
		func(ctx context.Context, in *struct{ Body *api.ShelfSpec }) (int, *api.Shelf, error) {
			if in.Body == nil {
				in.Body = &api.ShelfSpec{}
			}
			shelf, isNew, err := s.Add(ctx, *in.Body)
			if err == nil && shelf.State == api.ShelfClaiming {
				return http.StatusAccepted, shelf, nil
			}
			return created(shelf, isNew, err)
		})
	handle(r, endpoint{"PUT /v1/shelves/{number}/retirement", "retireShelf", "Close a shelf to new volumes", statusOK},
		func(ctx context.Context, in *ShelfPath) (int, *api.Shelf, error) { return ok(s.Retire(ctx, in.Number)) })
	handle(r, op(api.OpPreviewShelfRetirement).with(statusOK),
		func(ctx context.Context, in *ShelfPath) (int, *api.Result, error) {
			return ok(s.PreviewRetirement(ctx, in.Number))
		})
}
