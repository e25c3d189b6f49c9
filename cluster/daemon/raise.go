package daemon

import (
	"context"
	"time"

	"clade/cluster/local/clock"
	"clade/cluster/poll"
	"clade/membership"
)

// raiseOutdated raises a cluster of an old release to the lowest feature level at which this
// release serves, as soon as all nodes know that level. Every node does so, because the leader may
// run an older release. The change is one Raft command, so a crash cannot leave it half done.
func (r *Runtime) raiseOutdated(ctx context.Context) {
	const level = membership.MinServingLevel
	for {
		from := 0
		err := r.inbox.Until(ctx, func() bool {
			s := r.node.State()
			from = s.FeatureLevel
			// With a lease, the node has replayed its log. A cluster without keys learns them from
			// the connections to its nodes.
			return from >= level || (r.node.Hears(r.id.Node, clock.BootNs()) && len(s.NodesBelow(level)) == 0 &&
				(s.Has(membership.CapKeys) || len(r.provenKeys(level)) >= len(s.Nodes)))
		})
		if err != nil || from >= level {
			return
		}
		if _, err := r.proposeCommand(ctx, &membership.SetFeatureLevel{Level: level}); err == nil {
			r.log.Info("all nodes are upgraded, so the feature level was raised", "from", from, "to", level)
		} else if ctx.Err() == nil {
			r.log.Warn("the feature level could not be raised; retrying", "err", err)
		}
		if !poll.Sleep(ctx, time.Second) {
			return
		}
	}
}
