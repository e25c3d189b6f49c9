package client

import (
	"context"
	"net/http"
	"strings"

	"clade/cluster/api"
)

// Clones has a Client's calls about instant clones. Nodes of releases without clones reject them
// with api.CodeNeedsUpgrade.
type Clones struct{ client sender }

// Clones returns the calls about instant clones.
func (c *Client) Clones() Clones { return Clones{c} }

// Create clones a volume or one of its snapshots, or returns the matching clone that exists. To
// wait for a flatten, pass the entries of Volume.Operations to Client.Wait.
func (c Clones) Create(ctx context.Context, parent string, spec api.CloneSpec) (v *api.Volume, _ error) {
	q := request{method: http.MethodPost, path: path("volumes", parent, "clones"), body: &spec,
		once: spec.Exclusive || strings.Contains(spec.Name, api.SlotPlaceholder)}
	q.refs = []reference{{volume: &q.path[1], snapshot: &spec.Snapshot}}
	return call[*api.Volume](ctx, c.client, q)
}

// Flatten starts to make a clone independent of its parent.
func (c Clones) Flatten(ctx context.Context, volume string, opt api.ActionOptions) (result *api.Result, _ error) {
	q := request{method: http.MethodPut, path: path("volumes", volume, "flatten"), options: opt}
	return call[*api.Result](ctx, c.client, q)
}

// CancelFlatten cancels a flatten, and leaves a working clone.
func (c Clones) CancelFlatten(ctx context.Context, volume string) error {
	return c.client.send(ctx, request{method: http.MethodDelete, path: path("volumes", volume, "flatten")}, nil)
}
