package daemon

import (
	"cmp"
	"context"

	"clade/cluster/daemon/inbox"
	"clade/cluster/local/clock"
)

// ClusterTimeMs returns the Unix time on which the nodes agree, or else that of this node.
func (r *Runtime) ClusterTimeMs(ctx context.Context) int64 {
	agreed, _ := inbox.Ask(ctx, &r.inbox, func() int64 { return r.node.ClusterTimeMs(clock.NearBootNs()) })
	return cmp.Or(agreed, clock.Wall().UnixMilli())
}
