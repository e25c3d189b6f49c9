package client

import (
	"context"
	"net/http"

	"clade/cluster/api"
)

// Racks has a Client's calls about racks.
type Racks struct{ client sender }

// Racks returns the calls about racks.
func (c *Client) Racks() Racks { return Racks{c} }

// List lists the named racks.
func (r Racks) List(ctx context.Context) ([]api.Rack, error) {
	return get[[]api.Rack](ctx, r.client, "racks")
}

// Get returns a rack.
func (r Racks) Get(ctx context.Context, name string) (*api.Rack, error) {
	return get[*api.Rack](ctx, r.client, "racks", name)
}

// Assign puts the machine of a node into a rack, or into none if rack is empty. No data is
// migrated.
func (r Racks) Assign(ctx context.Context, node, rack string) (*api.Node, error) {
	q := request{method: http.MethodPatch, path: path("nodes", node), body: api.NodeUpdate{Rack: &rack}}
	return call[*api.Node](ctx, r.client, q)
}

// Drain makes all nodes of a rack hand their volumes off to other racks.
func (r Racks) Drain(ctx context.Context, name string, opt api.ActionOptions) (*api.Result, error) {
	return r.DrainWith(ctx, name, api.DrainOptions{DryRun: opt.DryRun})
}

// DrainWith is Drain with all options.
func (r Racks) DrainWith(ctx context.Context, name string, opt api.DrainOptions) (*api.Result, error) {
	q := request{method: http.MethodPut, path: path("racks", name, "drain"), options: opt}
	return call[*api.Result](ctx, r.client, q)
}

// Undrain lets the nodes of a rack serve volumes again.
func (r Racks) Undrain(ctx context.Context, name string) error {
	return r.client.send(ctx, request{method: http.MethodDelete, path: path("racks", name, "drain")}, nil)
}

// Prefer makes a rack the one that continues if the network between two racks is cut.
func (r Racks) Prefer(ctx context.Context, name string) error {
	return r.client.send(ctx, request{method: http.MethodPut, path: path("racks", name, "preference")}, nil)
}

// Unprefer undoes Prefer. It does nothing if the rack is not preferred.
func (r Racks) Unprefer(ctx context.Context, name string) error {
	return r.client.send(ctx, request{method: http.MethodDelete, path: path("racks", name, "preference")}, nil)
}
