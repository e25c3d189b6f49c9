package client

import (
	"context"
	"net/http"

	"clade/cluster/api"
)

// Defragment starts to defragment a volume. To wait for that, pass Result.Operation to Wait.
func (c *Client) Defragment(ctx context.Context, volume string, opt api.ActionOptions) (*api.Result, error) {
	q := request{method: http.MethodPut, path: path("volumes", volume, "defragment"), options: opt}
	return call[*api.Result](ctx, c, q)
}

// CancelDefragment stops what Defragment has started. Data that has moved stays defragmented.
func (c *Client) CancelDefragment(ctx context.Context, volume string) error {
	return c.send(ctx, request{method: http.MethodDelete, path: path("volumes", volume, "defragment")}, nil)
}
