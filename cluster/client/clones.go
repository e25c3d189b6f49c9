package client

import (
	"context"
	"net/http"
	"strings"

	"clade/cluster/api"
	"clade/cluster/resource"
)

// CloneVolume creates an instant clone of a volume or of one of its snapshots, or returns the
// matching clone that exists. To wait for a flatten, pass the entries of Volume.Operations to Wait.
func (c *Client) CloneVolume(ctx context.Context, parent string, spec api.CloneSpec) (*api.Volume, error) {
	q := request{method: http.MethodPost, path: path("volumes", parent, "clones"), body: spec,
		once: spec.Exclusive || strings.Contains(spec.Name, api.SlotPlaceholder)}
	return call(ctx, c, q, func(ctx context.Context, s *resource.Service) (*api.Volume, error) {
		return withoutFlag(s.CloneVolume(ctx, parent, spec))
	})
}

// Flatten starts to make a clone independent of its parent.
func (c *Client) Flatten(ctx context.Context, volume string, opt api.ActionOptions) (*api.Result, error) {
	q := request{method: http.MethodPut, path: path("volumes", volume, "flatten"), options: opt}
	return call(ctx, c, q, func(ctx context.Context, s *resource.Service) (*api.Result, error) {
		return s.Flatten(ctx, volume, opt)
	})
}

// CancelFlatten cancels a flatten, and leaves a working clone.
func (c *Client) CancelFlatten(ctx context.Context, volume string) error {
	q := request{method: http.MethodDelete, path: path("volumes", volume, "flatten")}
	return perform(ctx, c, q, func(ctx context.Context, s *resource.Service) error {
		return s.CancelFlatten(ctx, volume)
	})
}
