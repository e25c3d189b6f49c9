package daemon

import (
	"cmp"
	"context"
	"errors"

	"clade/cluster/core/diskpolicy"
	"clade/cluster/core/report"
	"clade/cluster/daemon/inbox"
	"clade/cluster/local/clock"
	"clade/raid"
)

// CaughtUp returns why an orchestrator must wait for this node before it stops the next one, or
// nil. It ignores the cluster's health, because Kubernetes replaces unready pods first. With
// rebuilt, it also waits for the rebuild of the node's lost disks.
func (r *Runtime) CaughtUp(ctx context.Context, rebuilt bool) error {
	reason, err := inbox.Ask(ctx, &r.inbox, func() error {
		if !r.node.Hears(r.id.Node, clock.BootNs()) {
			return cmp.Or(r.node.Removed(), errors.New("this node has no lease: it is starting, or has no quorum"))
		}
		var open []raid.DiskID
		for _, d := range r.disks.List() {
			if d.State == diskpolicy.Open.String() {
				open = append(open, d.Disk)
			}
		}
		if err := report.CaughtUp(r.node.State(), r.id.Node, open); err != nil || !rebuilt {
			return err
		}
		return report.Rebuilt(r.node.State(), r.id.Node)
	})
	return cmp.Or(err, reason)
}
