package client

import (
	"context"
	"net/http"

	"clade/cluster/api"
)

// Alerts has a Client's calls about alerts.
type Alerts struct{ client sender }

// Alerts returns the calls about alerts.
func (c *Client) Alerts() Alerts { return Alerts{c} }

// Get returns the targets, without their secrets, and the open alerts.
func (a Alerts) Get(ctx context.Context) (*api.Alerts, error) {
	return get[*api.Alerts](ctx, a.client, "alerts")
}

// Update changes the targets.
func (a Alerts) Update(ctx context.Context, change api.AlertsUpdate) (*api.Alerts, error) {
	return call[*api.Alerts](ctx, a.client, request{method: http.MethodPatch, path: path("alerts"), body: &change})
}

// Test sends a test message to each target. A failed delivery is in the result, and is no error.
func (a Alerts) Test(ctx context.Context, q api.AlertTestRequest) ([]api.AlertTest, error) {
	r := request{method: http.MethodPost, path: path("alerts", "test"), body: &q}
	return call[[]api.AlertTest](ctx, a.client, r)
}
