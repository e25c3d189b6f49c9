package fabrics

import (
	"context"
	"net/netip"
	"strings"
	"sync"
	"time"

	"clade/cluster/core/nvme/target"
	"clade/cluster/host/nvmehost"
)

// answerMax is how long a node may take for one step of a login or a discovery.
const answerMax = 3 * time.Second

// options are for logins in user space. Unlike the kernel's, they can be interrupted, and tell why
// they have failed.
func (h Host) options() nvmehost.Options {
	return nvmehost.Options{NQN: h.NQN, Key: h.Key, KeepAlive: answerMax, Timeout: answerMax}
}

func (h Host) probe(ctx context.Context, nqn string, at netip.AddrPort) error {
	return nvmehost.Probe(ctx, h.options(), nqn, at)
}

// login is one host's access to one cluster.
type login struct{ hostNQN, cluster string }

func loginOf(hostNQN, subsystem string) login { return login{hostNQN, target.ClusterOf(subsystem)} }

// answering returns the listeners at which the cluster accepts a login now.
func (l login) answering(ctx context.Context, listeners []netip.AddrPort) (up []netip.AddrPort) {
	answers := make([]bool, len(listeners))
	var probes sync.WaitGroup
	for i, at := range listeners {
		probes.Go(func() {
			cluster, err := nvmehost.ClusterAt(ctx, Host{NQN: l.hostNQN}.options(), at)
			answers[i] = err == nil && strings.HasPrefix(l.cluster, cluster)
		})
	}
	probes.Wait()
	for i, at := range listeners {
		if answers[i] {
			up = append(up, at)
		}
	}
	return up
}
