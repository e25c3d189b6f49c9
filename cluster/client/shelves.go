package client

import (
	"context"
	"net/http"
	"strconv"

	"clade/cluster/api"
)

// Shelves has a Client's calls about the cluster's AoE shelves.
type Shelves struct{ client sender }

// Shelves returns the calls about the cluster's shelves.
func (c *Client) Shelves() Shelves { return Shelves{c} }

// List returns the shelves in the order of their slots.
func (s Shelves) List(ctx context.Context) ([]api.Shelf, error) {
	return get[[]api.Shelf](ctx, s.client, "shelves")
}

// Add adds a shelf, which takes 30 seconds, or opens a retired one again. If the state of the
// result is still api.ShelfClaiming, another call with its number continues to wait.
func (s Shelves) Add(ctx context.Context, spec api.ShelfSpec) (*api.Shelf, error) {
	return call[*api.Shelf](ctx, s.client,
		request{method: http.MethodPost, path: path("shelves"), body: &spec, once: spec.Number == nil})
}

// Retire closes a shelf to new volumes. Its volumes keep their addresses.
func (s Shelves) Retire(ctx context.Context, number int) (*api.Shelf, error) {
	return call[*api.Shelf](ctx, s.client,
		request{method: http.MethodPut, path: path("shelves", strconv.Itoa(number), "retirement")})
}
