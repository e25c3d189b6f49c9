package fabrics

import (
	"context"
	"time"

	"clade/cluster/core/nvme/target"
	"clade/cluster/poll"
	"clade/cluster/refusal"
)

// lingerMax is how long nodes may still count the connections that this machine had before a
// reboot: its keep-alive timeout, or 15 s if their node has failed too.
const lingerMax = 20 * time.Second

// usedByClone reports whether the host's connections to the volume belong to another machine.
func (v *Volume) usedByClone() bool { return v.InUse && Find(v.NQN) == nil }

// refuseClone also renews a copied host ID, so that the nodes refuse an attempt with nvme-cli too.
func (v *Volume) refuseClone(h Host) error {
	h.id(systemRoot)
	return refusal.Refuse(refusal.InUse, "On a node, see its address: clade host show HOST\n"+
		"If this machine is a clone, give it its own /etc/nvme/hostnqn and /etc/nvme/hostid, and register it: "+
		"clade host add NAME --nqn NQN",
		"a second machine with this host's NQN is connected to %s", v.Address)
}

// AwaitUnused waits for connections from other addresses to expire, and fails if they persist.
func (v *Volume) AwaitUnused(ctx context.Context, h Host) error {
	ctx, cancel := context.WithTimeout(ctx, lingerMax)
	defer cancel()
	cluster := Cluster{Nodes: v.Ports, ID: target.ClusterOf(v.NQN)}
	for v.usedByClone() {
		if !poll.Sleep(ctx, probeEvery/2) {
			return v.refuseClone(h)
		}
		if current, err := cluster.Locate(ctx, h, v.NQN); err == nil {
			v.InUse = current.InUse
		}
	}
	return nil
}
