//go:build linux

package fabrics

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"clade/cluster/core/nvme"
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

// answering returns the listeners that accept a login now.
func answering(ctx context.Context, h Host, listeners []netip.AddrPort) (up []netip.AddrPort) {
	errs := make([]error, len(listeners))
	var probes sync.WaitGroup
	for i, at := range listeners {
		probes.Go(func() { errs[i] = h.probe(ctx, nvme.DiscoveryNQN, at) })
	}
	probes.Wait()
	for i, at := range listeners {
		if errs[i] == nil {
			up = append(up, at)
		}
	}
	return up
}
