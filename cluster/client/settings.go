package client

import (
	"context"
	"net/http"

	"clade/cluster/api"
)

// Settings has a Client's calls about the cluster's settings.
type Settings struct{ client sender }

// Settings returns the calls about the cluster's settings.
func (c *Client) Settings() Settings { return Settings{c} }

// Get returns the settings.
func (s Settings) Get(ctx context.Context) (*api.Settings, error) {
	return get[*api.Settings](ctx, s.client, "settings")
}

// Update changes the settings that are not empty, and returns all of them.
func (s Settings) Update(ctx context.Context, change api.Settings) (*api.Settings, error) {
	return call[*api.Settings](ctx, s.client, request{method: http.MethodPatch, path: path("settings"), body: &change})
}
