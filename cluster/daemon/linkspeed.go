package daemon

import (
	"time"

	"clade/cluster/local/linkspeed"
)

// clusterSpeedEvery is long, because each look lists all interfaces of the machine.
const clusterSpeedEvery = 30 * time.Second

// clusterSpeed tells the node the speed of its interface on the cluster network. The watch's
// goroutine uses it, because the driver may keep it waiting.
type clusterSpeed struct{ lookedAt time.Time }

func (c *clusterSpeed) look(r *Runtime) {
	if time.Since(c.lookedAt) < clusterSpeedEvery {
		return
	}
	c.lookedAt = time.Now()
	mbit := linkspeed.OfAddress(r.cfg.Advertise)
	r.inbox.Put(func() { r.node.Machine().ClusterMbit = mbit })
}
