package client

import (
	"context"
	"net/http"

	"clade/cluster/api"
)

type acceptLossKey struct{}

// AcceptLoss returns a context in which changes may delete snapshots, recovery points and backups
// as a side effect: by lowering a retention, or by deleting a group. See api.HeaderAcceptLoss.
func AcceptLoss(ctx context.Context) context.Context {
	return context.WithValue(ctx, acceptLossKey{}, true)
}

func addAcceptedLoss(req *http.Request) {
	if req.Context().Value(acceptLossKey{}) != nil {
		req.Header.Set(api.HeaderAcceptLoss, "true")
	}
}
