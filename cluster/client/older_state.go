package client

import (
	"context"

	"clade/membership"
)

// State returns as much of the cluster metadata as the planning of a new volume needs. No route
// serves the metadata, so it is reconstructed from the status.
func (o olderRoutes) State(ctx context.Context) (*membership.State, error) {
	st, err := o.Status(ctx, nil)
	if err != nil {
		return nil, err
	}
	return st.Cluster.Hardware(), nil
}
